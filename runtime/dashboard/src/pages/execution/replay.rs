//! Asks before a replay, and lists the steps that will run again.

use super::timeline::step_look;
use super::{Subject, history, reason_field};
use crate::fields::refused;
use crate::prelude::*;
use leasehold_core::state::PublicState;

/// The most steps that the question names.
const NAMED_MAX: usize = 12;

pub(super) async fn question(cx: &Cx, subject: &Subject, name: &str) -> Answer {
    let (history, _) = history::read(cx, subject).await?;
    let (journal, plain) = (&history.own.journal, subject.id.plain());
    let from = match cx.query.parse::<u64>("step")? {
        Some(seq) => Some(journal.step(seq).ok_or_else(|| refused("step", &"the journal has no such step"))?),
        None => None,
    };
    let is_completed = subject.state() == PublicState::Completed;
    let first = from.map_or(if is_completed { 0 } else { u64::MAX }, |step| step.seq);
    let (again, kept): (Vec<_>, Vec<_>) =
        journal.latest().into_iter().partition(|it| it.is_forgotten || it.seq >= first);
    let kept = kept.len();
    let at_least = if history.is_partial { "At least " } else { "" };
    let body = html! {
        @if again.is_empty() {
            p {
                "This one execution runs again with the same payload, and has all its retries again."
                @if kept > 0 { " " (at_least) (plural(kept as u64, "stored step")) " will not run again." }
            }
        } @else {
            p {
                (at_least) (plural(again.len() as u64, "step")) " will run again."
                @if kept > 0 { " " (at_least) (plural(kept as u64, "stored step")) " will not." }
            }
            ul.again {
                @for step in again.iter().take(NAMED_MAX) {
                    @let (symbol, tone, word) = step_look(step, None);
                    li { (mark(symbol, tone, word)) span { (step.name) } }
                }
                @if again.len() > NAMED_MAX { li.faint { "and " (grouped((again.len() - NAMED_MAX) as u64)) " more" } }
            }
        }
        @if again.iter().any(|step| !step.has_failed()) {
            p.soft { "A step that had a result gets a new idempotency key, so its effect happens again." }
        }
        (reason_field())
    };
    let (question, line) = match from {
        Some(step) => {
            let option = format!("--from={}", step.name);
            (format!("Replay {name} from {}?", step.name), command(&["replay", &plain, &option]))
        }
        None => (format!("Replay {name}?"), command(&["replay", &plain])),
    };
    Confirm::new(question, "Replay", cx.links.execution(subject.id), body).command(line).reply(cx, Section::Executions)
}
