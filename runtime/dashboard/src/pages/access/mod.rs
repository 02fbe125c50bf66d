//! Lists the API keys, and the audit log of who has changed what. `keys.rs` has the forms that change a key.

mod keys;

use crate::parts::figures::tags;
use crate::parts::paging::by_cursor;
use crate::prelude::*;
use leasehold_access::CallerKind;
use leasehold_contract::{ApiKeyView, AuditView, ListApiKeys, ListAudit, Role};
use leasehold_core::ids::{ExecutionId, Namespace};
use std::future::ready;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/access", |cx| Box::pin(list(cx))),
    Route::get("/access/audit", |cx| Box::pin(audit(cx))),
    Route::action(
        "/access/create",
        Scope::Admin,
        |cx| Box::pin(ready(keys::ask_create(cx))),
        |cx| Box::pin(keys::create(cx)),
    ),
    Route::action(
        "/access/{key}/update",
        Scope::Admin,
        |cx| Box::pin(keys::ask_update(cx)),
        |cx| Box::pin(keys::update(cx)),
    ),
    Route::action(
        "/access/{key}/rotate",
        Scope::Admin,
        |cx| Box::pin(keys::ask_rotate(cx)),
        |cx| Box::pin(keys::rotate(cx)),
    ),
    Route::action(
        "/access/{key}/revoke",
        Scope::Admin,
        |cx| Box::pin(keys::ask_revoke(cx)),
        |cx| Box::pin(keys::revoke(cx)),
    ),
];

const ROWS: u32 = 50;

/// A key that expires within this time is highlighted.
const SOON_MS: u64 = 7 * 86_400_000;

/// Renders the Keys or Audit tab. A permission error fails the whole page, and any other error is shown in the card.
fn framed(cx: &Cx, is_audit: bool, content: EngineResult<Html>) -> Answer {
    let content = match content {
        Err(error) if Denial::of(&error).is_some() => return Err(error),
        Err(error) => html! { section.card { (failed(&error)) } },
        Ok(content) => content,
    };

    let buttons = html! {
        (tabs("Access", &[("Keys", cx.links.access(), !is_audit), ("Audit", cx.links.access().at("audit"), is_audit)]))
        @if cx.may(Scope::Admin) { (ask_main("Create an API key", &cx.links.access().at("create"))) }
    };
    let lead = if is_audit {
        "A log of logins, cancellations, votes, and changes to schedules or by operators and admins. Entries never \
         contain payloads."
    } else {
        "An API key gives a program or a person access. Each key has a role, and can be restricted to one namespace."
    };

    let body = html! {
        (title("Access", buttons, html! { (lead) }))
        @if cx.caller.kind() == CallerKind::Anybody {
            (notice(Tone::Late, html! {
                b { "This server does not require authentication." }
                " Anyone who can reach it has full access. API keys are enforced once " code { "http.token" } " is set."
            }))
        }
        (content)
    };
    Page::new(Section::Access, if is_audit { "Audit" } else { "Access" }, body).reply()
}

async fn list(cx: &Cx) -> Answer {
    let mut args = ListApiKeys::default();
    args.namespace = cx.namespace.clone();
    args.cursor = cx.query.parse("cursor")?;
    args.limit = Some(ROWS);
    let content = cx.engine.list_api_keys(args).await.map(|page| {
        let rows = html! { @for key in &page.items { (key_row(cx, key)) } };
        html! {
            section.card {
                @if !page.items.is_empty() {
                    header { h2 { "Keys" } small { "by name" } }
                    (table("Keys", &["Key", "~Role", "~Access to", "~Last used", "~Expires", "_Actions"], rows))
                } @else if page.next.is_some() || cx.query.get("cursor").is_some() {
                    (empty("No API keys on this page.", html! {}))
                } @else {
                    (empty("No API keys yet.", html! {
                        "Give each program its own key, and keep the root token for yourself."
                    }))
                    (shell("leasehold api-key create checkout --role producer --expires 90d"))
                }
                (by_cursor(cx, "cursor", page.next.as_ref()))
            }
        }
    });
    framed(cx, false, content)
}

fn role(key: &ApiKeyView) -> &'static str {
    key.role.map_or("custom scopes", Role::name)
}

fn last_use(cx: &Cx, key: &ApiKeyView) -> Html {
    html! {
        @match key.last_used_at {
            Some(at) if cx.now.since(at.0) < 3_600_000 => "this hour",
            Some(at) => (cx.ago(at.0)),
            None => span.faint { "never" },
        }
    }
}

/// Renders a key's namespace, and its lanes, limits and approver groups.
fn reach(cx: &Cx, key: &ApiKeyView) -> Html {
    let lanes: Vec<_> = key.lanes.iter().map(ToString::to_string).collect();
    html! {
        @match &key.namespace { Some(name) => (name), None => span.soft { "All namespaces" }, }
        @if !lanes.is_empty() { span.faint { " and lanes " } (tags(&lanes, 3)) }
        @for id in key.budget_ids.iter().take(3) { " " a.link href=(cx.links.budget(id)) { "budget" } }
        @if let Some(id) = key.quota_policy_id { " " a.link href=(cx.links.quota(id)) { "quota" } }
        @if let Some(most) = key.max_priority { span.faint { " · priority up to " (most) } }
        @if let Some(most) = key.max_retention_ms { span.faint { " · retention up to " (keys::exact(most)) } }
        @if !key.groups.is_empty() { span.faint { " · votes for " } (tags(&key.groups, 3)) }
    }
}

