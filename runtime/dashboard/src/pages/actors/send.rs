//! Sends an actor a message from a form, with the options that its workers declare.
//!
//! The message is sent as an `ask`. Unlike a failed `tell`, a failed `ask` does not pause the mailbox, so a wrong
//! argument fails only that message.

use super::{address, line, page, read};
use crate::fields::refused;
use crate::pages::tasks::methods;
use crate::prelude::*;
use leasehold_contract::{ActorMessage, JsonText, SendToActor, TaskEntry};
use leasehold_core::ids::FlowId;

/// Returns a method's name: its task's kind without the actor's name and the separator after it.
fn name_of<'a>(task: &'a TaskEntry, actor: &str) -> &'a str {
    task.execution_kind.get(actor.len() + 1..).unwrap_or_default()
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let methods = methods(cx, mailbox).await?;
    let options = html! {
        @for task in &methods {
            @let name = name_of(task, &mailbox.name);
            option value=(name) { (name) @if task.workers == 0 { " (no worker)" } }
        }
    };

    let body = html! {
        p.soft {
            @if mailbox.count > 0 { "Your message will wait behind " (plural(mailbox.count, "message")) ". " }
            "The result appears on the message's page. A failure does not pause the mailbox."
        }

        @if methods.is_empty() {
            (notice(Tone::Late, html! {
                "No worker is known to declare this actor. A message that no worker handles blocks all later ones."
            }))
            (field("Method", "method", "", ""))
            (field("Lane", "lane", "", "Optional. Defaults to the lane that all actors share."))
        } @else {
            (select("Method", "method", options, ""))
        }
        label.field {
            span { "Argument" }
            textarea.code name="argument" rows="4" spellcheck="false" {}
            small { "Optional JSON." }
        }
        // This idempotency key ensures that posting the form twice sends one message.
        input type="hidden" name="once" value=(FlowId::new());
    };

    Confirm::new(format!("Send a message to {}", address(mailbox)), "Send", page(cx, mailbox), body)
        .command(line(mailbox, &["ask"])? + " METHOD ARGUMENT")
        .reply(cx, Section::Actors)
}

fn argument(cx: &Cx) -> EngineResult<Option<JsonText>> {
    let Some(text) = cx.form.lines("argument") else { return Ok(None) };
    let text = json::compact(text)
        .map_err(|error| refused("argument", &format!("invalid JSON ({error}); correct it and try again")))?;
    JsonText::new(text).map(Some).ok_or_else(|| refused("argument", &"enter valid JSON"))
}

pub(super) async fn send(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let methods = methods(cx, mailbox).await?;

    let mut message = ActorMessage::new(cx.form.need::<String>("method")?);
    message.ask = true;
    message.payload = argument(cx)?;
    message.idempotency_key = Some(cx.form.need("once")?);

    // Use the options that the method's workers declare. The form has a field `lane` only if no method was known.
    match methods.into_iter().find(|task| name_of(task, &mailbox.name) == message.method) {
        Some(task) => {
            message.lane_id = Some(task.lane_id);
            message.priority = task.priority;
            message.policy = task.policy;
        }
        None if cx.form.raw("lane").is_some() => message.lane_id = cx.form.parse("lane")?,
        None => return Err(refused("method", &"no worker declares this method; reload the page")),
    }

    let mut args = SendToActor::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone());
    args.items.push(message);
    let sent = cx.engine.send_to_actor(args).await?.items.pop();
    let sent = sent.ok_or(EngineError::OutcomeUnknown { op: "send_to_actor" })??;

    let done = if sent.duplicate {
        "This form was already submitted, and sent this message to"
    } else {
        "Sent the message to"
    };
    Reply::done(cx.links.execution(sent.execution_id), format!("{done} {}.", address(mailbox)))
}
