//! Exports the types of the operations on journals, and finds a step by its name.
//!
//! A journal's entries are numbered by `seq`. A `forget` entry discards the stored outcomes of earlier steps, so that
//! they run again. It selects them by name, or as all steps from the entry `from` on. A *scope* is a common prefix of
//! step names, as in `SCOPE/STEP`.

use crate::{EngineError, EngineResult, Streams};
use leasehold_core::ids::ExecutionId;
use std::collections::{BTreeMap, BTreeSet};

pub use leasehold_core::steps::{
    Awaited, Binary, ChildRequest, EntryKind, JsonText, ListSteps, MessageOutcome, MessageSent, NewEntry, ReplaySteps,
    STEPS_2_CAPABILITY, STEPS_CAPABILITY, SendMessage, StepEntry, StepPage, StepPark, StepsWritten, TaskSteps,
    UNDO_TAG, WriteOutcome, WriteSteps,
};

/// Returns the `seq` from which [`Streams::replay_steps`] runs a step again, or all steps of a scope.
///
/// That is the first entry of the step's latest run. Tries that were retried do not count, because the steps that
/// finished between them do not depend on this one. It reads the whole journal.
///
/// # Errors
///
/// `invalid_input` if no step has this name or scope, and those of [`Streams::list_steps`].
pub async fn find_step(engine: &dyn Streams, execution_id: ExecutionId, name: &str) -> EngineResult<u64> {
    let mut args = ListSteps::new(execution_id);
    let mut runs = Runs::default();
    loop {
        let page = engine.list_steps(args).await?;
        page.items.into_iter().for_each(|entry| runs.add(entry, name));
        args.after = page.next;
        if page.next.is_none() {
            let id = execution_id.plain();
            let unknown = || format!("from: no step has the name `{name}`; `leasehold steps {id}` lists them");
            return runs.first().ok_or_else(|| EngineError::invalid_input(unknown()));
        }
    }
}

/// Tracks where the latest run of each matching step starts, while the journal is read in order.
///
/// A step matches if it has the wanted name, or is in the scope of that name, as in `NAME/STEP`.
#[derive(Default)]
struct Runs {
    /// The first `seq` of each step that is not forgotten.
    kept: BTreeMap<String, u64>,
    /// The same names in the order of those numbers, to find the ones that a `forget` with `from` covers. It may also
    /// have outdated entries.
    order: Vec<(u64, String)>,
    /// The steps whose number is that of a failed try that will be retried. Their next entry replaces it.
    retried: BTreeSet<String>,
    /// The first `seq` of the steps that were forgotten last.
    forgotten: Option<u64>,
}

impl Runs {
    /// Applies the next entry of the journal. It is one of these:
    ///
    /// * A `forget`, which removes the steps that it covers.
    /// * The first entry of a matching step, or its first after a retried try, which becomes the step's start.
    /// * Anything else, which is ignored. That includes undos, and the entries that arrive from outside (`is_news`),
    ///   such as messages.
    fn add(&mut self, entry: StepEntry, wanted: &str) {
        if entry.kind == EntryKind::Forget {
            let mut names = entry.names.unwrap_or_default();
            let covered = entry.from.map_or(self.order.len(), |from| self.order.partition_point(|run| run.0 < from));
            names.extend(self.order.drain(covered..).map(|run| run.1));
            self.forgotten = names.iter().filter_map(|name| self.kept.remove(name)).min().or(self.forgotten);
        } else if let Some(name) = entry.name.filter(|_| entry.undoes.is_none() && !entry.kind.is_news())
            && name.strip_prefix(wanted).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            && (self.retried.remove(&name) || !self.kept.contains_key(&name))
        {
            if entry.kind == EntryKind::Error && entry.wake_at.is_some() {
                self.retried.insert(name.clone());
            }
            self.kept.insert(name.clone(), entry.seq);
            self.order.push((entry.seq, name));
        }
    }

    /// Returns the first entry of the matching steps. If all are forgotten, it returns that of the steps forgotten
    /// last.
    fn first(&self) -> Option<u64> {
        self.kept.values().copied().min().or(self.forgotten)
    }
}
