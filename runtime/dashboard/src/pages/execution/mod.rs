//! Shows one execution: why it waits, what it has done, and what can be done to it.
//!
//! The URL's query holds the whole view: the `tab`, the selected `row`, the toggled groups and children in `open`, the
//! `page`, and in `from` the first entry of a journal that is too long to read whole.

mod actions;
mod answers;
mod bars;
mod chosen;
mod details;
mod download;
mod events;
mod group;
mod history;
mod journal;
mod output;
mod repeats;
mod replay;
mod restart;
mod rows;
mod scale;
mod timeline;
mod why;

pub(super) use actions::{cancel, set_priority};
pub(super) use replay::{force_field, is_unsafe};

use crate::parts::refusal::as_sentence;
use crate::prelude::*;
use actions::Action;
use axum::http::StatusCode;
use leasehold_contract::{
    ExecutionSnapshot, ExecutionStatus, ExecutionTerms, ExplainExecution, Explanation, GetRetention,
    ReadExecutionPolicy,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::ADDRESS_TAG;
use leasehold_core::state::{OwnershipState, PublicState};
use std::sync::Arc;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/executions/{id}", |cx| Box::pin(show(cx))),
    Route::get("/executions/{id}/follow", |cx| Box::pin(output::follow(cx))),
    Route::get("/executions/{id}/download/{what}", |cx| Box::pin(download::serve(cx))),
    Route::action(
        "/executions/{id}/{action}",
        Scope::Any,
        |cx| Box::pin(actions::question(cx)),
        |cx| Box::pin(actions::change(cx)),
    ),
];

/// The maximum number of parents in the breadcrumb.
const PARENTS_MAX: usize = 4;

/// The execution that the page is about, with the data that most parts of the page need.
struct Subject {
    id: ExecutionId,
    status: ExecutionStatus,
    snapshot: ExecutionSnapshot,
    /// Its policy, its parent, and its counts of retries and replays.
    terms: ExecutionTerms,
    /// The result of `leasehold explain`. Its *blockers* are the reasons why the execution waits or has failed.
    explanation: EngineResult<Arc<Explanation>>,
}

impl Subject {
    async fn read(cx: &Cx, id: ExecutionId) -> EngineResult<Option<Self>> {
        let (status, snapshot, terms) = tokio::join!(
            cx.engine.read_execution_status(id),
            cx.engine.describe_execution(id),
            cx.engine.read_execution_policy(ReadExecutionPolicy::new(id)),
        );
        let (Some(status), Some(snapshot)) = (status?, snapshot?) else { return Ok(None) };
        let terms = terms?;

        // Explaining a waiting execution reads every partition, so the result is cached until the execution changes.
        // Votes, escalations and finished undos may not change its record, so the states in which they occur expire
        // sooner.
        let is_running = status.info.state_vector.ownership_state() == OwnershipState::Leased;
        let for_ms = match status.info.public_state {
            PublicState::Suspended => 4000,
            _ if is_running => 4000,
            _ if status.completed_at_ms.is_some() => 1000,
            _ => 30_000,
        };
        // While there is a lease, each renewal changes `last_mutation_at`, so the key leaves that time out.
        let changed = snapshot.current_lease.is_none().then_some(snapshot.last_mutation_at);
        let key = format!("{id} {:?} {changed:?}", status.info.state_vector);
        let explanation = cx.cached(&key, for_ms, cx.engine.explain_execution(ExplainExecution::new(id))).await;

        Ok(Some(Self { id, status, snapshot, terms, explanation }))
    }

    fn kind(&self) -> &str {
        &self.status.info.execution_kind
    }

    fn state(&self) -> PublicState {
        self.status.info.public_state
    }

    fn has_ended(&self) -> bool {
        self.status.completed_at_ms.is_some()
    }

    /// Returns the address of a message's mailbox, and its page.
    fn mailbox(&self, cx: &Cx) -> Option<(String, Link)> {
        let (name, key) = self.snapshot.tags.get(ADDRESS_TAG)?.split_once('/')?;
        Some((format!("{name}/{key}"), cx.links.actor(&self.status.info.namespace, name, key)))
    }

    /// Returns true for a message to an actor.
    fn is_for_actor(&self) -> bool {
        self.terms.policy["mailbox"]["actor"] == true
    }

    /// Returns true if the explanation has a blocker with this code.
    fn is_blocked_by(&self, cause: &str) -> bool {
        self.explanation.iter().flat_map(|explanation| &explanation.blockers).any(|blocker| blocker.cause == cause)
    }
}

/// Parses the id in the path. It accepts `fp68-UUID` and `{fp:68}:UUID`, in any letter case.
fn id(cx: &Cx) -> Option<ExecutionId> {
    cx.path.get("id")?.to_lowercase().parse().ok()
}

fn reason_field() -> Html {
    field("Reason", "reason", "", "Optional. Stored with the execution.")
}

