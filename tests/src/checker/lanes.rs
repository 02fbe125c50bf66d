//! Checks that the partitions agree with the ordered state of each lane.

use super::{Report, Rule};
use leasehold_backend::{Backend, StoreResult};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{LaneOrder, LaneVersion, Record, RecordKey};
use leasehold_core::state::LaneState;

pub(super) async fn check(backend: &dyn Backend, lane: &LaneId, partitions: u16, report: &mut Report) {
    if let Err(error) = compare(backend, lane, partitions, report).await {
        report.add(None, Rule::Readable, format!("the state of lane {lane}: {error}"));
    }
}

async fn compare(backend: &dyn Backend, lane: &LaneId, partitions: u16, report: &mut Report) -> StoreResult<()> {
    let order = backend.load(Partition::SYSTEM, &[LaneOrder::key_of(lane)], &[]).await?.records;
    let order = order[0].as_ref().and_then(Record::named::<LaneOrder>);
    let ordered = order.as_ref().map_or((0, LaneState::Active), |order| (order.version, order.state));
    let keys = [RecordKey::Lane(lane.clone()), LaneVersion::key_of(lane)];
    for partition in (0..partitions).map(Partition::flow) {
        let found = backend.load(partition, &keys, &[]).await?.records;
        let state = if let Some(Record::Lane(lane)) = &found[0] { lane.state } else { LaneState::Active };
        let version = found[1].as_ref().and_then(Record::named::<LaneVersion>).map_or(0, |known| known.version);
        if (version, state) != ordered && order.as_ref().is_none_or(|order| order.settled || version >= order.version) {
            report.add(None, Rule::LaneState, format!("{order:?}, and in {partition} {found:?}"));
        }
    }
    Ok(())
}
