//! The last phase of a seed: finds unfinished work and drives it to its end.

use super::kept;
use super::world::{PARTITIONS, START};
use leasehold_backend::Backend;
use leasehold_contract::ApplyDependencyToChild;
use leasehold_core::flow::{SUCCESS_ONLY, SlotState};
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::record::{LaneOrder, RecordKind, Timer};
use leasehold_core::state::LaneState;
use leasehold_generators::{Call, Model, ending};

/// A timer that is due so long after the start belongs to a schedule that has no time in any seed.
const FAR_MS: u64 = 30 * 86_400_000;

/// Returns commands for executions that only a caller can advance: blocked by an operator, suspended, or behind a
/// dependency that was staged and never applied. The engine alone must release those that wait for dependencies.
pub async fn help(backend: &dyn Backend, model: &Model) -> Vec<Call> {
    let executions = kept::executions(backend, PARTITIONS).await;
    let mut ops: Vec<_> = executions.values().filter_map(|execution| ending::release(model, execution)).collect();
    let orders =
        backend.scan_kept(Partition::SYSTEM, RecordKind::LaneOrder.into(), None, leasehold_backend::PAGE_MAX).await;
    for order in orders.expect("nothing goes wrong here").iter().filter_map(Record::named::<LaneOrder>) {
        if !order.state.hands_out() {
            ops.push(leasehold_contract::SetLaneState::new(order.lane_id.clone(), LaneState::Active).into());
        }
    }
    for stored in kept::flows(backend, PARTITIONS).await {
        let flow_id = stored.flow.flow_id;
        for member in &stored.members {
            let id = member.member.execution_id;
            let staged = |slot: &usize| member.member.inbound.slot(*slot as u32) == Some(SlotState::Staged);
            let slots: Vec<usize> = (0..member.inbound.len()).filter(staged).collect();
            if slots.is_empty() || !member.member.inbound.is_waiting() {
                continue;
            }
            if stored.flow.cancelled.is_some() {
                // Its join can never be complete.
                ops.push(ending::cancel(id));
                continue;
            }
            for slot in slots {
                let edge = member.inbound[slot];
                let key = FlowKey::Edge(flow_id, edge.edge_id).into();
                let record = kept::load(backend, stored.flow.partition, &[key]).await.pop().flatten();
                let Some(Record::Flow(FlowRecord::Edge(found))) = record else { continue };
                ops.push(Call::ApplyDependencyToChild(ApplyDependencyToChild {
                    flow_id,
                    edge_id: edge.edge_id,
                    downstream_execution_id: id,
                    upstream_execution_id: edge.upstream,
                    graph_revision: stored.flow.graph_revision,
                    dependency_kind: SUCCESS_ONLY.to_owned(),
                    data_passing_ref: found.data_passing_ref.clone(),
                }));
            }
        }
    }
    ops
}

/// Lists the unfinished work, with reasons.
pub async fn left(backend: &dyn Backend) -> Vec<String> {
    let executions = kept::executions(backend, PARTITIONS).await;
    let mut left: Vec<String> = executions
        .iter()
        .filter(|(_, execution)| !execution.vector().is_terminal())
        .map(|(id, execution)| {
            let vector = execution.vector();
            format!("{id} {} {}", vector.public_state(), vector.eligibility_state())
        })
        .collect();
    for stored in kept::flows(backend, PARTITIONS).await {
        left.extend(stored.left.iter().map(|record| format!("{record:?}")));
    }
    for partition in 0..PARTITIONS {
        let timers = kept::scan(backend, partition, RecordKind::Timer).await;
        let soon = timers.iter().filter_map(Record::named::<Timer>).filter(|timer| timer.at < START.plus(FAR_MS));
        // The cut-off of a group stays for a day, and holds up no work.
        let soon = soon.filter(|timer| {
            !timer.name.starts_with(&[RecordKind::GroupCancel as u8]) || timer.at < START.plus(86_400_000)
        });
        left.extend(soon.map(|timer| format!("{timer:?}")));
    }
    let jobs = backend.scan_kept(Partition::SYSTEM, RecordKind::BulkRoll.into(), None, 1).await;
    let roll = jobs.expect("nothing goes wrong here").iter().find_map(Record::named::<leasehold_core::bulk::BulkRoll>);
    left.extend(roll.unwrap_or_default().open.iter().map(|id| format!("bulk job {id}")));
    left
}

/// Returns true if all work has ended.
pub async fn is_over(backend: &dyn Backend) -> bool {
    let executions = kept::executions(backend, PARTITIONS).await;
    executions.values().all(|execution| execution.vector().is_terminal()) && left(backend).await.is_empty()
}
