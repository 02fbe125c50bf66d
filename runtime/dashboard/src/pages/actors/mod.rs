//! Lists the durable and live actors, and the mailboxes of ordered tasks.

mod actions;
pub(crate) mod live;
mod one;
mod recent;
mod send;
mod state;

pub(super) use actions::keep_steps;

use crate::parts::paging::by_cursor;
use crate::parts::sieve;
use crate::prelude::*;
use leasehold_contract::{DescribeMailbox, ListActors, MailboxAddress, MailboxView};
use leasehold_core::explain::actor_command;
use leasehold_core::mailbox::ADDRESS_TAG;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/actors", |cx| Box::pin(list(cx))),
    Route::get("/actor", |cx| Box::pin(one::show(cx))),
    Route::get("/actor/download", |cx| Box::pin(state::download(cx))),
    Route::action("/actor/edit", Scope::Operate, |cx| Box::pin(state::ask_edit(cx)), |cx| Box::pin(state::edit(cx))),
    Route::action("/actor/send", Scope::Submit, |cx| Box::pin(send::question(cx)), |cx| Box::pin(send::send(cx))),
    Route::action(
        "/actor/delete",
        Scope::Operate,
        |cx| Box::pin(state::ask_delete(cx)),
        |cx| Box::pin(state::delete(cx)),
    ),
    Route::action(
        "/actor/stop",
        Scope::Operate,
        |cx| Box::pin(async { live::ask_stop(cx) }),
        |cx| Box::pin(live::stop(cx)),
    ),
    Route::action(
        "/actor/{action}",
        Scope::Operate,
        |cx| Box::pin(actions::question(cx)),
        |cx| Box::pin(actions::change(cx)),
    ),
];

const ROWS: u32 = 50;

/// Reads the mailbox named in the URL. A mailbox that does not exist is returned as empty.
async fn read(cx: &Cx) -> EngineResult<MailboxView> {
    let namespace = cx.query.parse("in")?.or_else(|| cx.namespace.clone());
    let args = DescribeMailbox::new(cx.query.need_raw("name")?, cx.query.need_raw("key")?);
    cx.engine.describe_mailbox(args.in_namespace(namespace)).await
}

fn address(mailbox: &MailboxView) -> String {
    format!("{}/{}", mailbox.name, mailbox.key)
}

fn page(cx: &Cx, mailbox: &MailboxView) -> Link {
    cx.links.actor(&mailbox.namespace, &mailbox.name, &mailbox.key)
}

/// Returns the `leasehold actor` command with these words, for this mailbox.
fn line(mailbox: &MailboxView, words: &[&str]) -> EngineResult<String> {
    Ok(actor_command(words, &MailboxAddress::new(mailbox.namespace.clone(), &mailbox.name, &mailbox.key)?))
}

/// Returns the icon, the colour and the text that show a mailbox's status.
const fn label(mailbox: &MailboxView) -> (&'static str, Tone, &'static str) {
    match &mailbox.paused {
        _ if mailbox.is_live => ("waiting", Tone::Idle, "Live actor"),
        Some(pause) if pause.poison.is_some() => ("failed", Tone::Bad, "Paused by a failure"),
        Some(_) => ("suspended", Tone::Late, "Paused"),
        None if mailbox.stuck_since.is_some() => ("warning", Tone::Late, "Stuck"),
        None if mailbox.count > 0 => ("active", Tone::Run, "Has messages"),
        None => ("waiting", Tone::Idle, "Idle"),
    }
}

/// Splits a search text into an actor's name and the start of a key. Without a slash, it is a name if there is such an
/// actor, and otherwise a key.
async fn name_and_key<'a>(cx: &Cx, text: &'a str) -> EngineResult<(&'a str, &'a str)> {
    if let Some(parts) = text.split_once('/') {
        return Ok(parts);
    }

    let mut args = ListActors::default();
    args.namespace = cx.namespace.clone();
    args.name = Some(text.to_owned());
    args.limit = Some(1);
    let stored = cx.cached(&format!("{args:?}"), SHARED_MS, async { cx.engine.list_actors(args).await }).await?;
    let is_name = !stored.items.is_empty()
        || stored.next.is_some()
        || live::kinds(cx).await?.items.iter().any(|kind| kind.name == text);
    Ok(if is_name { (text, "") } else { ("", text) })
}

