//! Defines the options that apply to the handler of one kind of task, and override those of its worker.

use crate::steps::{OnBug, StepDefaults};
use crate::task_defaults::Definition;

/// The options of one handler, for [`TaskDef::task_options`](crate::TaskDef::task_options).
/// They override those of its worker.
///
/// ```
/// # use leasehold_sdk::{OnBug, TaskDef, TaskOptions};
/// const ORDER: TaskDef<u64> = TaskDef::new("order").task_options(|| TaskOptions::new().on_bug(OnBug::Fail));
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "options do nothing until they are given to a worker"]
pub struct TaskOptions {
    pub(crate) step_defaults: StepDefaults,
    pub(crate) on_bug: Option<OnBug>,
    pub(crate) description: Option<String>,
    pub(crate) payload_schema: Option<serde_json::Value>,
    /// Set if the handler was registered with a `TaskDef`.
    pub(crate) definition: Option<Definition>,
}

impl TaskOptions {
    /// Returns options that change nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the options of steps that set none.
    pub fn step_defaults(mut self, defaults: StepDefaults) -> Self {
        self.step_defaults = defaults;
        self
    }

    /// Sets the reaction to a bug in a workflow.
    pub const fn on_bug(mut self, on_bug: OnBug) -> Self {
        self.on_bug = Some(on_bug);
        self
    }

    /// Sets the sentence that `leasehold tasks` shows.
    pub fn description(mut self, sentence: impl Into<String>) -> Self {
        self.description = Some(sentence.into());
        self
    }

    /// Sets the JSON Schema of the payload for the catalogue of tasks. No payload is checked against it.
    pub fn payload_schema(mut self, schema: serde_json::Value) -> Self {
        self.payload_schema = Some(schema);
        self
    }
}
