//! Asks for confirmation before a replay, and lists the steps that will run again.

use super::journal::KEPT;
use super::timeline::step_look;
use super::{Subject, as_sentence, history, reason_field};
use crate::fields::refused;
use crate::pages::actors;
use crate::prelude::*;
use leasehold_core::state::PublicState;

/// The maximum number of steps that the question names.
const NAMED_MAX: usize = 12;

pub(super) async fn question(cx: &Cx, subject: &Subject, name: &str) -> Answer {
    let (history, _) = history::read(cx, subject).await?;
    let journal = &history.own.journal;
    let plain = subject.id.plain();

    let explanation = subject.explanation.as_ref().map_err(Clone::clone)?;
    let advised = explanation.replay_from.as_ref().map(|from| (from.seq, &from.name));
    // The advised step may lie before the entries that the page has read.
    let find = |seq| journal.step(seq).map(|step| (seq, &step.name)).or(advised.filter(|from| from.0 == seq));
    let from = match cx.query.parse::<u64>("step")? {
        Some(seq) => Some(find(seq).ok_or_else(|| refused("step", &"the journal has no such step"))?),
        None => None,
    };

    // Without `from`, a completed execution repeats all steps, and any other repeats only its forgotten steps.
    let is_completed = subject.state() == PublicState::Completed;
    let first = from.map_or(if is_completed { 0 } else { u64::MAX }, |(seq, _)| seq);
    let (again, kept): (Vec<_>, Vec<_>) =
        journal.latest().into_iter().partition(|it| it.is_forgotten || it.seq >= first);
    let kept = kept.len();
    let at_least = if history.is_partial { "At least " } else { "" };

    let warnings = |cause: &'static str| explanation.warnings.iter().filter(move |warning| warning.cause == cause);
    let ask = cx.links.execution(subject.id).at("replay");
    let reasons = journal.steps.iter().filter_map(|step| step.error.as_deref());
    let has_stale_child = reasons.chain(subject.status.failure_reason.as_deref()).any(|it| it.contains("--keep-steps"));

    let body = html! {
        @for warning in warnings("undo_failed").chain(warnings("journal_unchecked")) {
            (notice(Tone::Bad, html! { (as_sentence(&warning.detail)) }))
        }
        @if again.iter().any(|step| step.note == Some(KEPT)) {
            (notice(Tone::Bad, html! { "This replay repeats a step that was not reversed. Replay its undo first." }))
        }
        @for warning in warnings("replay_skips_steps").filter(|_| advised.is_none_or(|(seq, _)| seq < first)) {
            (notice(Tone::Late, html! { (as_sentence(&warning.detail)) }))
        }
        @if let Some((seq, step)) = advised.filter(|(seq, _)| *seq < first) {
            p { a.button href=(ask.with("step", seq)) data-dialog { "Replay from " (step) " instead…" } }
        }

        @if again.is_empty() {
            p {
                "The execution runs again with the same payload, and its retry count is reset."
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
        @if subject.mailbox(cx).is_some() {
            p.soft { "It goes to the back of its mailbox, unless its failure paused the mailbox." }
        }
        @if from.is_none() && (has_stale_child || kept > 0 && subject.is_for_actor()) { (actors::keep_steps()) }
        (reason_field())
    };

    let (question, line) = match from {
        Some((_, step)) => {
            let option = format!("--from={step}");
            (format!("Replay {name} from {step}?"), command(&["replay", &plain, &option]))
        }
        None => (format!("Replay {name}?"), command(&["replay", &plain])),
    };
    Confirm::new(question, "Replay", cx.links.execution(subject.id), body).command(line).reply(cx, Section::Executions)
}
