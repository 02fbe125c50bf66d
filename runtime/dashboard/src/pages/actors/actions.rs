//! Pauses and resumes a mailbox, and retries or skips the message whose failure has paused it.
//!
//! The form includes that message's id, so an outdated page cannot skip another message that has failed since.

use super::{address, line, page, read};
use crate::prelude::*;
use leasehold_contract::{MailboxView, PauseMailbox, PoisonChoice, ReplayKeepingSteps, ResumeMailbox};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::ORDERED;

const ACTIONS: [&str; 4] = ["pause", "resume", "retry", "skip"];

/// Returns the message whose failure paused the mailbox.
fn poison(mailbox: &MailboxView) -> Option<ExecutionId> {
    mailbox.paused.as_ref()?.poison
}

/// Returns the error for an outdated page, whose failed message no longer pauses the mailbox.
fn passed() -> EngineError {
    EngineError::invalid_input("that message no longer pauses the mailbox, so nothing has changed; reload the page")
}

/// Renders the checkbox that a replay needs if the actor's state has changed.
pub(crate) fn keep_steps() -> Html {
    checkbox("keep", "Keep finished steps even if the actor's state has changed")
}

/// Renders the confirmation page of an action, with the CLI command that does the same.
pub(super) async fn question(cx: &Cx) -> Answer {
    let action = cx.path.one_of("action", &ACTIONS)?;
    let mailbox = &read(cx).await?;
    let address = address(mailbox);
    let back = page(cx, mailbox);
    let waiting = html! { b { (plural(mailbox.count, "message")) } };

    let question = match action {
        "pause" => {
            let body = html! {
                p {
                    "The mailbox contains " (waiting) ". "
                    span.soft { "The first message continues. All others, including new ones, wait until you resume." }
                }
                (field("Reason", "reason", "", "Optional. Shown on the mailbox's page."))
            };
            Confirm::new(format!("Pause {address}?"), "Pause", back, body).command(line(mailbox, &[action])?)
        }
        "resume" => {
            let body = html! { p { "Its " (waiting) " may then run, in order." } };
            Confirm::new(format!("Resume {address}?"), "Resume", back, body).command(line(mailbox, &[action])?)
        }
        // The action is `retry` or `skip`.
        _ => {
            let id = poison(mailbox).ok_or_else(passed)?;
            let skips = action == "skip";
            let info = cx.engine.read_execution_info(id).await?;
            let body = html! {
                p {
                    @if skips { "The message stays failed. " } @else { "The message runs again, before all others. " }
                    (address) " then continues with " (waiting) "."
                }
                @if !skips && mailbox.name != ORDERED { (keep_steps()) }
                input type="hidden" name="poison" value=(id.plain());
            };
            let (verb, flag) = if skips { ("Skip", "--skip") } else { ("Retry", "--retry") };
            let kind = info.as_ref().map_or("the message", |info| &info.execution_kind);
            let question = Confirm::new(format!("{verb} {kind} {}?", id.plain()), verb, back, body);
            Confirm { destroys: skips, ..question }.command(line(mailbox, &["resume", flag])?)
        }
    };

    question.reply(cx, Section::Actors)
}

/// Performs a confirmed action.
pub(super) async fn change(cx: &Cx) -> Answer {
    let action = cx.path.one_of("action", &ACTIONS)?;
    let mailbox = &read(cx).await?;
    let resume = |poison| {
        let mut args = ResumeMailbox::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone());
        args.poison = poison;
        cx.engine.resume_mailbox(args)
    };

    let retried = "The message will run again. Resumed";
    let done = match action {
        "pause" => {
            let mut args = PauseMailbox::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone());
            args.reason = cx.form.parse("reason")?;
            cx.engine.pause_mailbox(args).await.map(|_| "Paused")
        }
        "resume" => resume(None).await.map(|_| "Resumed"),
        // The remaining actions are `skip` and `retry`, which apply only to the message that the form showed.
        _ if poison(mailbox) != Some(cx.form.need("poison")?) => Err(passed()),
        "skip" => resume(Some(PoisonChoice::Skip)).await.map(|_| "Skipped the message. Resumed"),
        // A retry with the checkbox of `keep_steps` ticked.
        _ if cx.form.get("keep").is_some() => {
            let mut args = ReplayKeepingSteps::new(cx.form.need("poison")?);
            args.requested_by = Some(cx.caller.name().to_owned());
            cx.engine.replay_keeping_steps(args).await.map(|_| retried)
        }
        _ => resume(Some(PoisonChoice::Retry)).await.map(|_| retried),
    }?;

    Reply::done(cx.back(page(cx, mailbox)), format!("{done} {}.", address(mailbox)))
}
