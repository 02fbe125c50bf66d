//! Shows, edits and deletes the state of an actor. Each form names the version that it was drawn for.

use super::{address, history, line, page, read};
use crate::fields::refused;
use crate::parts::number::short;
use crate::parts::refusal::absent;
use crate::prelude::*;
use leasehold_contract::{ActorSnapshot, DeleteActor, JsonText, MailboxView, PutActor, ReadActor};

async fn stored(cx: &Cx, mailbox: &MailboxView) -> EngineResult<ActorSnapshot> {
    cx.engine.read_actor(ReadActor::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone())).await
}

pub(super) async fn show(cx: &Cx, mailbox: &MailboxView) -> Markup {
    if !cx.has(Scope::Payloads) {
        return card("State", html! {}, needs("States", Scope::Payloads));
    }
    match stored(cx, mailbox).await {
        Ok(ActorSnapshot { state: Some(state), schema, version, .. }) => {
            let link = page(cx, mailbox).at("download");
            let beside = html! {
                small {
                    (size(state.bytes().len()))
                    @if let Some(schema) = schema { " · schema " (schema) }
                    @if let Some(version) = version { " · version " span title=(version) { (short(&version)) } }
                }
                a.more href=(link) download aria-label="Download the state" { "Download" }
            };
            card("State", beside, json::value(state.bytes(), Some(&link)))
        }
        Ok(_) => card("State", html! {}, empty("No state is stored.", html! { "A method begins with the default." })),
        Err(error) => card("State", html! {}, failed(&error)),
    }
}

pub(super) async fn download(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let state = stored(cx, mailbox).await?.state.ok_or_else(|| absent("state"))?;
    Reply::download(&format!("{}.json", address(mailbox)), state.bytes().clone())
}

pub(super) async fn ask_edit(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let stored = stored(cx, mailbox).await?;
    let text = stored.state.as_ref().map_or_else(|| "{}".to_owned(), |state| json::editable(state.bytes()));
    let body = html! {
        p.soft { "Its code must be able to read the new state. Nothing is saved if a message changes it meanwhile." }
        label.field {
            span { "State" }
            textarea.code name="state" rows=(text.lines().count().clamp(6, 16)) spellcheck="false" required { (text) }
            small { "A JSON object." }
        }
        (field("Schema", "schema", &stored.schema.unwrap_or(1).to_string(), "The number of its layout in the code."))
        @if mailbox.count > 0 {
            label.check { input type="checkbox" name="force"; "Save even if the first message has begun" }
        }
        input type="hidden" name="version" value=[stored.version];
    };
    Confirm::new(format!("Edit the state of {}", address(mailbox)), "Save", page(cx, mailbox), body)
        .reply(cx, Section::Actors)
}

pub(super) async fn edit(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let text = json::compact(cx.form.raw("state").unwrap_or_default());
    let text = text.map_err(|error| refused("state", &format!("that is not JSON ({error}); mend it")))?;
    let state = JsonText::new(text).ok_or_else(|| refused("state", &"give a JSON object"))?;
    let mut args = PutActor::new(&mailbox.name, &mailbox.key, state).in_namespace(mailbox.namespace.clone());
    (args.schema, args.if_version) = (cx.form.parse("schema")?, cx.form.parse("version")?);
    args.force = cx.form.get("force").is_some();
    cx.engine.put_actor(args).await?;
    Reply::done(page(cx, mailbox), format!("Saved the state of {}.", address(mailbox)))
}

pub(super) async fn ask_delete(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let version = stored(cx, mailbox).await?.version;
    let body = html! {
        @if mailbox.count > 0 {
            p {
                "It still has " b { (plural(mailbox.count, "message")) } ". Pause it and cancel them first. "
                a.link href=(history(cx, mailbox).with("state", "open")) { "Show them" }
            }
        } @else {
            p {
                "This removes its state and " (plural(mailbox.reminders.len() as u64, "reminder")) " for good. "
                span.soft { "A later message begins with the default state." }
            }
            input type="hidden" name="version" value=[version];
        }
    };
    let version = version.map_or_else(|| "none".to_owned(), |version| version.to_string());
    let mut words = vec!["delete", "--if-version", &version];
    words.extend((mailbox.count > 0).then_some("--cancel"));
    let mut question = Confirm::new(format!("Delete {}?", address(mailbox)), "Delete", page(cx, mailbox), body);
    question.button.take_if(|_| mailbox.count > 0);
    question.destroys().command(line(mailbox, &words)?).reply(cx, Section::Actors)
}

pub(super) async fn delete(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let mut args = DeleteActor::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone());
    args.if_version = cx.form.parse("version")?;
    cx.engine.delete_actor(args).await?;
    Reply::done(cx.links.actors(), format!("Deleted {}.", address(mailbox)))
}