async fn show(cx: &Cx) -> Answer {
    let subject = match id(cx) {
        Some(id) => Subject::read(cx, id).await?,
        None => None,
    };
    let Some(subject) = subject else { return unknown(cx).await };
    // `history.0` is the timeline's data, and `history.1` has the notices about what was left out.
    let history = history::read(cx, &subject).await?;

    // `switch` is the row of tabs, which the selected tab's card shows in its header.
    let tab = cx.query.get("tab").filter(|tab| ["output", "events", "policy"].contains(tab));
    let link = |name, value| (name, cx.links.execution(subject.id).maybe("tab", value), tab == value);
    let links = [
        link("Steps", None),
        link("Output", Some("output")),
        link("Events", Some("events")),
        link("Policy", Some("policy")),
    ];
    let switch = html! { div.end { (tabs("Views of the execution", &links)) } };

    let main = match tab {
        Some("output") => output::show(cx, &subject, switch).await,
        Some("events") => events::show(cx, &subject, switch).await,
        Some(_) => details::policy(cx, &subject, switch),
        None => timeline::show(cx, &subject, &history, switch).await,
    };
    let (chosen, (values, payload), details) = tokio::join!(
        chosen::show(cx, &subject, &history.0),
        details::values(cx, &subject),
        details::show(cx, &subject, &history.0),
    );

    let reason = why::Reason::of(cx, &subject, &history.0);
    let plain = subject.id.plain();
    let body = html! {
        div.title {
            h1.wrap { (subject.kind()) }
            (reason.pill(&subject))
            div.row.end { (buttons(cx, &subject)) }
            p { code.wrap { (plain) } " " (copy("Copy the id", &plain)) }
        }
        div.split {
            div.stack { (reason.card(cx, &subject, payload.as_deref())) (main) }
            div.stack #panel { (chosen) (values) (details) }
        }
    };

    let mut page = Page::new(Section::Executions, subject.kind(), body);
    for (name, link) in parents(cx, &subject).await? {
        page = page.crumb(name, link);
    }
    // Refresh a finished execution less often, unless its undos are still running.
    page.every(if subject.has_ended() && !subject.is_blocked_by("unwinding") { 10_000 } else { 2000 }).reply()
}

/// Renders the buttons beside the title: the first three of `Action::ALL`, and a menu with the others.
fn buttons(cx: &Cx, subject: &Subject) -> Html {
    let offered = |action: &Action| action.is_offered(cx, subject);
    // For other finished executions, the card that explains the outcome has the Replay button.
    let is_main = |action: &Action| {
        *action != Action::Replay
            || subject.state() == PublicState::Completed
            || subject.status.info.flow_id.is_some()
            || subject.explanation.is_err()
    };
    let others: Vec<_> = Action::ALL[3..].iter().copied().filter(offered).collect();
    html! {
        @if cx.may(Scope::Submit) { (button("Submit a copy", &cx.links.submit().with("copy", subject.id.plain()))) }
        @for action in Action::ALL[..3].iter().copied().filter(offered).filter(is_main) { (action.button(cx, subject)) }
        @if !others.is_empty() { (menu("More", html! { @for action in others { (action.button(cx, subject)) } })) }
    }
}

/// Returns the nearest ancestors, outermost first. The chain stops at a parent that retention has removed.
async fn parents(cx: &Cx, subject: &Subject) -> EngineResult<Vec<(String, Link)>> {
    let mut next = subject.terms.parent_id;
    let mut parents = Vec::new();
    while let Some(id) = next {
        let Some(parent) = cx.engine.read_execution_info(id).await? else { break };
        if parents.len() == PARENTS_MAX {
            parents.insert(0, ("…".to_owned(), cx.links.execution(id)));
            break;
        }
        parents.insert(0, (parent.execution_kind, cx.links.execution(id)));
        next = cx.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await?.parent_id;
    }
    Ok(parents)
}

/// Renders the page for an unknown id, with the retention rule that may have removed the execution.
async fn unknown(cx: &Cx) -> Answer {
    let rule = match id(cx) {
        None => "That is not an execution id. Ids look like fp7-01937c1e-52d0-7f06-8b1d-5e2a90c4d7f3.".into(),
        Some(_) if cx.is_confined() => "It may have finished and been removed by retention.".to_owned(),
        Some(_) => {
            let retention = cx.engine.get_retention(GetRetention { lane_id: None }).await?;
            let kept = match (retention.executions.max_age_ms, retention.executions.max_count) {
                (Some(ms), _) if ms % 86_400_000 == 0 => format!("for {}", plural(ms / 86_400_000, "day")),
                (Some(ms), _) => format!("for {}", duration(ms)),
                (None, Some(count)) => format!("until {} newer ones have finished", grouped(count)),
                (None, None) => "forever".to_owned(),
            };
            let others = if retention.lanes.is_empty() { "" } else { ", unless their lane has its own rule" };
            format!("Finished executions are kept {kept}{others}.")
        }
    };
    let body = html! {
        (title("No such execution", html! {}, html! { code.wrap { (cx.path.get("id").unwrap_or_default()) } }))
        section.card { (empty(&format!("Not found. {rule}"), button("Search the executions", &cx.links.executions()))) }
    };
    Page::new(Section::Executions, "No such execution", body).status(StatusCode::NOT_FOUND).reply()
}
