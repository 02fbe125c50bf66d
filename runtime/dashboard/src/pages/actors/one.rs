//! Shows one actor: why it is blocked, its state, its pending and finished messages, and its reminders.

use super::{address, label, line, live, page, read, recent, state};
use crate::pages::schedules::words;
use crate::parts::refusal::as_sentence;
use crate::prelude::*;
use futures::future::try_join_all;
use leasehold_contract::{ExecutionStatus, ExplainExecution, MailboxView};
use leasehold_core::envelope::readable;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::ORDERED;
use leasehold_core::state::PublicState;

/// The maximum number of queued messages that the page reads and shows.
const MESSAGES_MAX: usize = 20;

pub(super) async fn show(cx: &Cx) -> Answer {
    if cx.query.parse("live")?.unwrap_or(false) {
        return live::show(cx).await;
    }
    let mailbox = &read(cx).await?;
    if mailbox.is_live {
        return live::show(cx).await;
    }

    // `line` is the CLI command that shows the same mailbox.
    let line = line(mailbox, &["show"])?;
    let (why, messages, ended, owner, state) = futures::join!(
        Box::pin(why(cx, mailbox)),
        Box::pin(messages(cx, mailbox, &line)),
        Box::pin(recent::messages(cx, mailbox)),
        Box::pin(recent::owner(cx, mailbox)),
        Box::pin(state::show(cx, mailbox))
    );

    let address = address(mailbox);
    // Tasks with an ordered key also queue in a mailbox, but have no state, methods or reminders.
    let is_actor = mailbox.name != ORDERED;
    let body = html! {
        div.title {
            h1.wrap { (address) }
            (marked_pill(label(mailbox)))
            div.row.end {
                @if is_actor && cx.may(Scope::Submit) { (ask("Send a message", &page(cx, mailbox).at("send"))) }
                @if mailbox.paused.is_none() { (asks(cx, mailbox, "Pause", "pause")) }
                @if is_actor && cx.has(Scope::Payloads) {
                    (asks(cx, mailbox, "Edit the state", "edit"))
                    @if mailbox.has_state || !mailbox.reminders.is_empty() { (asks(cx, mailbox, "Delete", "delete")) }
                }
            }
            p {
                @if is_actor { "An actor" } @else { "Ordered tasks" } " in the namespace " (mailbox.namespace) ". "
                (owner)
                @if let Some(at) = mailbox.changed_at { " Its state changed " (cx.ago(at.0)) "." }
            }
        }

        (why)
        div.halves {
            @if is_actor { div.stack { (state) (reminders(cx, mailbox)) } div.stack { (messages) (ended) } }
            @else { (messages) (ended) }
        }
    };

    Page::new(Section::Actors, address, body).live().reply()
}

/// Renders a button that opens the confirmation of an action, if the caller may operate.
fn asks(cx: &Cx, mailbox: &MailboxView, text: &str, action: &str) -> Html {
    html! { @if cx.may(Scope::Operate) { (ask(text, &page(cx, mailbox).at(action))) } }
}

/// Says why a message waits or has failed.
async fn cause(cx: &Cx, id: ExecutionId) -> Html {
    let read = cx.cached(&id.plain(), SHARED_MS, cx.engine.explain_execution(ExplainExecution::new(id))).await;
    let text = match &read {
        // The page of the message has the stack trace.
        Ok(found) => {
            as_sentence(found.blockers.first().and_then(|it| it.detail.lines().next()).unwrap_or("it is still running"))
        }
        Err(error) => format!("The cause is unknown. {}", sentence(error)),
    };
    html! { (text) " " a.link href=(cx.links.execution(id)) { "Open the message" } }
}

