//! Shows a budget, changes its limits, and resets, stops or resumes it.
//!
//! A budget counts amounts in *dimensions*, such as tokens or cents. A dimension's *hard* limit holds work back, and
//! its *soft* limit only warns.

use super::{action, amount, ask_switch, is_changed, may_change, number, share};
use crate::fields::refused;
use crate::pages::schedules::words;
use crate::parts::figures::listed;
use crate::prelude::*;
use leasehold_contract::{
    BudgetStatus, GetBudgetStatus, ResetBudget, ResumeBudget, StopBudget, StopWork, UpdateBudget,
};
use leasehold_core::ids::BudgetId;
use std::collections::{BTreeMap, BTreeSet};

const ACTIONS: [&str; 4] = ["update", "reset", "stop", "resume"];

/// The maximum number of dimensions in a row of the list.
const DIMENSIONS_SHOWN: usize = 3;

fn name(budget: &BudgetStatus) -> String {
    let unnamed = || if budget.scope_id.is_empty() { budget.budget_id.to_string() } else { budget.scope_id.clone() };
    budget.name.clone().unwrap_or_else(unnamed)
}

fn of(amounts: &BTreeMap<String, u64>, dimension: &str) -> u64 {
    amounts.get(dimension).copied().unwrap_or(0)
}

/// Returns all dimensions that have a limit or an amount. The one that holds work back comes first.
fn dimensions(budget: &BudgetStatus) -> Vec<&str> {
    let all = [&budget.hard_limits, &budget.soft_limits, &budget.usage, &budget.reserved, &budget.refused];
    let names: BTreeSet<_> = all.into_iter().flat_map(BTreeMap::keys).map(String::as_str).collect();
    let (spent, others): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| budget.spent_dimension.as_deref() == Some(name));
    [spent, others].concat()
}

fn usage(budget: &BudgetStatus, dimension: &str) -> Html {
    share(
        of(&budget.usage, dimension),
        budget.hard_limits.get(dimension).copied(),
        budget.spent_dimension.as_deref() == Some(dimension),
    )
}

/// Returns true if work waits although something is left, because the amounts that it reserves do not fit.
const fn is_too_low(budget: &BudgetStatus) -> bool {
    budget.waiting > 0 && !budget.stopped && budget.spent_dimension.is_none()
}

/// Lists what is neither used nor reserved of each limit: `200 tokens and 5 cents`.
fn left(budget: &BudgetStatus) -> String {
    let amount = |(name, limit): (&String, &u64)| {
        let free = limit.saturating_sub(of(&budget.usage, name)).saturating_sub(of(&budget.reserved, name));
        format!("{} {name}", grouped(free))
    };
    listed(&budget.hard_limits.iter().map(amount).collect::<Vec<_>>(), "and")
}

/// Returns the icon, the colour and the text for a budget that holds work back.
const fn label(budget: &BudgetStatus) -> Option<(&'static str, Tone, &'static str)> {
    match budget.spent_dimension {
        _ if budget.stopped => Some(("suspended", Tone::Late, "Stopped")),
        Some(_) => Some(("failed", Tone::Bad, "Spent")),
        None if is_too_low(budget) => Some(("warning", Tone::Late, "Work is waiting")),
        None => None,
    }
}

/// Renders a button that opens the confirmation of an action, if the caller may change limits.
fn asks(cx: &Cx, budget: &BudgetStatus, text: &str, action: &str) -> Html {
    html! { @if may_change(cx) { (ask(text, &cx.links.budget(budget.budget_id).at(action).back_to(&cx.here))) } }
}

/// Renders the number of executions that wait for the budget, as a link.
fn waiting(cx: &Cx, budget: &BudgetStatus) -> Html {
    let to = cx.links.executions().with("state", "open").with("budget", budget.budget_id);
    html! { a.late.toned[budget.waiting > 0] href=(to) { (count(budget.waiting)) } }
}

