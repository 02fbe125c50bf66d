//! Defines the jobs and workflows of the older workers, as the instructions that `tests/sdks/README.md` describes.

use serde_json::{Value, json};
use std::time::Duration;

/// A worker's lease that expires during the outage.
pub(super) const SHORT_LEASE: Duration = Duration::from_secs(10);

/// A worker's lease that outlasts the outage.
pub(super) const LONG_LEASE: Duration = Duration::from_mins(10);

/// The step that can pause. A job records an effect of this name too.
pub(super) const MIDDLE: &str = "middle";

/// The steps of a workflow that have a body.
pub(super) const STEPS: [&str; 3] = ["first", MIDDLE, "last"];

/// The only step of a workflow's child. Its first try fails.
pub(super) const CHILD_STEP: &str = "retried";

/// The topic of [`Pause::ForMessage`].
pub(super) const TOPIC: &str = "go";

/// The way in which an execution spends the outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pause {
    /// The handler holds a long lease, and continues while no node runs.
    UntilStop,
    /// The handler holds a long lease, and continues once the new nodes run.
    UntilStart,
    /// The handler holds a short lease until that expires, so only its next run continues.
    UntilExpiry,
    /// The workflow waits without a lease, and gets its message from the new nodes.
    ForMessage,
}

impl Pause {
    /// The pauses in which a handler holds a lease.
    pub const LEASED: [Self; 3] = [Self::UntilStop, Self::UntilStart, Self::UntilExpiry];

    /// Returns the name of the gate at which its handler waits.
    pub fn gate(self) -> Option<String> {
        Self::LEASED.contains(&self).then(|| format!("{self:?}"))
    }

    pub const fn has_long_lease(self) -> bool {
        matches!(self, Self::UntilStop | Self::UntilStart)
    }
}

/// One submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Work {
    /// The driver that submits and runs it, or `inbox` for a transactional submit that any driver runs.
    pub source: &'static str,
    pub is_workflow: bool,
    pub pause: Option<Pause>,
}

impl Work {
    pub const fn kind(self) -> &'static str {
        if self.is_workflow { "scenario" } else { "plain" }
    }

    pub fn payload(self) -> Value {
        let gate = self.pause.and_then(Pause::gate);
        let mut lines = Vec::new();
        if !self.is_workflow {
            lines.push(json!({"effect": MIDDLE}));
            lines.extend(gate.map(|gate| json!({"gate": gate})));
            return lines.into();
        }

        let [first, mut middle, last] = STEPS.map(step);
        if let Some(gate) = gate {
            middle[0]["gate"] = gate.into();
        }
        let mut child = step(CHILD_STEP);
        child[0]["fails"] = 1.into();

        lines.extend(first);
        if self.pause == Some(Pause::ForMessage) {
            lines.push(json!({"receive": "message", "topic": TOPIC}));
        }
        lines.extend(middle);
        lines.extend([json!({"call": "child", "child": child}), json!({"sleep": "nap", "ms": 1000})]);
        lines.extend(last);
        lines.into()
    }
}

/// Returns the effect that a handler records after a step has returned, by when the step's result is stored.
pub(super) fn returned(step: &str) -> String {
    format!("{step} returned")
}

fn step(name: &str) -> [Value; 2] {
    [json!({"run": name}), json!({"effect": returned(name)})]
}
