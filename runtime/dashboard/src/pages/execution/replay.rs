//! Asks for confirmation before a replay, lists the steps that will run again, and replays.
//!
//! A replay is *unsafe* if it would keep the result of a step that may depend on another step which was undone. The
//! engine refuses such a replay unless it is forced.

use super::journal::KEPT;
use super::timeline::step_look;
use super::{Subject, as_sentence, history, reason_field};
use crate::fields::refused;
use crate::pages::actors;
use crate::prelude::*;
use leasehold_contract::{ReplayExecution, ReplayKeepingSteps, ReplaySteps};
use leasehold_core::error::{StateKind, ValidationKind};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;

/// The maximum number of steps that the question names.
const NAMED_MAX: usize = 12;

/// Returns true if a replay was refused because it could build on reversed work.
pub(in crate::pages) fn is_unsafe(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::Validation { kind: ValidationKind::UnsafeReplay, .. })
}

/// Renders the checkbox that overrides such a refusal.
pub(in crate::pages) fn force_field() -> Html {
    html! {
        label.check {
            input type="checkbox" name="force" required; "Force the replay: it needs nothing that was reversed"
        }
    }
}

/// Renders the confirmation page. The form carries the replay count `replays`, so it cannot replay a later outcome.
///
/// `refusal` is set if the viewer has confirmed once, and the engine has refused the replay as unsafe.
pub(super) async fn question(cx: &Cx, subject: &Subject, replays: u32, refusal: Option<&EngineError>) -> Answer {
    if !subject.has_ended() {
        return Err(StateKind::ExecutionNotTerminal.into());
    }
    let (history, _) = history::read(cx, subject).await?;
    let journal = &history.own.journal;
    let plain = subject.id.plain();
    let name = format!("{} {plain}", subject.kind());

    // `from` is the step from which the viewer wants to replay, and `advised` is the one that the engine recommends.
    // Each is the step's entry number and name.
    let explanation = subject.explanation.as_ref().map_err(Clone::clone)?;
    let advised = explanation.replay_from.as_ref().map(|from| (from.seq, &from.name));
    // The advised step may lie before the entries that the page has read.
    let find = |seq| journal.step(seq).map(|step| (seq, &step.name)).or(advised.filter(|from| from.0 == seq));
    let from = match cx.query.parse::<u64>("step")? {
        Some(seq) => Some(find(seq).ok_or_else(|| refused("step", &"the journal has no such step"))?),
        None => None,
    };

    // Split the steps into those that run again and those whose results are kept. Without `from`, a completed
    // execution repeats all steps, and any other repeats only those whose outcome was discarded (`is_forgotten`).
    let is_completed = subject.state() == PublicState::Completed;
    let first = from.map_or(if is_completed { 0 } else { u64::MAX }, |(seq, _)| seq);
    let (again, kept): (Vec<_>, Vec<_>) =
        journal.latest().into_iter().partition(|it| it.is_forgotten || it.seq >= first);
    let kept = kept.len();
    let at_least = if history.is_partial { "At least " } else { "" };

    let warnings = |cause: &'static str| explanation.warnings.iter().filter(move |warning| warning.cause == cause);
    let ask = cx.links.execution(subject.id).at("replay");
    // An error that suggests `--keep-steps` means that an actor's state has changed since some steps ran.
    let reasons = journal.steps.iter().filter_map(|step| step.error.as_deref());
    let has_stale_child = reasons.chain(subject.status.failure_reason.as_deref()).any(|it| it.contains("--keep-steps"));

    // The explanation warns only about a replay without `from`. The engine checks any other when it is confirmed.
    let explained = warnings("replay_skips_steps").find(|_| from.is_none()).map(|warning| as_sentence(&warning.detail));
    let hazard = refusal.map(sentence).or(explained);

    let body = html! {
        @for warning in warnings("undo_failed") { (notice(Tone::Bad, html! { (as_sentence(&warning.detail)) })) }
        @if again.iter().any(|step| step.note == Some(KEPT)) {
            (notice(Tone::Bad, html! { "This replay repeats a step that was not reversed. Replay its undo first." }))
        }
        @if let Some(text) = &hazard { (notice(Tone::Bad, html! { (text) })) }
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
        @if hazard.is_some() { (force_field()) }
        (reason_field())
        input type="hidden" name="replays" value=(replays);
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

/// Performs a confirmed replay. If the engine refuses it as unsafe, this asks again and offers to force it.
pub(super) async fn replay(cx: &Cx, execution_id: ExecutionId, reason: Option<String>) -> Answer {
    let requested_by = Some(cx.caller.name().to_owned());
    let force = cx.form.get("force").is_some();
    let if_replays = cx.form.parse("replays")?;

    let outcome = if let Some(from) = cx.query.parse("step")? {
        let mut args = ReplaySteps::new(execution_id, from);
        (args.requested_by, args.reason, args.force, args.if_replays) = (requested_by, reason, force, if_replays);
        cx.engine.replay_steps(args).await
    } else if cx.form.get("keep").is_some() {
        let mut args = ReplayKeepingSteps::new(execution_id);
        (args.requested_by, args.reason, args.force, args.if_replays) = (requested_by, reason, force, if_replays);
        cx.engine.replay_keeping_steps(args).await
    } else {
        cx.engine.replay_execution(ReplayExecution { execution_id, requested_by, reason, force, if_replays }).await
    };

    match (outcome, if_replays) {
        (Ok(_), _) => Reply::done(cx.back(cx.links.execution(execution_id)), "The execution will run again."),
        (Err(error), Some(replays)) if is_unsafe(&error) => {
            let subject = Subject::read(cx, execution_id).await?.ok_or_else(EngineError::execution_not_found)?;
            question(cx, &subject, replays, Some(&error)).await
        }
        (Err(error), _) => Err(error),
    }
}
