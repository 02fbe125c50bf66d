//! Shows the votes of an approval, and casts one. The inbox and the page of an execution share all of it.
//!
//! A vote's URL includes the time when the wait began, so an outdated page cannot approve a later request.
//!
//! Each approver, a person or a group, has a waitpoint whose key is the approver's name. A vote is a signal named
//! `approved` or `rejected` at that waitpoint. In URLs and forms, the parameter `at` holds the key.

use crate::fields::refused;
use crate::parts::figures::listed;
use crate::prelude::*;
use leasehold_access::Caller;
use leasehold_contract::{
    DeliverApproval, ExplainExecution, ListPendingWaitpoints, PendingApproval, SignalOutcome, WaitpointName,
};
use leasehold_core::ids::{ExecutionId, SignalId};
use leasehold_core::record::TimeoutBehavior;

/// The maximum number of approvers that get their own button.
const BUTTONS_MAX: usize = 2;
/// The maximum number of approvers that are named in a sentence.
const NAMED_MAX: usize = 4;

/// Returns true if the caller is one person whose vote has counted.
fn has_voted(cx: &Cx, item: &PendingApproval) -> bool {
    let name = cx.caller.name();
    name != Caller::anybody().name() && item.votes.iter().any(|vote| vote.counted && vote.by == name)
}

/// Returns the waitpoints at which the caller may vote.
fn own_keys<'a>(cx: &Cx, item: &'a PendingApproval) -> Vec<&'a str> {
    // If the wait has only one waitpoint, anybody with the scope `approve` may vote at it.
    let is_only = matches!(&item.waiting_for[..], [only] if item.votes.iter().all(|vote| vote.waitpoint_key == *only));
    item.waiting_for.iter().map(String::as_str).filter(|key| cx.caller.may_vote_at(key, is_only)).collect()
}

/// Says who must vote: `Waiting for finance or risk`.
pub(super) fn wanted(item: &PendingApproval) -> String {
    let keys = &item.waiting_for;
    let missing = item.missing as usize;
    match keys.len() {
        0 => "Waiting for an operator".to_owned(),
        all if all > NAMED_MAX => format!("Waiting for {missing} of {all} approvers"),
        all if missing >= all => format!("Waiting for {}", listed(keys, "and")),
        _ if missing <= 1 => format!("Waiting for {}", listed(keys, "or")),
        _ => format!("Waiting for {missing} of {}", listed(keys, "and")),
    }
}

/// Returns the number of votes that count toward the approval. With the option `until_rejected`, a rejection counts
/// against the approval, so it is left out.
pub(crate) fn counted(item: &PendingApproval) -> usize {
    item.votes.iter().filter(|vote| vote.counted && !(item.until_rejected && vote.vote == "rejected")).count()
}

/// Says how many votes the approval needs, and what happens at its deadline.
pub(crate) fn terms(cx: &Cx, item: &PendingApproval) -> Html {
    let counted = counted(item);
    let needed = counted + item.missing as usize;
    html! {
        @if needed > 1 { "It has " (counted) " of the " (needed) " votes that it needs. " }
        @match item.deadline_at.zip(item.on_deadline) {
            Some((at, behavior)) => {
                "At " (cx.minute(at.0)) ", in " (duration(at.0.since(cx.now))) ", it "
                (match behavior {
                    TimeoutBehavior::Fail => "fails.",
                    TimeoutBehavior::Cancel => "is cancelled.",
                    TimeoutBehavior::Expire => "expires.",
                    TimeoutBehavior::AutoResumeWithTimeoutSignal => "continues without a decision.",
                    TimeoutBehavior::Escalate => "is escalated to an operator.",
                })
            },
            None => "There is no deadline.",
        }
    }
}

/// Lists the votes so far, and then those who have given none.
pub(crate) fn votes(cx: &Cx, item: &PendingApproval) -> Html {
    html! {
        ul.votes {
            @for vote in &item.votes {
                li {
                    (match vote.vote.as_str() {
                        "rejected" => mark("failed", Tone::Bad, ""),
                        _ if vote.counted => mark("completed", Tone::Good, ""),
                        _ => mark("skipped", Tone::Idle, "Not counted"),
                    })
                    b { (vote.waitpoint_key) }
                    small.end {
                        (vote.vote) @if !vote.by.is_empty() { " by " (vote.by) } " at " (cx.minute(vote.voted_at.0))
                    }
                }
            }
            @for key in &item.waiting_for {
                @let is_known = item.votes.iter().any(|vote| vote.waitpoint_key == *key);
                li {
                    (mark("waiting", Tone::Idle, "")) b { (key) }
                    small.end { @if is_known { "still open" } @else { "no vote yet" } }
                }
            }
        }
    }
}

