//! All that the outside knows of one program. Its times are the ticks of a counter, so they only give an order.

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// The calls that a program has made to the outside world, and the public answers about it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Ledger {
    /// The id of the submitted execution.
    pub(crate) root: String,
    pub(crate) calls: Vec<Call>,
    pub(crate) replays: Vec<Replay>,
    /// The execution and the attempt of each lease that was taken from its worker.
    pub(crate) lost: Vec<(String, u64)>,
    /// The topic and the value of each accepted message.
    pub(crate) messages: Vec<(String, String)>,
    /// True if a cancel or a replacement was accepted since the last replay.
    pub(crate) is_cancelled: bool,
    /// True once a run has loaded the new code.
    pub(crate) has_new_code: bool,
    /// The end of each execution, by its id.
    pub(crate) ends: BTreeMap<String, End>,
    /// The state of the actor that the root asks and tells.
    pub(crate) items: Vec<String>,
    /// The result of the root, if it has completed.
    pub(crate) result: Value,
}

/// One call of a body or of an undo. All calls under one key have one effect.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Call {
    /// The name of its step, with its scope.
    pub step: String,
    pub key: String,
    /// The value that it returns. No other call has the same.
    pub receipt: String,
    /// The receipt that it reverses.
    pub undoes: Option<String>,
    pub execution: String,
    pub attempt: u64,
    pub start: u64,
    /// The time of its answer, or at which its caller hung up.
    pub end: u64,
    /// True if it had no effect.
    pub has_failed: bool,
    /// True if a Rust worker has logged that its handler dropped the body.
    pub is_dropped: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Replay {
    pub at: u64,
    /// The steps and children that the operator has chosen to repeat, by `--from`.
    pub repeats: Vec<String>,
    pub warnings: Vec<String>,
}

/// The public answers about an execution that has ended and unwound.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct End {
    pub explain: Value,
    pub journal: Vec<Value>,
}

impl Call {
    /// Returns the name of its line.
    pub fn name(&self) -> &str {
        self.step.rsplit('/').next().unwrap_or_default()
    }

    /// Returns true if it belongs to this step, or to a step within this child.
    pub fn is_within(&self, step: &str) -> bool {
        self.step == step || self.name().starts_with(&format!("{step}."))
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, key, receipt, attempt, start, end, .. } = self;
        let outcome = if self.has_failed { ", failed" } else { "" };
        write!(f, "[{start}-{end} {step}: {receipt}, key {key:.8}, attempt {attempt}{outcome}]")
    }
}

impl Replay {
    /// Returns true if a warning names the step of an earlier call or a child around it, or has no room to name all.
    pub fn warns_of(&self, call: &Call) -> bool {
        let is_cut = |text: &String| text.contains("skips the later steps") && text.ends_with(" more");
        let names = |text: &String| text.split('"').any(|step| call.is_within(step));
        call.start < self.at && self.warnings.iter().any(|text| names(text) || is_cut(text))
    }
}

impl End {
    pub fn is_completed(&self) -> bool {
        self.explain["state"] == "completed"
    }

    /// Returns true if `explain` has a warning of this cause, with this text in it.
    pub fn warns(&self, cause: &str, part: &str) -> bool {
        let mut warnings = self.explain["warnings"].as_array().into_iter().flatten();
        warnings.any(|one| one["cause"] == cause && one["detail"].as_str().is_some_and(|text| text.contains(part)))
    }
}

impl Ledger {
    /// Returns the calls of bodies that had an effect.
    pub(crate) fn effects(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().filter(|call| call.undoes.is_none() && !call.has_failed)
    }

    pub(crate) fn effect_of(&self, receipt: Option<&str>) -> Option<&Call> {
        self.effects().find(|call| Some(call.receipt.as_str()) == receipt)
    }

    /// Returns the calls that tried to reverse an effect.
    pub(crate) fn undos(&self, effect: &Call) -> impl Iterator<Item = &Call> {
        self.calls.iter().filter(|undo| self.effect_of(undo.undoes.as_deref()).is_some_and(|of| of.key == effect.key))
    }

    pub(crate) fn is_undone(&self, effect: &Call) -> bool {
        self.undos(effect).any(|undo| !undo.has_failed)
    }

    /// Returns true if an operator has since chosen to repeat its step.
    pub(crate) fn is_written_off(&self, effect: &Call) -> bool {
        let later = self.replays.iter().filter(|replay| replay.at > effect.start);
        later.flat_map(|replay| &replay.repeats).any(|step| effect.is_within(step))
    }

    pub(crate) fn is_live(&self, effect: &Call) -> bool {
        !self.is_undone(effect) && !self.is_written_off(effect)
    }

    /// Returns true if a journal has the result of a call under its key that began before this time.
    pub(crate) fn is_stored(&self, effect: &Call, before: u64) -> bool {
        let entries = self.ends.values().flat_map(|end| &end.journal).filter(|entry| entry["kind"] == "result");
        entries
            .filter_map(|entry| self.effect_of(entry["value"].as_str()))
            .any(|stored| stored.key == effect.key && stored.start < before)
    }

    pub(crate) fn is_cut_off(&self, call: &Call) -> bool {
        self.lost.iter().any(|(execution, attempt)| (execution, *attempt) == (&call.execution, call.attempt))
    }

    /// Returns true if no replay has followed a call.
    pub(crate) fn is_recent(&self, call: &Call) -> bool {
        self.replays.iter().all(|replay| replay.at < call.start)
    }

    /// Returns true if the handler's result has this value, at any depth.
    pub(crate) fn has_returned(&self, value: &str) -> bool {
        self.result.to_string().contains(&format!("{value:?}"))
    }
}
