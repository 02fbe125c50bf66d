//! `read_lane_demand`: the figures for an autoscaler.

use crate::case::Case;
use leasehold_contract::{AdmissionBlock, ReadLaneDemand};
use leasehold_core::ids::LaneId;
use leasehold_tests::harness::LANE;

pub async fn a_lost_lease_waits_and_delayed_or_blocked_work_does_not(case: &mut Case) {
    case.lapsed().await;
    case.advance(30);
    case.leased().await;
    case.waiting().await;
    case.delayed(5000).await;
    case.blocked(AdmissionBlock::WaitingForBudget).await;
    for (lane, expected) in [(LANE, [2, 1, 3, 30]), ("unknown", [0; 4])] {
        let lane = case.engine.read_lane_demand(ReadLaneDemand::new(LaneId::new(lane))).await.unwrap();
        assert_eq!([lane.waiting, lane.running, lane.demand, lane.oldest_waiting_ms], expected);
    }
}

crate::suite::cases! {
    a_lost_lease_waits_and_delayed_or_blocked_work_does_not
}