/// The page on which voting buttons are shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The list of approvals. An answered card stays where it is, so a double click is harmless and one click approves.
    Inbox,
    /// An execution's page. Its next request would appear under the pointer, so each vote asks for confirmation.
    Execution,
}

/// Renders the caller's voting buttons, or the reason why the caller cannot vote.
pub(crate) fn buttons(cx: &Cx, item: &PendingApproval, place: Place) -> Html {
    let keys = own_keys(cx, item);
    let to = |answer| {
        cx.links
            .approvals()
            .at(item.execution_id.plain())
            .at(answer)
            .with("since", item.suspended_at.0.0)
            .back_to(&cx.here)
    };
    let is_plain = item.waiting_for.len() == 1 && item.votes.is_empty();
    html! {
        @if !cx.may(Scope::Approve) {
        } @else if has_voted(cx, item) {
            small { "Your vote was counted." }
        } @else if keys.is_empty() {
            small { "You are logged in as " (cx.caller.name()) ", who is not an approver." }
        } @else {
            (ask("Reject", &to("reject")))
            @if keys.len() > BUTTONS_MAX || place == Place::Execution {
                (ask_main("Approve", &to("approve")))
            } @else {
                @for key in keys {
                    @let text = if is_plain { "Approve".to_owned() } else { format!("Approve as {key}") };
                    (act(&text, &to("approve").with("at", key), true))
                }
            }
        }
    }
}

/// Returns the CLI command with which the caller can approve, if the caller may vote. It never suggests another
/// person's name.
pub(crate) fn command_line(cx: &Cx, item: &PendingApproval) -> Option<String> {
    let key = own_keys(cx, item).into_iter().find(|key| !key.starts_with('-'))?;
    let by = Some(cx.caller.name()).filter(|name| *name != Caller::anybody().name()).unwrap_or("NAME");
    let is_offered = cx.may(Scope::Approve) && !has_voted(cx, item);
    is_offered.then(|| command(&["approve", &item.execution_id.plain(), key, "--by", by]))
}

/// Returns the name of the signal, and the word of its button.
fn answer(cx: &Cx) -> EngineResult<(&'static str, &'static str)> {
    match cx.path.get("answer").unwrap_or_default() {
        "approve" => Ok(("approved", "Approve")),
        "reject" => Ok(("rejected", "Reject")),
        other => Err(leasehold_input::unknown("answer", other, &["approve", "reject"]).into()),
    }
}

/// Returns the approval that the address names, if it is still open.
async fn open(cx: &Cx) -> EngineResult<Option<PendingApproval>> {
    let since: i64 = cx.query.need("since")?;
    let explanation = cx.engine.explain_execution(ExplainExecution::new(cx.path.need("id")?)).await?;
    Ok(explanation.approval.filter(|item| item.suspended_at.0.0 == since))
}

fn closed() -> EngineError {
    EngineError::invalid_input(
        "this approval has already closed, so nothing has changed; open the execution to see the counted votes",
    )
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let (signal, verb) = answer(cx)?;
    let item = open(cx).await?.ok_or_else(closed)?;
    let keys = own_keys(cx, &item);
    let Some(first) = keys.first() else {
        return Err(Denial::VoteRefused.error("you are not an approver of this execution"));
    };

    let id = item.execution_id.plain();
    let waitpoints = ListPendingWaitpoints { execution_id: item.execution_id, after: None, limit: Some(1000) };
    // `counts` is true if the wait's condition accepts this vote. It may be waiting only for `approved`.
    let counts = cx.engine.list_pending_waitpoints(waitpoints).await?.entries.iter().any(|waitpoint| {
        let names = &waitpoint.required_signal_names;
        waitpoint.waitpoint_key == *first && (names.is_empty() || names.iter().any(|name| name == signal))
    });

    // With `until_rejected`, the wait ends once too few approvers are left. `spare` of them can reject before that.
    let is_final = item.until_rejected && signal == "rejected";
    let spare = item.waiting_for.len().saturating_sub(item.missing as usize);

    let body = html! {
        (super::subject(&item))
        p.soft {
            (wanted(&item)) ". "
            @if is_final && spare == 0 {
                "Your rejection ends the wait as rejected, and cannot be undone."
            } @else if is_final {
                "Your rejection cannot be undone. The wait ends as rejected after " (plural(spare as u64, "further rejection")) "."
            } @else if counts {
                "Your vote is passed to the handler, and cannot be undone."
            } @else {
                "Your vote is recorded, but the execution keeps waiting. To stop it, cancel the execution."
            }
        }
        @if keys.len() == 1 {
            input type="hidden" name="at" value=(first);
        } @else {
            (select("Vote as", "at", html! { @for key in &keys { option value=(key) { (key) } } }, ""))
        }
    };

    let line = command(&[&verb.to_lowercase(), &id, first, "--by", cx.caller.name()]);
    let heading = format!("{verb} {} {id}?", item.kind);
    let question = Confirm::new(heading, verb, cx.links.approvals(), body).command(line);
    Confirm { destroys: signal == "rejected", ..question }.reply(cx, Section::Approvals)
}