/// Renders the card of a mailbox that is paused or stuck.
async fn why(cx: &Cx, mailbox: &MailboxView) -> Html {
    let pause = mailbox.paused.as_ref();
    let Some(since) = pause.map(|pause| pause.since).or(mailbox.stuck_since) else { return html! {} };
    // The poison is the message whose failure paused the mailbox, and the front is the first message in the queue.
    let (heading, text, buttons) = match (pause, pause.and_then(|pause| pause.poison), mailbox.front) {
        (_, Some(poison), _) => {
            let buttons = html! { (asks(cx, mailbox, "Skip it", "skip")) (asks(cx, mailbox, "Retry it", "retry")) };
            ("A failed message is blocking this mailbox", cause(cx, poison).await, buttons)
        }
        (Some(pause), ..) => {
            let text = pause.reason.as_deref().unwrap_or("New messages are accepted, but do not start.");
            ("An operator paused this mailbox", html! { (text) }, asks(cx, mailbox, "Resume", "resume"))
        }
        (.., Some(front)) => ("The first message has not finished", cause(cx, front).await, html! {}),
        _ => return html! {},
    };
    html! {
        section #why .card.why.(label(mailbox).1) aria-label="Why" {
            div {
                div { h2 { (heading) " " small { "since " (cx.minute(since.0)) } } p.soft { (text) } }
                div.row.end { (buttons) }
            }
        }
    }
}

/// Renders the card of the queued messages, with the CLI command `line` below them.
async fn messages(cx: &Cx, mailbox: &MailboxView, line: &str) -> Html {
    let ids = &mailbox.messages[..mailbox.messages.len().min(MESSAGES_MAX)];
    let read = try_join_all(ids.iter().map(|id| cx.engine.read_execution_status(*id))).await;
    let body = html! {
        @match &read {
            Err(error) => (failed(error)),
            Ok(_) if ids.is_empty() => {},
            Ok(all) => (table("Messages", &["Message", "~State", ">Sent"], html! {
                @for status in all.iter().flatten() { (message(cx, status)) }
            })),
        }
        (shell(line))
    };
    let beside = html! {
        @if mailbox.count > 0 {
            small {
                @if mailbox.count > ids.len() as u64 { "the first " (ids.len()) " of " }
                (plural(mailbox.count, "message")) ", in order"
            }
        } @else {
            small { "No messages are waiting." }
        }
    };
    card("Mailbox", beside, body)
}

fn message(cx: &Cx, status: &ExecutionStatus) -> Html {
    let id = status.info.execution_id;
    let state = status.info.public_state;
    // The usual names of these states would be misleading for a message.
    let word = match state {
        PublicState::WaitingChildren => "Queued",
        PublicState::Delayed if status.failure_reason.is_some() => "Waiting for a retry",
        PublicState::Delayed => "Waiting in a step",
        _ => look(state).2,
    };
    html! {
        tr id={ "message-" (status.id) } {
            th.clip.two scope="row" {
                (state_mark(state))
                a href=(cx.links.execution(id)) { (status.info.execution_kind) } " " (short_id(id))
                @if let Some(error) = &status.failure_reason { small.cause.late { (readable(error)) } }
            }
            td.extra.soft { (word) }
            td.num.soft { (cx.ago(status.created_at_ms)) }
        }
    }
}

fn reminders(cx: &Cx, mailbox: &MailboxView) -> Html {
    if mailbox.reminders.is_empty() {
        return html! {};
    }
    let rows = html! {
        @for reminder in &mailbox.reminders {
            tr {
                th.clip.two scope="row" { (reminder.name) small { (reminder.kind) } }
                td.extra.soft { (reminder.every_ms.map_or_else(|| "Once".to_owned(), words::every)) }
                td.num.two {
                    @if let Some(at) = reminder.due_at { (cx.ago(at.0)) }
                    @if let Some(id) = reminder.message { small { a.link href=(cx.links.execution(id)) { "Fired" } } }
                }
            }
        }
    };
    card("Reminders", html! {}, table("Reminders", &["Reminder", "~Repeats", ">Due"], rows))
}
