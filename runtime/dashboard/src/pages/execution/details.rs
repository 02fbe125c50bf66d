//! Shows the payload, the result, the facts and the policy of an execution.

use super::Subject;
use super::rows::History;
use crate::prelude::*;
use bytes::Bytes;
use leasehold_contract::{AttachedLimit, ExecutionTerms, GetBudgetStatus, SearchExecutions};
use leasehold_core::hook::HOOK_TAG;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;

/// Renders the cards of the result and the payload. Also returns the payload, if the caller may see it.
pub(super) async fn values(cx: &Cx, subject: &Subject) -> (Html, Option<Bytes>) {
    if !cx.has(Scope::Payloads) {
        return (card("Payload", html! {}, needs("payloads", Scope::Payloads)), None);
    }
    let value = |heading: &str, what: &str, read: EngineResult<Bytes>| match read {
        Ok(bytes) => {
            let link = cx.links.execution(subject.id).at("download").at(what);
            let beside = html! {
                small { (json::describe(&bytes)) }
                @if !bytes.is_empty() {
                    a.more href=(link) download aria-label={ "Download the " (what) } { "Download" }
                }
            };
            card(heading, beside, json::value(&bytes, Some(&link)))
        }
        Err(error) => card(heading, html! {}, failed(&error)),
    };
    let result = match subject.state() {
        PublicState::Completed => cx.engine.get_execution_result(subject.id).await.transpose(),
        _ => None,
    };
    let payload = cx.engine.read_execution_context(subject.id).await.map(|context| context.input_payload);
    let bytes = payload.as_ref().ok().cloned();
    let result = result.map_or_else(|| html! {}, |result| value("Result", "result", result));
    (html! { (result) (value("Payload", "payload", payload)) }, bytes)
}

/// Renders the card "Details": the execution's lane, related work, times, retries, limits and tags.
pub(super) async fn show(cx: &Cx, subject: &Subject, history: &History) -> Html {
    let status = &subject.status;
    let info = &subject.status.info;
    let terms = &subject.terms;
    let mut limits = Vec::new();
    for attached in subject.explanation.iter().flat_map(|explanation| &explanation.limits) {
        limits.push(limit(cx, attached).await);
    }

    // For a cancelled execution, look up who cancelled it.
    let canceller = match subject.status.completed_at_ms.filter(|_| subject.state() == PublicState::Cancelled) {
        Some(at) => Some(
            cx.cached(&format!("{} {at}", subject.id), SHARED_MS, Box::pin(cx.guard.cancelled_by(subject.id))).await,
        ),
        None => None,
    };

    let search = |set: &dyn Fn(&mut SearchExecutions)| {
        let mut filter = SearchExecutions::default();
        set(&mut filter);
        cx.links.search(&filter)
    };
    // A caller who may not open the lane's page gets the list of its executions instead.
    let lane = if cx.caller.owns_lane(&info.lane_id) {
        cx.links.lane(info.lane_id.as_str())
    } else {
        search(&|filter| filter.lane = Some(info.lane_id.clone()))
    };

    let facts = html! {
        dt { "Lane" } dd.wrap { a href=(lane) { (info.lane_id.as_str()) } }
        dt { "Namespace" }
        dd.wrap {
            a href=(search(&|filter| filter.namespace = Some(info.namespace.clone()))) { (info.namespace.as_str()) }
        }
        @if let Some(id) = terms.parent_id {
            dt { "Parent" } dd { a.link href=(cx.links.execution(id)) { (short_id(id)) } }
        }
        (hook(cx, subject))
        @if let Some(id) = info.flow_id {
            dt { "Flow" }
            dd { a.link href=(cx.links.flow(id).with("member", subject.id.plain())) { "Show in its flow" } }
        }
        @if let Some(name) = subject.snapshot.tags.get("schedule.name") {
            dt { "Schedule" } dd.wrap { a.link href=(cx.links.schedule(&info.namespace, name)) { (name) } }
        }
        @if let Some((address, to)) = subject.mailbox(cx) {
            dt { @if subject.is_for_actor() { "Actor" } @else { "Mailbox" } } dd.wrap { a.link href=(to) { (address) } }
        }

        dt { "Created" }
        dd.wrap {
            (cx.exact(status.created_at_ms))
            @if !terms.creator_identity.is_empty() { span.faint { " by " (terms.creator_identity) } }
        }
        @if let Some(at) = status.completed_at_ms { dt { "Ended" } dd { (cx.exact(at)) } }
        // Show the name, or a dash if the lookup failed. Leave the row out if no name is recorded.
        @if let Some(read) = canceller.as_ref().and_then(|read| read.as_deref().map(Option::as_ref).transpose()) {
            dt { "Cancelled by" }
            dd.wrap { @match read { Ok(name) => (name), Err(error) => span title=(sentence(error)) { (dash()) }, } }
        }

        @if info.priority != 0 { dt { "Priority" } dd { (info.priority) } }
        dt { "Retries" } dd { (retries(terms, history)) }
        @if terms.replays > 0 { dt { "Replays" } dd { (terms.replays) " of " (terms.max_replays) " used" } }
        @if !subject.has_ended() {
            dt { "Lease" }
            dd.wrap {
                @match &subject.snapshot.current_lease {
                    Some(lease) => {
                        (lease.worker_instance_id.as_str()) span.faint { " until " (cx.exact(lease.expires_at)) }
                    },
                    None => { "None" span.faint { " · not using a worker slot" } },
                }
            }
        }

        @for limit in limits { (limit) }
        @if !subject.snapshot.tags.is_empty() {
            dt { "Tags" }
            dd.row { @for (key, value) in &subject.snapshot.tags {
                @let tag = format!("{key}={value}");
                a.tagged href=(search(&|filter| filter.tag = Some(tag.clone()))) { code.tag title=(tag) { (tag) } }
            } }
        }
    };

    card("Details", html! {}, html! { dl.facts { (facts) } })
}