/// Handles the `POST` of a vote.
pub(super) async fn cast(cx: &Cx) -> Answer {
    let (signal, _) = answer(cx)?;
    let execution_id: ExecutionId = cx.path.need("id")?;
    let key = cx.form.raw("at").or(cx.query.raw("at")).ok_or_else(|| refused("at", &"choose an approver"))?;
    let said = match deliver(cx, execution_id, key, signal).await {
        Ok(said) => said,
        // The form was sent twice, and the first vote has succeeded.
        Err(_) if has_counted(cx, execution_id, key, signal).await? => {
            format!("You had already {signal} it, and that vote was counted.")
        }
        Err(error) => return Err(error),
    };
    Reply::done(cx.back(cx.links.approvals()), said)
}

/// Returns true if the caller has already cast this same vote on the wait in the URL.
async fn has_counted(cx: &Cx, id: ExecutionId, key: &str, signal: &str) -> EngineResult<bool> {
    let since = cx.query.need::<i64>("since")?;
    let own = (key, signal, cx.caller.name());
    if let Some(item) = open(cx).await? {
        return Ok(item.votes.iter().any(|it| it.counted && (&*it.waitpoint_key, &*it.vote, &*it.by) == own));
    }

    // The wait has closed, so look among the signals that it received.
    let wait = cx.engine.read_suspension(id).await?.filter(|wait| wait.created_at.0 == since);
    let mut votes = wait.iter().flat_map(|wait| &wait.signals);
    Ok(votes.any(|it| (&*it.waitpoint_key, &*it.signal.signal_name, &*it.signal.source_identity) == own))
}

/// Votes, and returns the message that says so.
async fn deliver(cx: &Cx, execution_id: ExecutionId, key: &str, signal: &str) -> EngineResult<String> {
    // Read the waitpoints first. If the same wait is still open afterwards, they cannot belong to a later wait.
    let args = ListPendingWaitpoints { execution_id, after: None, limit: Some(1000) };
    let waitpoints = cx.engine.list_pending_waitpoints(args).await?.entries;
    let item = open(cx).await?.ok_or_else(closed)?;
    let waitpoint = waitpoints.iter().find(|it| it.waitpoint_key == key && it.activated_at.is_some());
    let waitpoint = waitpoint.filter(|it| item.waiting_for.contains(&it.waitpoint_key));
    let waitpoint = waitpoint
        .ok_or_else(|| refused("at", &"this approver has already voted, or was not asked; reload the page"))?;

    let name = WaitpointName::Id(waitpoint.waitpoint_id);
    let lane = item.lane_id.clone();
    let mut vote = DeliverApproval::new(execution_id, lane, name, SignalId::new(), signal, cx.caller.name());
    cx.caller.name().clone_into(&mut vote.source_identity);
    let outcome = cx.engine.deliver_approval_signal(vote).await?;

    // The vote has been stored, so a failure of this read must not be reported as an error.
    let rest = match open(cx).await {
        Ok(Some(item)) => format!(" It still needs {}.", plural(item.missing.into(), "vote")),
        Ok(None) => " The execution continues.".to_owned(),
        Err(_) => String::new(),
    };
    let already = if matches!(outcome, SignalOutcome::Duplicate { .. }) { "had already " } else { "" };
    Ok(format!("You {already}{signal} {}.{rest}", item.kind))
}
