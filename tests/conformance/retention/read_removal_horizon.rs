//! `read_removal_horizon`: names the latest end that a partition has removed.

use super::set_retention::{age, left, set};
use crate::case::Case;
use crate::flows::graph::{cancel, flow_id, home, neighbour};
use leasehold_contract::ReadRemovalHorizon;
use leasehold_core::time::Rfc3339;

pub async fn each_partition_names_the_latest_end_it_removed(case: &mut Case) {
    let (flow, ended_at) = (flow_id(case), Some(Rfc3339(case.now())));
    let id = neighbour(case, flow).await;
    cancel(case, id).await;
    set(case, age(1000)).await;
    case.advance(5000);
    assert_eq!(left(case, &[id]).await, []);
    let read = |execution_id, flow_id| case.engine.read_removal_horizon(ReadRemovalHorizon { execution_id, flow_id });
    assert_eq!(read(Some(id), None).await.unwrap().removed_up_to, ended_at);
    assert_eq!(read(None, Some(flow)).await.unwrap().removed_up_to, ended_at);
    for partition in [home(case, flow) ^ 1, 999] {
        assert_eq!(read(Some(case.id_in(partition)), None).await.unwrap().removed_up_to, None);
    }
    case.code(read(None, None).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    each_partition_names_the_latest_end_it_removed
}
