//! Provides `Steps::current` and `Step::current`, which read task-local variables. With them, a library that a handler
//! calls can use steps without receiving them as an argument.

use super::site::Shared;
use super::{Step, Steps, is_in_body};
use std::sync::Arc;
use std::sync::atomic::Ordering;

tokio::task_local! {
    /// Set while a handler with steps is polled.
    pub(super) static RUN: Arc<Shared>;
    /// Set while a body is polled.
    pub(super) static STEP: Step;
}

impl Steps {
    /// Returns the steps of the handler in which the caller runs, if that handler has a [`Steps`] argument.
    ///
    /// Returns `None` inside the body of a step and in a spawned task, because neither may call a step.
    pub fn current() -> Option<Self> {
        let run = RUN.try_with(Arc::clone).ok().filter(|run| run.is_taken.load(Ordering::Relaxed) && !is_in_body())?;
        Some(Self { run, prefix: String::new() })
    }

    /// Returns true if the caller runs in a handler with steps that is a member of this group.
    #[cfg(any(feature = "engine", feature = "remote"))]
    pub(crate) fn runs_in_group(name: &str) -> bool {
        let tag = leasehold_core::record::group::GROUP_TAG;
        RUN.try_with(|run| run.task.tags.get(tag).is_some_and(|own| own == name)).unwrap_or(false)
    }
}

impl Step {
    /// Returns the step in whose body the caller runs. Returns `None` outside a body, and in a spawned task.
    pub fn current() -> Option<Self> {
        STEP.try_with(Self::clone).ok()
    }
}