/// Renders the table of budgets for the page "Limits".
pub(super) fn rows(cx: &Cx, budgets: &[BudgetStatus]) -> Html {
    let rows = html! {
        @for budget in budgets {
            @let all = dimensions(budget);
            tr id={ "budget-" (budget.budget_id) } {
                th.two.first scope="row" {
                    a.name href=(cx.links.budget(budget.budget_id)) { (name(budget)) }
                    @if let Some((_, tone, word)) = label(budget) { " " (pill(tone, word)) }
                    small.name {
                        (budget.scope_type)
                        @if !budget.scope_id.is_empty() { " " (clipped(&budget.budget_id.to_string())) }
                    }
                }

                td.two.wrap {
                    @for dimension in all.iter().take(DIMENSIONS_SHOWN) {
                        div { (usage(budget, dimension)) " " span.soft { (dimension) } }
                        @if let reserved @ 1.. = of(&budget.reserved, dimension) {
                            small { "and " (grouped(reserved)) " reserved" }
                        }
                    }
                    @if all.len() > DIMENSIONS_SHOWN { small { "and " (all.len() - DIMENSIONS_SHOWN) " more" } }
                    @if all.is_empty() { (dash()) }
                }
                td.extra { @match budget.next_reset_at { Some(at) => (cx.ago(at.0)), None => span.faint { "never" }, } }
                td.num { (waiting(cx, budget)) }
                td.num.extra.last {
                    div.buttons { (asks(cx, budget, "Reset", "reset")) (asks(cx, budget, "Change limits", "update")) }
                }
            }
        }
    };

    table("Budgets", &["Budget", "Used", "~Next reset", ">Waiting", "~_Actions"], rows)
}

async fn read(cx: &Cx) -> EngineResult<BudgetStatus> {
    cx.engine.get_budget_status(GetBudgetStatus { budget_id: cx.path.need("id")? }).await
}

pub(super) async fn show(cx: &Cx) -> Answer {
    let budget = cx.cached(cx.path.get("id").unwrap_or_default(), 2000, read(cx)).await?;
    let id = budget.budget_id.to_string();
    let name = name(&budget);
    let zone = budget.reset_cron.as_ref().map(|_| budget.reset_time_zone.as_deref().unwrap_or("UTC"));

    let rows = html! {
        @for dimension in dimensions(&budget) {
            tr {
                th scope="row" { span.name { (dimension) } }
                td.wrap { (usage(&budget, dimension)) }
                td.num.extra { @match of(&budget.soft_limits, dimension) { 0 => (dash()), soft => (grouped(soft)), } }
                td.num.extra { (count(of(&budget.reserved, dimension))) }
                td.num.extra { (count(of(&budget.refused, dimension))) }
            }
        }
    };
    let amounts = if is_blank(&rows) {
        empty("This budget has no limits and no usage.", html! {})
    } else {
        table("Usage", &["Dimension", "Used", "~>Warns above", "~>Reserved", "~>Over the limit"], rows)
    };

    let body = html! {
        div.title {
            h1 { "Budget " (name) }
            @if let Some(label) = label(&budget) { (marked_pill(label)) }
            div.row.end {
                @if budget.stopped {
                    (asks(cx, &budget, "Resume", "resume"))
                } @else {
                    (asks(cx, &budget, "Stop", "stop"))
                }
                (asks(cx, &budget, "Reset", "reset")) (asks(cx, &budget, "Change limits", "update"))
            }
            p { code { (id) } " " (copy("Copy the id", &id)) }
        }
        @if let Some(dimension) = &budget.spent_dimension {
            (notice(Tone::Bad, html! {
                b { "This budget is out of " (dimension) "." }
                " Work that uses it waits until you raise the limit or the budget resets."
            }))
        }
        @if is_too_low(&budget) && !budget.hard_limits.is_empty() {
            (notice(Tone::Late, html! {
                b { "This budget has " (left(&budget)) " left, and holds back " (plural(budget.waiting, "execution")) "." }
                " Work that needs more waits until a reservation ends, you raise the limit or the budget resets."
            }))
        }

        div.split {
            (card("Usage", html! { small { "since the last reset" } }, amounts))
            section.card.panel {
                header { h2 { "Details" } }
                dl.facts {
                    dt { "Waiting" } dd { (waiting(cx, &budget)) }
                    @if !budget.scope_type.is_empty() { dt { "Scope" } dd { (budget.scope_type) } }
                    dt { "Resets" }
                    dd { @match (&budget.reset_cron, budget.reset_interval_ms) {
                        (Some(text), _) => {
                            (words::cron(text).as_ref().unwrap_or(text))
                            @if let Some(zone) = zone { span.faint { " · " (zone) } }
                        },
                        (None, 0) => "Only manually",
                        (None, ms) => (words::every(ms)),
                    } }
                    @if let Some(at) = budget.next_reset_at {
                        dt { "Next reset" }
                        dd { (cx.zoned(at.0, zone, "%H:%M")) span.faint { " · " (cx.ago(at.0)) } }
                    }

                    dt { "When exceeded" }
                    dd { @match budget.stop_work {
                        StopWork::None => "The handler decides",
                        StopWork::Suspend => "The execution is suspended",
                        StopWork::Fail => "The execution fails",
                    } }
                    dt { "Times exceeded" }
                    dd {
                        (count(budget.breach_count))
                        @if let Some(at) = budget.last_breach_at { span.faint { " · most recently " (cx.ago(at.0)) } }
                    }
                    dt { "Created" } dd { (cx.exact(budget.created_at.0)) }
                }
                (shell(&command(&["budget", "show", &id])))
            }
        }
    };

    Page::new(Section::Limits, format!("Budget {name}"), body).live().reply()
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let action = action(cx, &ACTIONS)?;
    let budget = read(cx).await?;
    let name = format!("the budget {}", name(&budget));
    let back = cx.links.budget(budget.budget_id);
    let line = command(&["budget", action, &budget.budget_id.to_string()]);

    let question = match action {
        "update" => {
            let body = html! {
                p.soft { "Waiting work starts as soon as the budget allows. An empty field means no limit." }
                @for dimension in dimensions(&budget) {
                    div.fields {
                        @let used = format!("{} used", grouped(of(&budget.usage, dimension)));
                        @let hard = budget.hard_limits.get(dimension).copied();
                        @let soft = budget.soft_limits.get(dimension).copied();
                        (amount(&format!("Limit of {dimension}"), &format!("hard {dimension}"), hard, &used))
                        (amount("Warn above", &format!("soft {dimension}"), soft, ""))
                    }
                }
                div.fields {
                    (field("New dimension", "dimension", "", "Optional, such as tokens or cents."))
                    (amount("Its limit", "limit", None, ""))
                }
            };
            Confirm::new(format!("Change the limits of {name}"), "Save", back, body)
        }
        "reset" => {
            let body = html! {
                p {
                    "Usage is reset to zero, and " b { (plural(budget.waiting, "waiting execution")) }
                    " may start. " span.soft { "This cannot be undone." }
                }
                @if !budget.usage.is_empty() {
                    dl.facts {
                        @for dimension in budget.usage.keys() { dt { (dimension) } dd { (usage(&budget, dimension)) } }
                    }
                }
            };
            Confirm::new(format!("Reset {name}?"), "Reset", back, body).destroys().command(line)
        }
        // The action is `stop` or `resume`.
        _ => ask_switch(&name, action, budget.waiting, back).command(line),
    };

    question.reply(cx, Section::Limits)
}

