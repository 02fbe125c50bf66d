//! Renders the quota policies in the list of limits, and the page of one policy with its keys.
//!
//! A policy's limits apply to each quota key separately. A policy may also have a *total*: further limits on all its
//! keys together.

use super::{Load, ROWS, limited, may_change, share};
use crate::parts::figures::figures;
use crate::parts::paging::by_cursor;
use crate::prelude::*;
use leasehold_contract::{ListQuotaKeys, QuotaKeyPage, QuotaStatus, QuotaTotal, ReadQuotaPolicyLimits};
use leasehold_core::error::Entity;
use leasehold_core::ids::QuotaPolicyId;

pub(super) fn name(quota: &QuotaStatus) -> String {
    quota.name.clone().unwrap_or_else(|| quota.quota_policy_id.to_string())
}

fn window(seconds: u64) -> String {
    duration(seconds.saturating_mul(1000)).replace(".0 s", " s")
}

/// Shows the starts within a window. They are counted only under a rate limit, and `most` is 0 if there is none.
fn rate(started: Html, most: u64, seconds: u64) -> Html {
    html! {
        @if most == 0 {
            span.faint { "no limit" }
        } @else {
            (started) span.faint { " in " (window(seconds)) }
        }
    }
}

fn total_rate(total: &QuotaTotal) -> Html {
    let most = total.max_requests_per_window;
    rate(share(total.in_window, limited(most), false), most, total.window_seconds)
}

fn total_card(total: &QuotaTotal) -> Html {
    let facts = html! {
        dl.facts {
            dt { "Running" } dd { (share(total.active, limited(total.max_concurrent), false)) }
            dt { "Started" } dd { (total_rate(total)) }
            dt { "Waiting keys" } dd { (count(total.waiting_keys)) }
        }
    };
    card("Total", html! { small { "across all quota keys, which take turns" } }, facts)
}

fn link(cx: &Cx, id: QuotaPolicyId, action: &str) -> Link {
    cx.links.quota(id).at(action).back_to(&cx.here)
}

/// Shows the number of waiting executions, as a link to the quota's open executions.
fn waiting(cx: &Cx, quota: &QuotaStatus, load: &Load) -> Html {
    let to = cx.links.executions().with("state", "open").with("quota", quota.quota_policy_id);
    html! { a.late.toned[load.waiting > 0] href=(to) { (load.show(load.waiting)) } }
}

pub(super) fn rows(cx: &Cx, quotas: &[QuotaStatus], loads: &[Load]) -> Html {
    let rows = html! {
        @for (quota, load) in quotas.iter().zip(loads) {
            @let (id, starts) = (quota.quota_policy_id, quota.max_requests_per_window);
            tr id={ "quota-" (id) } {
                th.first scope="row" {
                    a.name href=(cx.links.quota(id)) { (name(quota)) }
                    @if quota.stopped { " " (pill(Tone::Late, "Stopped")) }
                }

                td.two.wrap {
                    @match quota.total.as_ref().filter(|total| total.max_concurrent > 0) {
                        Some(total) => {
                            (share(total.active, limited(total.max_concurrent), false))
                            @if quota.max_concurrent > 0 {
                                span.faint { " · each key up to " (grouped(quota.max_concurrent)) }
                            }
                        }
                        None => (load.against(load.active, quota.max_concurrent)),
                    }
                }
                td.extra {
                    @match quota.total.as_ref().filter(|total| total.max_requests_per_window > 0) {
                        Some(total) => (total_rate(total)),
                        None => (rate(load.against(load.in_window, starts), starts, quota.window_seconds)),
                    }
                }
                td.num { (waiting(cx, quota, load)) }
                td.num.extra.last { @if may_change(cx) { (ask("Change limits", &link(cx, id, "update"))) } }
            }
        }
    };

    table("Quotas", &["Quota", "Running", "~Started", ">Waiting", "~_Actions"], rows)
}

pub(super) async fn read(cx: &Cx) -> EngineResult<QuotaStatus> {
    let limits =
        cx.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: cx.path.need("id")? }).await?;
    limits.policy.ok_or(EngineError::not_found(Entity::QuotaPolicy))
}