fn key_row(cx: &Cx, key: &ApiKeyView) -> Html {
    let to = |action| cx.links.access().at(key.key_id).at(action).back_to(&cx.here);

    html! {
        tr id={ "key-" (key.key_id) } {
            th.two scope="row" {
                a.name href=(cx.links.access().at("audit").with("caller", &key.name))
                title="Show this key's audit log" { (key.name) }
                @if key.is_expired { " " (pill(Tone::Bad, "Expired")) }
                @if key.personal { " " (pill(Tone::Idle, "Personal")) }
                @if keys::is_own(cx, key) { " " (pill(Tone::Idle, "Yours")) }
                small.extra { code { "lh_" (key.key_id) "_…" } }
                small.narrow {
                    (role(key)) " · " (key.namespace.as_ref().map_or("all namespaces", Namespace::as_str))
                }
                @if let Some(at) = key.old_secret_expires_at {
                    small.wrap { "The old secret works until " (cx.minute(at.0)) }
                }
            }

            td.two.extra.wrap { (role(key)) small { (key.scopes) } }
            td.extra.wrap { (reach(cx, key)) }
            td.extra { (last_use(cx, key)) }
            td.extra {
                @match key.expires_at {
                    Some(at) => span.late.toned[at.0.since(cx.now) < SOON_MS] { (cx.ago(at.0)) },
                    None => span.faint { "never" },
                }
            }

            td.num {
                @if cx.may(Scope::Admin) {
                    div.buttons {
                        (ask("Change", &to("update"))) (ask("Rotate", &to("rotate"))) (ask("Revoke", &to("revoke")))
                    }
                }
            }
        }
    }
}

async fn audit(cx: &Cx) -> Answer {
    // The label and the URL parameter of each filter.
    const TERMS: [(&str, &str); 3] = [("Caller", "caller"), ("Operation", "operation"), ("Target", "target")];
    let mut args = ListAudit::default();
    [args.caller, args.operation, args.target] = TERMS.map(|(_, name)| cx.query.get(name).map(str::to_owned));
    args.cursor = cx.query.parse("cursor")?;
    args.limit = Some(ROWS);

    let all = cx.links.access().at("audit");
    let is_narrowed = TERMS.iter().any(|(_, name)| cx.query.get(name).is_some());

    let content = cx.engine.list_audit(args).await.map(|page| {
        let rows = html! { @for entry in &page.items { (audit_row(cx, &all, entry)) } };
        html! {
            section.card {
                form.inline.pad action=(all.path()) role="search" aria-label="Audit" {
                    (hidden(&all))
                    @for (label, name) in TERMS { (field(label, name, cx.query.get(name).unwrap_or_default(), "")) }
                    button.button { "Filter" }
                    @if is_narrowed { (button("Clear", &all)) }
                }
                @if !page.items.is_empty() {
                    (table("Audit", &["Operation", "Caller", "~Target", "~Address", "~Outcome", "~>Time"], rows))
                } @else if page.next.is_some() {
                    (empty("Nothing matches among these 10,000 entries.", html! {
                        "Go to the next page to search older ones."
                    }))
                } @else if is_narrowed {
                    (empty("Nothing matches.", html! { "Filters must match the whole name or id." }))
                } @else {
                    (empty("The audit log is empty.", html! {}))
                }
                (by_cursor(cx, "cursor", page.next.as_ref()))
            }
        }
    });

    framed(cx, true, content)
}

/// Renders an entry. Its operation and caller link to `all`, the unfiltered audit log, with that filter added.
fn audit_row(cx: &Cx, all: &Link, entry: &AuditView) -> Html {
    let call = &entry.call;
    let (name, tone, word) = match entry.outcome.as_deref() {
        Some("ok") => ("completed", Tone::Good, "done"),
        Some(code) => ("failed", Tone::Bad, code),
        None => ("warning", Tone::Late, "unknown"),
    };

    html! {
        tr {
            th.two scope="row" {
                (mark(name, tone, word))
                a href=(all.clone().with("operation", &call.operation)) { (call.operation) }
                @if let Some(detail) = &entry.detail { small.wrap { (detail) } }
                small.narrow.name {
                    (cx.exact(entry.began_at.0)) @if let Some(target) = &call.target { " · " (target) }
                }
            }
            td { a.name href=(all.clone().with("caller", &call.caller)) { (call.caller) } }

            td.extra.clip.part {
                @match &call.target {
                    // Link an execution to its page, and any other target to its entries in the audit log.
                    Some(target) => {
                        @let is_execution = ["execution", "approval"].iter().any(|word| call.operation.contains(word));
                        @let to = target.parse::<ExecutionId>().ok().filter(|_| is_execution);
                        // An API key's name comes first, and its id follows only in some entries.
                        @let name = target.split(' ').next().filter(|_| call.operation.ends_with("api_key"));
                        a href=(to.map_or_else(|| all.clone().with("target", name.unwrap_or(target)), |id| cx.links.execution(id)))
                        title=(target) { code { (target) } }
                    },
                    None => (dash()),
                }
            }
            td.extra.soft { (or_dash(call.address.as_ref())) }
            td.extra.soft { (word) }
            td.extra.num { (cx.exact(entry.began_at.0)) }
        }
    }
}
