//! Shows, edits and deletes an actor's state. Each form includes the version that it shows, so it cannot overwrite a
//! newer state.

use super::{address, history, line, page, read};
use crate::fields::refused;
use crate::pages::tasks::methods;
use crate::parts::refusal::absent;
use crate::prelude::*;
use leasehold_contract::{ActorSnapshot, DeleteActor, JsonText, MailboxView, PutActor, ReadActor};

async fn stored(cx: &Cx, mailbox: &MailboxView) -> EngineResult<ActorSnapshot> {
    cx.engine.read_actor(ReadActor::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone())).await
}

pub(super) async fn show(cx: &Cx, mailbox: &MailboxView) -> Html {
    if !cx.has(Scope::Payloads) {
        return card("State", html! {}, needs("the state", Scope::Payloads));
    }
    match stored(cx, mailbox).await {
        Ok(ActorSnapshot { state: Some(state), schema, version, .. }) => {
            let link = page(cx, mailbox).at("download");
            let beside = html! {
                small {
                    (size(state.bytes().len()))
                    @if let Some(schema) = schema { " · schema " (schema) }
                    @if let Some(version) = version { " · version " (clipped(&version.to_string())) }
                }
                a.more href=(link) download aria-label="Download the state" { "Download" }
            };
            card("State", beside, json::value(state.bytes(), Some(&link)))
        }
        Ok(_) => card(
            "State",
            html! {},
            empty("No state is stored.", html! { "The next message starts with the default state." }),
        ),
        Err(error) => card("State", html! {}, failed(&error)),
    }
}

pub(super) async fn download(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let state = stored(cx, mailbox).await?.state.ok_or_else(|| absent("state"))?;
    Reply::download(&format!("{}.json", address(mailbox)), state.bytes().clone())
}

/// Returns the schema, the version of the state's structure, that the actor's workers write. It is 1 if they do not
/// say.
async fn declared_schema(cx: &Cx, mailbox: &MailboxView) -> EngineResult<u32> {
    let methods = methods(cx, mailbox).await?;
    Ok(methods.iter().filter_map(|task| Some(task.actor.as_ref()?.schema)).max().unwrap_or(1))
}

/// Renders the schema field. A new state has no default once the workers use a schema above 1, because a wrong guess
/// would run a migration on it.
fn schema_field(stored: Option<u32>, declared: u32) -> Html {
    let value = stored.or((declared <= 1).then_some(1));
    html! {
        label.field {
            span { "Schema" }
            input name="schema" value=[value] autocomplete="off" required[value.is_none()];
            small {
                "The version of the state's structure in your code."
                @if declared > 1 { " The workers write schema " (declared) ", and migrate older states." }
            }
        }
    }
}

pub(super) async fn ask_edit(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let stored = stored(cx, mailbox).await?;
    let declared = declared_schema(cx, mailbox).await?;
    let text = stored.state.as_ref().map_or_else(|| "{}".to_owned(), |state| json::editable(state.bytes()));
    let body = html! {
        p.soft {
            "The actor's code must be able to read the new state. If a message changes the state while you edit, \
             your edit is not saved."
            @if mailbox.is_live { " Saving stops the running instance, which loses what it keeps only in memory." }
        }
        label.field {
            span { "State" }
            textarea.code name="state" rows=(text.lines().count().clamp(6, 16)) spellcheck="false" required { (text) }
            small { "A JSON object." }
        }
        (schema_field(stored.schema, declared))
        @if mailbox.count > 0 { (checkbox("force", "Save even if the first message has started")) }
        input type="hidden" name="version" value=[stored.version];
    };
    Confirm::new(format!("Edit the state of {}", address(mailbox)), "Save", page(cx, mailbox), body)
        .reply(cx, Section::Actors)
}

pub(super) async fn edit(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let text = json::compact(cx.form.raw("state").unwrap_or_default());
    let text = text.map_err(|error| refused("state", &format!("invalid JSON ({error}); correct it and try again")))?;
    let state = JsonText::new(text).ok_or_else(|| refused("state", &"enter a JSON object"))?;
    let mut args = PutActor::new(&mailbox.name, &mailbox.key, state).in_namespace(mailbox.namespace.clone());
    args.schema = cx.form.parse("schema")?;
    args.if_version = cx.form.parse("version")?;
    args.force = cx.form.get("force").is_some();

    // A form without a version creates a new state. Its schema cannot be guessed once the workers are beyond schema 1.
    if args.schema.is_none()
        && args.if_version.is_none()
        && let declared @ 2.. = declared_schema(cx, mailbox).await?
    {
        let remedy =
            format!("enter {declared} if the state matches the current code, or a lower version to migrate from");
        return Err(refused("schema", &remedy));
    }
    cx.engine.put_actor(args).await?;
    Reply::done(page(cx, mailbox), format!("Saved the state of {}.", address(mailbox)))
}

pub(super) async fn ask_delete(cx: &Cx) -> Answer {
    let mailbox = &read(cx).await?;
    let version = stored(cx, mailbox).await?.version;
    let body = html! {
        @if mailbox.count > 0 {
            p {
                "The actor still has " b { (plural(mailbox.count, "message")) }
                ". Pause the actor and cancel its messages first. "
                a.link href=(history(cx, mailbox).with("state", "open")) { "Show them" }
            }
        } @else {
            p {
                "This deletes the actor's state and "
                (plural(mailbox.reminders.len() as u64, "reminder")) " permanently. "
                @if mailbox.is_live { "It also stops the running instance. " }
                span.soft { "A later message starts with the default state." }
            }
            input type="hidden" name="version" value=[version];
        }
    };

    // An actor that still has messages gets no Delete button, and the suggested command cancels them.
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