pub(super) async fn show(cx: &Cx) -> Answer {
    let quota = cx.cached(cx.path.get("id").unwrap_or_default(), 2000, read(cx)).await?;
    let id = quota.quota_policy_id;

    let mut args = ListQuotaKeys::new(id);
    args.cursor = cx.query.raw("cursor").map(str::to_owned);
    args.limit = Some(ROWS);
    // Quota keys can identify other customers, so a confined caller sees none.
    let listed = if cx.is_confined() {
        None
    } else {
        Some(
            cx.cached(&format!("{id} {:?}", args.cursor), SHARED_MS, async { cx.engine.list_quota_keys(args).await })
                .await,
        )
    };

    // The figures are sums over all keys, while the policy's limits apply to each key. The notes say which it is.
    let load = Load::read(cx, &quota).await;
    let within = if load.is_keyless() && quota.total.is_none() { "of at most " } else { "each key up to " };
    let unbound = if quota.total.is_some() { "no limit for each key" } else { "without a limit" };
    let bound = |most: u64| html! { @if most == 0 { (unbound) } @else { (within) (grouped(most)) } };
    let has_rate = quota.max_requests_per_window > 0;
    let cells = [
        (
            "Running",
            html! { a href=(cx.links.executions().with("slot_of", id)) { (load.show(load.active)) } },
            bound(quota.max_concurrent),
        ),
        (
            "Started",
            if has_rate { load.show(load.in_window) } else { dash() },
            html! { (bound(quota.max_requests_per_window)) @if has_rate { " in " (window(quota.window_seconds)) } },
        ),
        ("Waiting", waiting(cx, &quota, &load), html! { "for the concurrency or rate limit" }),
    ];

    let name = format!("Quota {}", name(&quota));
    let body = html! {
        div.title {
            h1 { (name) }
            @if quota.stopped { (marked_pill(("suspended", Tone::Late, "Stopped"))) }
            @if may_change(cx) {
                div.row.end {
                    @if quota.stopped {
                        (ask("Resume", &link(cx, id, "resume")))
                    } @else {
                        (ask("Stop", &link(cx, id, "stop")))
                    }
                    (ask("Set limits for a key", &link(cx, id, "set-key")))
                    (ask("Change limits", &link(cx, id, "update")))
                }
            }
            p { code { (id) } " " (copy("Copy the id", &id.to_string())) }
        }
        (figures(&cells))
        @if let Some(total) = &quota.total { (total_card(total)) }
        @if let Some(listed) = &listed {
            (card("Keys", html! {
                small { "the limits apply to each key separately" }
            }, listed.as_deref().map_or_else(failed, |page| keys(cx, page))))
        }
    };

    Page::new(Section::Limits, name, body).live().reply()
}

fn keys(cx: &Cx, page: &QuotaKeyPage) -> Html {
    let rows = html! {
        @for key in &page.items {
            @let to = |action| link(cx, key.quota_policy_id, action).with("key", &key.key);
            @let starts = key.max_requests_per_window;
            tr id={ "key-" (key.key) } {
                th.wrap scope="row" {
                    span.name title=(key.key) { (key.key) }
                    @if !key.own.is_empty() { " " (pill(Tone::Idle, "Custom limits")) }
                }
                td { (share(key.active, limited(key.max_concurrent), false)) }
                td.extra { (rate(share(key.in_window, limited(starts), false), starts, key.window_seconds)) }
                td.num.extra { span.late.toned[key.waiting > 0] { (count(key.waiting)) } }
                td.num { @if may_change(cx) { div.buttons {
                    @if !key.own.is_empty() { (ask("Unset", &to("unset-key"))) }
                    (ask("Change", &to("set-key")))
                } } }
            }
        }
    };

    html! {
        @if !page.items.is_empty() {
            (table("Keys", &["Key", "Running", "~Started", "~>Waiting", "_Actions"], rows))
        } @else if page.next.is_some() || cx.query.get("cursor").is_some() {
            (empty("No quota keys on this page.", html! {}))
        } @else {
            (empty("No quota keys are in use.", html! {
                "Submit executions with a " code { "quota_key" } ", such as a customer id."
            }))
        }
        (by_cursor(cx, "cursor", page.next.as_ref()))
    }
}
