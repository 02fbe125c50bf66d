//! Checks that each entry of a journal that a caller has seen is stored unchanged.

use crate::sim::kept;
use leasehold_backend::Backend;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Execution;
use leasehold_core::steps::{EntryKind, StoredStep};
use leasehold_generators::{Call, Reply};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The entries that answers have shown, each with its execution, its `seq` and its kind.
#[derive(Debug, Default)]
pub struct JournalsOracle(BTreeSet<(ExecutionId, u64, &'static str)>);

impl JournalsOracle {
    /// Notes the entries in an answer.
    pub fn answered(&mut self, call: &Call, reply: &Reply) {
        let (id, items) = match (call, reply) {
            (Call::WriteSteps(args), Reply::WriteSteps(written)) => (args.execution_id, &written.items),
            (Call::ListSteps(args), Reply::ListSteps(page)) => (args.execution_id, &page.items),
            (Call::SendMessage(args), Reply::SendMessage(sent)) => {
                self.0.insert((args.execution_id, sent.seq, EntryKind::Message.as_str()));
                return;
            }
            _ => return,
        };
        self.0.extend(items.iter().map(|entry| (id, entry.seq, entry.kind.as_str())));
    }

    /// Returns the entries that are lost or of another kind. A restart may have deleted those below its floor.
    pub async fn judge(&self, backend: &dyn Backend, all: &BTreeMap<ExecutionId, Arc<Execution>>) -> Vec<String> {
        let mut found = Vec::new();
        for (id, seq, kind) in &self.0 {
            let floor = all.get(id).and_then(|execution| execution.journal().ok()?).map_or(1, |head| head.floor);
            let record = kept::load(backend, id.partition(), &[StoredStep::key_of(*id, *seq)]).await.pop().flatten();
            let stored = record.and_then(|record| record.named::<StoredStep>()).map(|step| step.kind().as_str());
            if *seq >= floor && stored != Some(kind) {
                found.push(format!("{id}: entry {seq} was acknowledged as {kind} and is stored as {stored:?}"));
            }
        }
        found
    }
}