/// Reads the limits that the viewer has changed or added.
fn changes(cx: &Cx, budget_id: BudgetId) -> EngineResult<UpdateBudget> {
    let mut args = UpdateBudget::new(budget_id);
    // The fields are named `hard DIMENSION` and `soft DIMENSION`, and each has a hidden field with its former value. A
    // budget has at most 64 dimensions, which makes 256 fields.
    for (name, _) in cx.form.pairs().iter().take(256) {
        let Some((kind @ ("hard" | "soft"), dimension)) = name.split_once(' ') else { continue };
        if !is_changed(cx, name)? {
            continue;
        }
        let dimension = dimension.to_owned();
        match (kind, number(cx, name)?) {
            ("hard", None) => args.remove_hard_limits.push(dimension),
            ("hard", Some(limit)) => args.hard_limits.extend([(dimension, limit)]),
            // The engine takes a soft limit of 0 as none, so an empty field is sent as 0.
            (_, Some(0)) => return Err(refused(&super::label(name), &"enter at least 1, or nothing for no warning")),
            (_, limit) => args.soft_limits.extend([(dimension, limit.unwrap_or(0))]),
        }
    }

    match (cx.form.get("dimension"), number(cx, "limit")?) {
        (Some(dimension), Some(limit)) => args.hard_limits.extend([(dimension.to_owned(), limit)]),
        (None, None) => {}
        _ => return Err(refused("dimension", &"enter both the new dimension and its limit")),
    }
    Ok(args)
}

pub(super) async fn change(cx: &Cx) -> Answer {
    let budget_id: BudgetId = cx.path.need("id")?;
    let (done, call) = match action(cx, &ACTIONS)? {
        "update" => {
            let args = changes(cx, budget_id)?;
            if args.hard_limits.is_empty() && args.remove_hard_limits.is_empty() && args.soft_limits.is_empty() {
                return Reply::done(cx.back(cx.links.budget(budget_id)), "No limit was changed.");
            }
            ("Changed the limits of", cx.engine.update_budget(args))
        }
        "reset" => ("Reset", cx.engine.reset_budget(ResetBudget { budget_id })),
        "stop" => ("Stopped", cx.engine.stop_budget(StopBudget::new(budget_id))),
        _ => ("Resumed", cx.engine.resume_budget(ResumeBudget::new(budget_id))),
    };
    let budget = call.await?;
    Reply::done(cx.back(cx.links.budget(budget_id)), format!("{done} the budget {}.", name(&budget)))
}
