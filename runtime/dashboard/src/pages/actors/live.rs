//! Shows the live actors of each node and the instance of one key, and stops an instance.

use super::{read, state};
use crate::parts::figures::figures;
use crate::prelude::*;
use leasehold_contract::{
    DescribeLiveActor, ListLiveActors, LiveActorCount, LiveActorPage, LiveActorStopped, LiveActorView, StopLiveActor,
};
use leasehold_core::ids::Namespace;
use std::sync::Arc;

/// The namespace in which live actors store their states.
const NAMESPACE: &str = "default";

/// The text shown in place of a node's label if the node is not in a cluster.
const ONLY_NODE: &str = "The only node";

/// Returns the number of instances of each kind of live actor on each node, as of the last two seconds. A viewer who is
/// confined to a namespace, or has selected another than `NAMESPACE`, sees none.
pub(crate) async fn kinds(cx: &Cx) -> EngineResult<Arc<LiveActorPage>> {
    if cx.is_confined() || cx.namespace.as_ref().is_some_and(|namespace| namespace.as_str() != NAMESPACE) {
        return Ok(Arc::default());
    }
    cx.cached("", 2000, async { cx.engine.list_live_actors(ListLiveActors::default()).await }).await
}

fn page(cx: &Cx, name: &str, key: &str) -> Link {
    cx.links.actor(&Namespace::new(NAMESPACE), name, key).with("live", true)
}

/// Returns the `leasehold actor` command with these words, for one key.
fn line(words: &[&str], name: &str, key: &str) -> String {
    let address = format!("{name}/{key}");
    // Without `--`, the CLI would read an address with a leading dash as a flag.
    let separator = address.starts_with('-').then_some("--");
    command(&[&["actor"], words, separator.as_slice(), &[&address]].concat())
}

/// Renders the card of the kinds that match a search, or nothing. With a `key`, each kind links to that key's page.
pub(super) async fn list(cx: &Cx, name: &str, key: &str) -> Html {
    let listed = match kinds(cx).await {
        Ok(listed) => listed,
        Err(error) => return card("Live actors", html! {}, failed(&error)),
    };
    let all = listed.items.chunk_by(|one, next| one.name == next.name);
    let shown: Vec<_> = all.filter(|nodes| name.is_empty() || nodes[0].name == name).collect();
    if shown.is_empty() {
        return html! {};
    }

    let rows = html! { @for nodes in shown { (row(cx, nodes, key)) } };
    let body = html! {
        (table("Live actors", &["Actor", "Nodes", ">Instances"], rows))
        @if !listed.missing_nodes.is_empty() {
            (notice(Tone::Late, html! { "These nodes did not respond: " (listed.missing_nodes.join(", ")) "." }))
        }
    };
    card("Live actors", html! { small { "To open one, search for its name and its whole key." } }, body)
}

/// Renders one kind of actor. `nodes` has its count on each node, and is not empty.
fn row(cx: &Cx, nodes: &[LiveActorCount], key: &str) -> Html {
    let name = &nodes[0].name;
    html! {
        tr id={ "live-" (name) } {
            th.clip scope="row" {
                @if key.is_empty() { a href=(cx.links.actors().with("q", format!("{name}/"))) { (name) } }
                @else { a href=(page(cx, name, key)) { (name) "/" (key) } }
            }
            td.soft {
                @if !key.is_empty() { "All keys of " (name) " · " }
                @for (place, one) in nodes.iter().enumerate() {
                    @if place > 0 { " · " }
                    span.name { (one.node.as_deref().unwrap_or(ONLY_NODE)) } ": " (grouped(one.instances))
                }
            }
            td.num { @if key.is_empty() { (count(nodes.iter().map(|one| one.instances).sum())) } }
        }
    }
}

fn address(cx: &Cx) -> EngineResult<(&str, &str)> {
    Ok((cx.query.need_raw("name")?, cx.query.need_raw("key")?))
}

/// Returns the icon, the colour and the text that show whether the key has a running instance.
const fn label(view: &LiveActorView) -> (&'static str, Tone, &'static str) {
    match &view.instance {
        _ if view.start_error.is_some() => ("warning", Tone::Late, "Cannot start"),
        Some(_) => ("active", Tone::Run, "Running"),
        None if view.is_registered => ("waiting", Tone::Idle, "Not running"),
        None => ("warning", Tone::Late, "Cannot start"),
    }
}

pub(super) async fn show(cx: &Cx) -> Answer {
    let (name, key) = address(cx)?;
    let view = cx.engine.describe_live_actor(DescribeLiveActor::new(name, key)).await?;
    let mailbox = read(cx).await;
    // A live actor's state is stored with a mailbox record. Ignore one that belongs to a durable actor of that name.
    let stored = mailbox.as_ref().ok().filter(|mailbox| mailbox.is_live && mailbox.has_state);
    let state = match (&mailbox, stored) {
        (_, Some(mailbox)) => state::show(cx, mailbox).await,
        (Err(error), _) => card("State", html! {}, failed(error)),
        _ => card("State", html! {}, empty("No state is stored.", html! {})),
    };

    let instance = view.instance.as_ref();
    let node = html! { a.link href=(cx.links.system()) { (view.node.as_deref().unwrap_or(ONLY_NODE)) } };
    let cells = [
        ("Node", node, html! { "owns the key" }),
        ("Age", or_dash(instance.map(|it| duration(it.age_ms))), html! { "since the instance started" }),
        ("Running method", or_dash(instance.and_then(|it| it.running.as_ref())), html! {}),
        ("Queued", or_dash(instance.map(|it| grouped(it.queued))), html! { "messages in the mailbox" }),
    ];

    let here = || page(cx, name, key);
    let body = html! {
        div.title {
            h1.wrap { (name) "/" (key) }
            (marked_pill(label(&view)))
            @if cx.may(Scope::Operate) {
                div.row.end {
                    @if instance.is_some() { (ask("Stop", &here().at("stop"))) }
                    @if stored.is_some() && cx.has(Scope::Payloads) {
                        (ask("Edit the state", &here().at("edit")))
                        (ask("Delete", &here().at("delete")))
                    }
                }
            }
            p {
                "A live actor. "
                @if !view.is_registered { "The node that owns its key has not registered it." }
                @else if instance.is_none() { "The next message starts an instance." }
            }
        }
        @if let Some(error) = &view.start_error { (notice(Tone::Late, html! { "Its start hook fails: " (error) })) }
        (figures(&cells))
        (state)
        section.card { (shell(&line(&["show", "--live"], name, key))) }
    };
    Page::new(Section::Actors, format!("{name}/{key}"), body).live().reply()
}

pub(super) fn ask_stop(cx: &Cx) -> Answer {
    let (name, key) = address(cx)?;
    let body = html! {
        p {
            "The instance runs its stop hook, and loses what it keeps only in memory, including its timers. "
            span.soft { "Its stored state stays. A queued or later message starts a new instance." }
        }
    };
    let question = Confirm::new(format!("Stop {name}/{key}?"), "Stop", page(cx, name, key), body);
    question.destroys().command(line(&["stop"], name, key)).reply(cx, Section::Actors)
}

pub(super) async fn stop(cx: &Cx) -> Answer {
    let (name, key) = address(cx)?;
    let message = match cx.engine.stop_live_actor(StopLiveActor::new(name, key)).await? {
        LiveActorStopped::Stopped => format!("Stopped {name}/{key}."),
        _ => format!("{name}/{key} was not running."),
    };
    Reply::done(page(cx, name, key), message)
}
