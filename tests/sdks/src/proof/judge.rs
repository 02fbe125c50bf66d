//! Judges a program by its ledger. No rule reads a clock, so each must hold at any speed.

use super::ledger::{Call, Ledger};
use super::path::Walk;
use super::program::{Line, SUCCESSOR, body};
use leasehold_sdk::category;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The verdict on a program.
#[derive(Debug, Default)]
pub struct Findings {
    /// The first evidence for each kind of violation.
    pub violations: BTreeMap<&'static str, String>,
    /// The kinds of lines and faults that have occurred.
    pub seen: BTreeSet<&'static str>,
}

impl Findings {
    pub(crate) fn add(&mut self, violation: &'static str, evidence: impl ToString) {
        self.violations.entry(violation).or_insert_with(|| evidence.to_string());
    }
}

/// Judges a program whose executions have all ended and unwound.
pub fn judge(lines: &[Line], ledger: &Ledger, findings: &mut Findings) {
    Walk { ledger, findings }.lines(lines, "", ledger.ends[&ledger.root].is_completed());
    for effect in ledger.effects() {
        keys(effect, ledger, findings);
        if body(lines, effect.name()).is_some_and(|body| body.undo.is_some()) && !ledger.is_written_off(effect) {
            undos(effect, ledger, findings);
            order(lines, effect, ledger, findings);
        }
    }
    messages(ledger, findings);
    end(lines, ledger, findings);
}

fn keys(effect: &Call, ledger: &Ledger, findings: &mut Findings) {
    // An undo that comes after the second payment is too late.
    let is_live_at = |time| !ledger.undos(effect).any(|undo| !undo.has_failed && undo.start < time);
    let is_second = |other: &&Call| {
        other.step == effect.step && other.key != effect.key && other.start > effect.start && is_live_at(other.start)
    };
    if let Some(second) = ledger.effects().find(is_second).filter(|_| !ledger.is_written_off(effect)) {
        let rule = if ledger.is_recent(effect) { "paid twice" } else { "paid twice by a replay" };
        findings.add(rule, format!("{effect} and {second}"));
    }
    if let Some(other) = ledger.effects().find(|other| other.key == effect.key && other.step != effect.step) {
        findings.add("shared key", format!("{effect} and {other}"));
    }
    if ledger.has_returned(&effect.receipt) && ledger.is_undone(effect) {
        findings.add("undone result", effect);
    }
}

/// Checks that an effect with an undo is undone exactly if its execution had no success.
fn undos(effect: &Call, ledger: &Ledger, findings: &mut Findings) {
    let Some(end) = ledger.ends.get(&effect.execution) else { return findings.add("unknown execution", effect) };
    let tries: Vec<_> = ledger.undos(effect).collect();
    if tries.iter().any(|undo| undo.key != tries[0].key) {
        findings.add("undone twice", effect);
    }
    if end.is_completed() {
        if tries.iter().any(|undo| ledger.is_recent(undo)) {
            findings.add("undo after a success", effect);
        }
    } else if ledger.is_undone(effect) {
        findings.seen.insert("undo");
    } else if !tries.is_empty() {
        findings.seen.insert("failed undo");
        if !end.warns("undo_failed", &format!("{:?}", effect.step)) {
            findings.add("silent failure of an undo", effect);
        }
    } else if ledger.is_stored(effect, u64::MAX) {
        findings.add("no undo", effect);
    } else if !ledger.is_cut_off(effect) && !effect.is_dropped {
        findings.add("neither stored nor undone", effect);
    }
}

/// Checks that the undo of an effect follows the bodies of its execution and its children, and precedes a successor.
fn order(lines: &[Line], effect: &Call, ledger: &Ledger, findings: &mut Findings) {
    let is_awaited = |call: &&Call| {
        let is_below = effect.name().rsplit_once('.').is_none_or(|(child, _)| call.is_within(child));
        let is_firm = body(lines, call.name()).is_some_and(|body| body.undo.is_some() || !body.is_loose);
        is_below && is_firm && !ledger.is_cut_off(call)
    };
    for undo in ledger.undos(effect).filter(|undo| ledger.is_recent(undo)) {
        if let Some(late) = ledger.effects().filter(is_awaited).find(|call| call.end > undo.start) {
            findings.add("undo before an effect", format!("{undo} and {late}"));
        }
        if let Some(early) = ledger.effects().find(|call| call.step == SUCCESSOR && call.start < undo.end)
            && !ledger.is_cut_off(undo)
        {
            findings.add("successor before an undo", format!("{early} and {undo}"));
        }
    }
}

fn messages(ledger: &Ledger, findings: &mut Findings) {
    let end = &ledger.ends[&ledger.root];
    let entries = |kind| end.journal.iter().filter(move |entry| entry["kind"] == kind);
    let is_forgotten = |entry: &Value| {
        let covers =
            |forget: &Value| (forget["from"].as_u64()..forget["seq"].as_u64()).contains(&entry["seq"].as_u64());
        entries("forget").any(|forget| forget["from"].is_u64() && covers(forget))
    };
    for (_, value) in &ledger.messages {
        let Some(message) = entries("message").find(|entry| entry["value"] == *value) else {
            return findings.add("lost message", format!("{value} is not stored"));
        };
        if !entries("result").any(|entry| entry["of"] == message["seq"] && !is_forgotten(entry)) {
            findings.seen.insert("untaken message");
            if !end.warns("messages_untaken", "") {
                findings.add("lost message", format!("{value} is neither taken nor reported"));
            }
        }
    }
}

/// Returns true if a journal entry parks for a step with an undo that the program may have stopped waiting for.
pub fn is_park_for_abandoned_step(lines: &[Line], entry: &Value) -> bool {
    let reason = entry["reason"].as_str().unwrap_or_default();
    let name = reason.split('"').nth(1).and_then(|step| step.rsplit('/').next()).unwrap_or_default();
    let may_be_abandoned = body(lines, name).is_some_and(|body| body.is_loose && body.undo.is_some());
    may_be_abandoned
        && ["took effect after the handler stopped", "dropped the step"].iter().any(|it| reason.contains(it))
}

/// Checks that only the outside has kept the program from completing.
fn end(lines: &[Line], ledger: &Ledger, findings: &mut Findings) {
    let explain = &ledger.ends[&ledger.root].explain;
    let has_cause = match explain["state"].as_str() {
        Some("completed") => true,
        Some("cancelled") => ledger.is_cancelled,
        _ => explain["blockers"].to_string().contains(" refuses"),
    };
    if !has_cause {
        findings.add("end without a cause", explain);
    }
    let mut entries = ledger.ends.values().flat_map(|end| &end.journal);
    if let Some(entry) =
        entries.find(|entry| entry["category"] == category::STEP_MISUSED && !is_park_for_abandoned_step(lines, entry))
    {
        findings.add("misuse", entry);
    }
}