/// Counts the retries of steps, which have their own limits, and those of the whole task.
fn retries(terms: &ExecutionTerms, history: &History) -> String {
    let steps = &history.own.journal.steps;
    let of_task = format!("{} of {}", terms.retries, terms.max_retries);
    let in_steps = steps.iter().filter(|step| step.is_retried()).count() as u64;
    let more = if history.is_partial { " or more" } else { "" };
    match (steps.is_empty(), terms.max_retries) {
        (true, 0) => "None allowed".to_owned(),
        (true, _) => format!("{of_task} used"),
        (false, 0) => format!("{}{more} in steps", grouped(in_steps)),
        (false, _) => format!("{of_task} used, and {}{more} in steps", grouped(in_steps)),
    }
}

/// Links an execution to its `after_failure` hooks, and a hook to the execution that failed.
fn hook(cx: &Cx, subject: &Subject) -> Html {
    let kind = subject.terms.policy["after_failure"]["execution_kind"].as_str();
    let failed = subject.snapshot.tags.get(HOOK_TAG).and_then(|id| ExecutionId::parse(id).ok());
    let hooks =
        SearchExecutions { tag: Some(format!("{HOOK_TAG}={}", subject.id.plain())), ..SearchExecutions::default() };
    html! {
        @if let Some(kind) = kind { dt { "After failure" } dd.wrap { a.link href=(cx.links.search(&hooks)) { (kind) } } }
        @if let Some(id) = failed {
            dt { "Failure of" } dd { a.link href=(cx.links.execution(id)) { (short_id(id)) } }
        }
    }
}

/// Renders a budget or quota. For a budget that the caller may read, it also shows the most used dimension.
async fn limit(cx: &Cx, limit: &AttachedLimit) -> Html {
    let is_budget = limit.kind == "budget";
    let name = limit.name.as_ref().map_or_else(|| clipped(&limit.id), |name| html! { code { (name) } });

    let is_readable = limit.exists && (!cx.is_confined() || cx.caller.limits().contains(&limit.id));
    let status = match limit.id.parse() {
        Ok(budget_id) if is_budget && is_readable => {
            Some(cx.engine.get_budget_status(GetBudgetStatus { budget_id }).await)
        }
        _ => None,
    };

    // Find the dimension, such as tokens, that has used the largest share of its hard limit.
    let shares = status.iter().flatten().flat_map(|status| {
        let limits = status.hard_limits.iter();
        limits.map(|(dimension, most)| (status.usage.get(dimension).copied().unwrap_or(0), *most, dimension))
    });
    let fullest = shares.max_by_key(|(used, most, _)| {
        // A limit of 0 is always used up.
        (u128::from(*used) * 1000).checked_div(u128::from(*most)).unwrap_or(u128::MAX)
    });

    let link = if is_budget { cx.links.budget(&limit.id) } else { cx.links.quota(&limit.id) };
    html! {
        dt { @if is_budget { "Budget" } @else { "Quota" } }
        dd.wrap {
            @if let Some((used, most, dimension)) = fullest {
                a href=(link) {
                    (gauge(used, most, if used >= most { Tone::Late } else { Tone::Run }))
                    @if most == 0 { "100 %" } @else { (percent(used, most)) } span.faint { " of " (dimension) }
                    @if let Some(name) = &limit.name { span.faint { " in " } (name) }
                }
            } @else if is_readable { a.link href=(link) { (name) } } @else { (name) }
            @if let Some(Err(error)) = &status { span.faint title=(sentence(error)) { " · usage unknown" } }
            @if let Some(key) = &limit.key { span.faint { " key " } (key) }
            @if !limit.exists { span.faint { " does not exist, so it has no effect" } }
        }
    }
}

/// Renders the tab "Policy". `switch` is the row of tabs.
pub(super) fn policy(cx: &Cx, subject: &Subject, switch: Html) -> Html {
    let terms = &subject.terms;
    let body = html! {
        dl.facts.broad {
            dt { "Retries" } dd { (terms.retries) " of " (terms.max_retries) " used" }
            dt { "Replays" } dd { (terms.replays) " of " (terms.max_replays) " used" }
            dt { "Priority" } dd { (subject.status.info.priority) }
            dt { "Deadline" } dd { @if let Some(at) = terms.deadline_at { (cx.exact(at.0)) } @else { "None" } }
            @if let Some(key) = &terms.idempotency_key { dt { "Idempotency key" } dd.wrap { code { (key) } } }
            @if !terms.required_capabilities.is_empty() {
                dt { "Required capabilities" } dd.wrap { (terms.required_capabilities.join(", ")) }
            }
        }
        @if terms.policy.is_null() {
            (notice(Tone::Idle, html! { "This execution was submitted without a policy." }))
        } @else {
            (json::value(json::tidied(&terms.policy).to_string().as_bytes(), None))
        }
        (shell(&command(&["inspect", &subject.id.plain()])))
    };
    card("Policy", switch, body)
}
