//! Lists the budgets and the quota policies with their load.

mod budget;
mod load;
mod quota;
mod quota_forms;

use crate::fields::refused;
use crate::parts::paging::by_cursor;
use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{ListBudgets, ListQuotaPolicies};
use load::Load;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/limits", |cx| Box::pin(list(cx))),
    Route::get("/budgets/{id}", |cx| Box::pin(budget::show(cx))),
    Route::action(
        "/budgets/{id}/{action}",
        Scope::Operate,
        |cx| Box::pin(budget::question(cx)),
        |cx| Box::pin(budget::change(cx)),
    ),
    Route::get("/quotas/{id}", |cx| Box::pin(quota::show(cx))),
    Route::action(
        "/quotas/{id}/{action}",
        Scope::Operate,
        |cx| Box::pin(quota_forms::question(cx)),
        |cx| Box::pin(quota_forms::change(cx)),
    ),
];

const ROWS: u32 = 50;

/// Returns true if the caller may change limits. Limits belong to no namespace, so a caller who is confined to one
/// namespace may not.
fn may_change(cx: &Cx) -> bool {
    cx.may(Scope::Operate) && !cx.is_confined()
}

/// Returns the action in the path, if it is a known one and the caller may change limits.
fn action<'a>(cx: &'a Cx, known: &[&str]) -> EngineResult<&'a str> {
    if cx.is_confined() {
        return Err(Denial::NamespaceRefused.error("changing a limit requires access to all namespaces"));
    }
    cx.path.one_of("action", known)
}

/// Renders an amount and its limit, with a warning colour from 90 %. `is_bad` forces the colour for errors.
fn share(used: u64, limit: Option<u64>, is_bad: bool) -> Html {
    let Some(limit) = limit else { return html! { (count(used)) span.faint { " · no limit" } } };
    let tone = match u128::from(used) * 10 {
        _ if is_bad => Tone::Bad,
        tenths if tenths >= u128::from(limit) * 9 => Tone::Late,
        _ => Tone::Run,
    };
    html! { (gauge(used, limit, tone)) (grouped(used)) span.faint { " of " (grouped(limit)) } }
}

/// Converts a limit of a quota, where the API writes "no limit" as 0.
fn limited(limit: u64) -> Option<u64> {
    Some(limit).filter(|limit| *limit > 0)
}

/// Parses a number from the form, allowing thousands separators. Returns `None` for an empty field.
fn number(cx: &Cx, name: &str) -> EngineResult<Option<u64>> {
    const SEPARATORS: [char; 5] = [',', '_', ' ', '\u{a0}', '\u{202f}'];
    let read = |text: &str| {
        let is_grouped = text.split(SEPARATORS).skip(1).all(|group| group.len() == 3);
        let number = text.replace(SEPARATORS, "").parse().ok().filter(|_| is_grouped);
        number.ok_or_else(|| refused(&label(name), &"enter a whole number such as 50000"))
    };
    cx.form.get(name).map(read).transpose()
}

/// Returns the words for a field in an error. A budget's fields are named `hard DIMENSION` and `soft DIMENSION`.
fn label(name: &str) -> String {
    match name.split_once(' ') {
        Some(("hard", dimension)) => format!("limit of {dimension}"),
        Some(("soft", dimension)) => format!("warning for {dimension}"),
        _ => name.to_owned(),
    }
}

/// Returns true if the viewer changed a number, by comparing it with the hidden field `was NAME` of [`amount`].
///
/// Only changed numbers are saved, so that an outdated form does not undo someone else's change to another number.
fn is_changed(cx: &Cx, name: &str) -> EngineResult<bool> {
    Ok(number(cx, name)? != number(cx, &format!("was {name}"))?)
}

/// Renders the field that [`number`] and [`is_changed`] read.
fn amount(label: &str, name: &str, value: Option<u64>, hint: &str) -> Html {
    html! {
        label.field {
            span { (label) }
            input name=(name) value=[value] inputmode="numeric" autocomplete="off";
            @if !hint.is_empty() { small { (hint) } }
        }
        input type="hidden" name={ "was " (name) } value=[value];
    }
}

/// Asks before a budget or a quota policy is stopped or resumed.
fn ask_switch(name: &str, action: &str, waiting: u64, back: Link) -> Confirm {
    if action == "stop" {
        let body = html! {
            p {
                "Executions that use this limit will not start until you resume it. "
                span.soft { (grouped(waiting)) " already waiting." }
            }
        };
        Confirm::new(format!("Stop {name}?"), "Stop", back, body).destroys()
    } else {
        let body =
            html! { p { "Within its limits, " b { (plural(waiting, "waiting execution")) } " may then start." } };
        Confirm::new(format!("Resume {name}?"), "Resume", back, body)
    }
}

async fn list(cx: &Cx) -> Answer {
    let budgets = ListBudgets { cursor: cx.query.parse("budgets")?, limit: Some(ROWS) };
    let quotas = ListQuotaPolicies { cursor: cx.query.parse("quotas")?, limit: Some(ROWS) };
    // Each page of a list is cached under its cursor.
    let of_budgets = format!("{:?}", budgets.cursor);
    let of_quotas = format!("{:?}", quotas.cursor);
    let (budgets, quotas) = futures::join!(
        Box::pin(cx.cached(&of_budgets, SHARED_MS, async { cx.engine.list_budgets(budgets).await })),
        Box::pin(cx.cached(&of_quotas, SHARED_MS, async { cx.engine.list_quota_policies(quotas).await })),
    );

    // Renders an empty list. `word` is the query parameter of its cursor, and `what` explains this kind of limit.
    let none = |thing: &str, word: &str, has_next: bool, what: &str| {
        if has_next || cx.query.get(word).is_some() {
            empty(&format!("No {thing}s on this page."), html! {})
        } else if cx.is_confined() {
            empty(&format!("No {thing} is attached to your API key."), html! {})
        } else {
            empty(
                &format!("No {thing}s yet."),
                html! { code { "leasehold " (word.trim_end_matches('s')) " create" } " creates one. " (what) },
            )
        }
    };

    let budgets = match &budgets {
        Err(error) => failed(error),
        Ok(page) => html! {
            @if page.items.is_empty() {
                (none("budget", "budgets", page.next.is_some(), "It caps tokens, cents or any other amount."))
            }
            @else { (budget::rows(cx, &page.items)) }
            (by_cursor(cx, "budgets", page.next.as_ref()))
        },
    };

    let policies = quotas.as_ref().map_or(&[][..], |page| &page.items[..]).iter();
    let loads = join_all(policies.map(|quota| Box::pin(Load::read(cx, quota))).collect::<Vec<_>>()).await;
    let quotas = match &quotas {
        Err(error) => failed(error),
        Ok(page) => html! {
            @if page.items.is_empty() {
                (none("quota", "quotas", page.next.is_some(), "It caps how much runs at once, or how often."))
            }
            @else { (quota::rows(cx, &page.items, &loads)) }
            (by_cursor(cx, "quotas", page.next.as_ref()))
        },
    };

    let lead = html! {
        "Work that reaches a limit waits until there is capacity. "
        @if cx.namespace.is_some() && !cx.is_confined() { "Limits are shared across namespaces, so all are listed." }
    };
    let body = html! {
        (title("Limits", html! {}, lead))
        (card("Budgets", html! { small { "how much work may spend" } }, budgets))
        (card("Quotas", html! { small { "concurrency and rate limits, counted per quota key" } }, quotas))
    };
    Page::new(Section::Limits, "Limits", body).every(5000).reply()
}
