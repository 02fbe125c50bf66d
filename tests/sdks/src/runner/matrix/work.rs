//! The handlers of the matrix, and what each must have done in the end.

use super::cell::Work;
use crate::driver::KIND;
use serde_json::{Value, json};

/// One execution. It records `NAME start`, waits at the gate `NAME`, and records `NAME end`.
#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub name: &'a str,
    pub work: Work,
}

impl Job<'_> {
    pub fn effect(self, what: &str) -> String {
        format!("{} {what}", self.name)
    }

    /// Returns the members of a `submit` without options.
    pub fn submission(self) -> Value {
        match self.work {
            Work::Actor => json!({"actor": "a", "payload": self.lines()}),
            Work::Workflow | Work::Scheduled => json!({"kind": KIND, "payload": self.lines()}),
            Work::Plain | Work::FailsOnCancel | Work::ReturnsOnCancel => {
                json!({"kind": "plain", "payload": self.lines()})
            }
        }
    }

    fn lines(self) -> Value {
        let effect = |what| json!({"effect": self.effect(what)});
        let step = |what| json!({"run": what, "effect": self.effect(what), "value": what});

        let gate = if self.obeys_cancellation() {
            let returns_early = self.work == Work::ReturnsOnCancel;
            json!({"gate": self.name, "on_cancel": self.effect("noticed"), "returns_early": returns_early})
        } else {
            json!({"gate": self.name, "ignores_cancel": true})
        };
        let mut gated_step = step("start");
        gated_step["inner"] = json!([gate]);

        match self.work {
            Work::Plain | Work::FailsOnCancel | Work::ReturnsOnCancel => {
                json!([effect("start"), gate, effect("end"), {"return": "done"}])
            }
            Work::Actor => json!([{"push": self.name}, effect("start"), gate, effect("end"), {"read": "items"}]),
            Work::Scheduled => json!([gated_step, step("end")]),
            Work::Workflow => {
                let mut pay = step("pay");
                pay["undo"] = json!([effect("refund")]);
                json!([pay, {"call": "child", "child": [step("pack")]}, gated_step, step("end")])
            }
        }
    }

    pub const fn obeys_cancellation(self) -> bool {
        matches!(self.work, Work::FailsOnCancel | Work::ReturnsOnCancel)
    }

    /// Returns the result. For an actor, that is the result of the first message that completes.
    pub fn result(self) -> Value {
        match self.work {
            Work::Plain | Work::FailsOnCancel | Work::ReturnsOnCancel => json!("done"),
            Work::Actor => json!([[self.name]]),
            Work::Scheduled => json!(["start", "end"]),
            Work::Workflow => json!(["pay", ["pack"], "start", "end"]),
        }
    }

    /// Returns the number of steps with a key, including that of the child.
    pub const fn steps(self) -> usize {
        match self.work {
            Work::Workflow => 4,
            Work::Scheduled => 2,
            Work::Plain | Work::FailsOnCancel | Work::ReturnsOnCancel | Work::Actor => 0,
        }
    }

    /// Returns the least and the most occurrences of each effect, after so many interruptions at the gate.
    pub fn effects(self, interruptions: usize) -> Vec<(String, [usize; 2])> {
        self.effects_with(&[("start", [1, 1 + interruptions]), ("noticed", [0, interruptions]), ("end", [1, 1])])
    }

    /// Returns the same for an execution that is cancelled at the gate.
    pub fn effects_if_cancelled(self) -> Vec<(String, [usize; 2])> {
        let last = match self.work {
            // Nothing stops a thread or a promise that ignores the cancellation.
            Work::Plain | Work::Actor => ("end", [0, 1]),
            Work::FailsOnCancel | Work::ReturnsOnCancel => ("noticed", [1, 1]),
            Work::Workflow => ("refund", [1, 1]),
            Work::Scheduled => ("end", [0, 0]),
        };
        self.effects_with(&[("start", [1, 1]), last])
    }

    fn effects_with(self, from_the_gate: &[(&str, [usize; 2])]) -> Vec<(String, [usize; 2])> {
        let before: &[_] = if self.work == Work::Workflow { &[("pay", [1, 1]), ("pack", [1, 1])] } else { &[] };
        before.iter().chain(from_the_gate).map(|(what, range)| (self.effect(what), *range)).collect()
    }
}
