//! Adds its journal to a claimed task.

use crate::env::Env;
use leasehold_contract::{STEPS_CAPABILITY, StepEntry, TaskSteps};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::format::Format;
use leasehold_core::record::{Blob, BlobKey, Execution, Record, RecordKey};
use leasehold_core::steps::{STEPS_2_CAPABILITY, task_steps};
use leasehold_core::view::Source;

/// The memory of a node that does not own the partition.
struct Nothing;

impl Source for Nothing {
    fn find(&self, _: &RecordKey) -> Option<Option<Record>> {
        None
    }

    fn find_blob(&self, _: &BlobKey) -> Option<Option<Blob>> {
        None
    }
}

/// Returns the steps of a task, if its worker offers to run steps. The entries come from `memory` alone.
pub(crate) fn of_task(
    env: &Env,
    offered: &CapabilitySet,
    execution: &Execution,
    memory: Option<&dyn Source>,
) -> Option<TaskSteps> {
    if !offered.contains(STEPS_CAPABILITY) || env.format.in_force() < Format::FOUR {
        return None;
    }
    // A worker gives back a task without steps, so no effect is repeated.
    let mut steps = task_steps(execution, memory.unwrap_or(&Nothing))
        .inspect_err(|error| tracing::error!(execution = %execution.id, %error, "a journal cannot be read"))
        .ok()?;
    let format = env.format.in_force();
    let version = if format >= Format::SIX { 3 } else { 2 };
    steps.version = (offered.contains(STEPS_2_CAPABILITY) && format >= Format::FIVE).then_some(version);
    Some(steps)
}

/// Returns about the bytes of a task's steps.
pub(crate) fn bytes(steps: &TaskSteps) -> usize {
    steps.items.iter().flatten().map(StepEntry::size).sum()
}
