//! Formats the stored records of suspensions, streams, journals, schedules, mailboxes and flows as text.

use crate::sim::kept;
use leasehold_backend::Backend;
use leasehold_core::record::{RecordKind, WaitKey};

/// Reads a store at rest.
pub async fn describe(backend: &dyn Backend, partitions: u16) -> Vec<String> {
    let mut lines = Vec::new();
    for partition in 0..partitions {
        for kind in [
            RecordKind::Suspended,
            RecordKind::SuspendDedup,
            RecordKind::Waitpoint,
            RecordKind::Signal,
            RecordKind::SignalBytes,
            RecordKind::SignalDedup,
            RecordKind::StreamHead,
            RecordKind::StreamSummary,
            RecordKind::StoredFrame,
            RecordKind::StepEntry,
            RecordKind::StepBytes,
            RecordKind::MessageKey,
            RecordKind::Schedule,
            RecordKind::Mailbox,
            RecordKind::StuckMailbox,
            RecordKind::Timer,
            RecordKind::TagEntry,
        ] {
            for record in kept::scan(backend, partition, kind).await {
                lines.push(format!("partition {partition} lists {record:?}"));
            }
        }
        let keyring = kept::load(backend, partition, &[WaitKey::Keyring.into()]).await;
        lines.push(format!("partition {partition} {keyring:?}"));
    }
    for flow in kept::flows(backend, partitions).await {
        let id = flow.flow.flow_id;
        lines.push(format!("{:?} {:?}", flow.flow, flow.summary));
        lines.extend(flow.members.iter().map(|member| format!("flow {id} {member:?}")));
        lines.extend(flow.edges.iter().map(|edge| format!("flow {id} {edge:?}")));
        lines.extend(flow.left.iter().map(|record| format!("flow {id} has left {record:?}")));
        lines.extend(flow.broken.iter().map(|broken| format!("flow {id} is broken: {broken}")));
    }

    for id in kept::executions(backend, partitions).await.into_keys() {
        let Some(waits) = kept::waits(backend, id).await else { continue };

        lines.push(format!("{id} {waits:?}"));
    }
    lines
}