async fn list(cx: &Cx) -> Answer {
    let typed = cx.query.get("q");
    let cursor = cx.query.raw("cursor");
    let (name, prefix) = match typed {
        Some(text) => name_and_key(cx, text).await?,
        None => ("", ""),
    };
    let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let is_stuck = cx.query.parse("stuck")?.unwrap_or(false);

    let mut args = ListActors::default();
    args.namespace = cx.namespace.clone();
    args.name = given(name);
    args.prefix = given(prefix);
    args.stuck = is_stuck;
    args.details = true;
    args.cursor = cursor.map(str::to_owned);
    args.limit = Some(ROWS);
    let listed = cx.cached(&format!("{args:?}"), SHARED_MS, async { cx.engine.list_actors(args).await }).await;

    // Live actors have their own card, which appears only on the first page of the tab "All".
    let live = if is_stuck || cursor.is_some() {
        html! {}
    } else {
        live::list(cx, name, prefix).await
    };

    // Build the tabs, and the table or the text that says why it is empty.
    let to = |is_stuck: bool| cx.links.actors().maybe("stuck", is_stuck.then_some(true));
    let choices = [("All", false), ("Stuck", true)].map(|(text, it)| (text, to(it).maybe("q", typed), it == is_stuck));
    let content = listed.as_ref().map_or_else(failed, |listed| {
        let has_pages = cursor.is_some() || listed.next.is_some();
        let headings = ["Actor", "~Mailbox", "~Namespace", "~Last change", "~Next reminder", ">Messages"];
        html! {
            @if !listed.items.is_empty() {
                header {
                    h2 { @if is_stuck { "Paused or blocked" } @else { "Actors and ordered keys" } }
                    small { @if has_pages { "sorted within this page" } @else { "by name and key" } }
                }
                (table("Actors", &headings, html! { @for mailbox in &listed.items { (row(cx, mailbox)) } }))
            } @else if !is_blank(&live) && !has_pages {
                (empty("No stored states or mailboxes.", html! {}))
            } @else if typed.is_some() {
                (sieve::nothing(&to(is_stuck), has_pages))
            } @else if has_pages {
                (empty("No actors on this page.", html! {}))
            } @else if is_stuck {
                (empty("No mailbox is stuck.", html! {}))
            } @else {
                (empty("No actors yet.", html! { "An actor is created when you send it its first message." }))
            }
            (by_cursor(cx, "cursor", listed.next.as_ref()))
        }
    });

    let body = html! {
        (title("Actors", html! {}, html! {
            "Each actor has a state and handles its messages one at a time, in order."
        }))
        div.sieve {
            (tabs("Mailboxes", &choices))
            (sieve::field(cx, &to(is_stuck), "name or start of the key, such as cart, ann or cart/ann"))
        }
        (live)
        section.card { (content) }
    };
    Page::new(Section::Actors, "Actors", body).every(5000).reply()
}

fn row(cx: &Cx, mailbox: &MailboxView) -> Html {
    let (symbol, tone, word) = label(mailbox);
    let next = mailbox.reminders.iter().filter_map(|reminder| Some((reminder.due_at?.0, &reminder.name))).min();

    html! {
        tr id={ "actor-" (mailbox.namespace) "/" (address(mailbox)) } {
            th.clip.two.part scope="row" {
                (mark(symbol, tone, word)) a href=(page(cx, mailbox)) { (address(mailbox)) }
                small.narrow { (word) }
            }
            td.extra {
                @match mailbox.paused.as_ref().map(|pause| pause.since).or(mailbox.stuck_since) {
                    Some(at) => { span.toned.(tone) { (word) } span.faint { " · for " (rough(cx.now.since(at.0))) } },
                    None => span.soft { (word) },
                }
            }
            td.extra.soft { span.name { (mailbox.namespace) } }
            td.extra.soft {
                @match mailbox.changed_at {
                    Some(at) => (cx.ago(at.0)),
                    None => span.faint { @if mailbox.has_state { "Unknown" } @else { "No state" } },
                }
            }
            td.extra {
                @match next {
                    Some((at, name)) => { span.name { (name) } " " span.faint { (cx.ago(at)) } },
                    None => (dash()),
                }
            }
            td.num { (count(mailbox.count)) }
        }
    }
}

/// Returns the list of all messages of a mailbox.
fn history(cx: &Cx, mailbox: &MailboxView) -> Link {
    cx.links.executions().with("tag", format!("{ADDRESS_TAG}={}", address(mailbox))).with("in", &mailbox.namespace)
}
