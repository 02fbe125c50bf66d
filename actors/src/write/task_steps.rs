//! Attaches the step journal to a claimed task, so that the worker can replay the steps that have already run.

use leasehold_contract::{STEPS_CAPABILITY, StepEntry, TaskSteps};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::record::{Blob, BlobKey, Execution, Record, RecordKey};
use leasehold_core::steps::{STEPS_2_CAPABILITY, task_steps};
use leasehold_core::view::Source;

/// Stands in for the record cache on a node that does not own the partition.
struct EmptyCache;

impl Source for EmptyCache {
    fn find(&self, _: &RecordKey) -> Option<Option<Record>> {
        None
    }

    fn find_blob(&self, _: &BlobKey) -> Option<Option<Blob>> {
        None
    }
}

/// Returns the steps of a task, if its worker supports steps. Entries come only from the record cache, `memory`.
pub(crate) fn of_task(
    offered: &CapabilitySet,
    execution: &Execution,
    memory: Option<&dyn Source>,
) -> Option<TaskSteps> {
    if !offered.contains(STEPS_CAPABILITY) {
        return None;
    }

    // Returning `None` on an error is safe: the worker gives such a task back instead of running its steps again.
    let mut steps = task_steps(execution, memory.unwrap_or(&EmptyCache))
        .inspect_err(|error| {
            tracing::error!(
                execution = %execution.id,
                %error,
                "a journal cannot be read; the workflow cannot resume. Run `leasehold doctor --deep`"
            );
        })
        .ok()?;

    // Tell the worker which version of the steps protocol it may use: 4 if it has `STEPS_2_CAPABILITY`. Any other
    // worker is sent no version, which the SDKs of 0.6.0 read as version 1.
    steps.version = offered.contains(STEPS_2_CAPABILITY).then_some(4);
    Some(steps)
}

/// Estimates the size of a task's steps.
pub(crate) fn bytes(steps: &TaskSteps) -> usize {
    steps.items.iter().flatten().map(StepEntry::size).sum()
}
