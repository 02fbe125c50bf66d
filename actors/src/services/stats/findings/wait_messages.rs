//! Builds the text and the suggested command for each finding about waiting work.
//!
//! `waits.rs` decides which waiting executions need attention, and passes its conclusion here as a [`Verdict`].

use super::wording::{counted, finding, rough};
use crate::shared::meters::waits::Backlog;
use leasehold_contract::{Finding, Severity};
use leasehold_core::explain::{Cause, Need};
use leasehold_core::ids::LaneId;
use leasehold_core::record::limits::LimitId;
use leasehold_core::steps::UNDO_TAG;

/// Identifies one finding. Classes of waiting executions with the same verdict are added up.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Verdict {
    /// A cause that needs a person, or `WorkersBusy` or `Unwinding` once it lasts too long.
    pub cause: Cause,
    pub lane: Option<LaneId>,
    pub kind: Option<String>,
    pub limit: Option<LimitId>,
}

/// Builds the finding for a verdict. `limit_name` is shown instead of the limit's id, if given.
pub(super) fn of_wait(verdict: Verdict, Backlog { count, oldest_ms }: Backlog, limit_name: Option<&str>) -> Finding {
    let cause = verdict.cause;
    let age = rough(oldest_ms);
    let lane = verdict.lane.as_ref().map_or("", LaneId::as_str);
    let kind = verdict.kind.as_deref().unwrap_or_default();
    let limit = if matches!(verdict.limit, Some(LimitId::Quota(_))) { "quota" } else { "budget" };
    let subject = verdict.limit.map(|limit| limit.uuid().to_string());
    let id = subject.as_deref().unwrap_or_default();
    let in_lane = format!("--lane={lane}");
    let name = limit_name.unwrap_or(id);
    let undos = format!("--tag={}={}", UNDO_TAG.0, UNDO_TAG.1);
    let workers = vec!["workers", &in_lane];
    let search = vec!["search", "--waits-for", cause.as_str()];

    // These defaults suit most causes.
    let mut detail =
        format!("{} for {age}.", counted(count, "execution has been waiting", "executions are waiting, the oldest"));
    let mut severity = if cause.need() == Need::Decision { Severity::Notice } else { Severity::Warning };
    let mut code = cause.as_str();

    let (summary, command) = match cause {
        Cause::NoWorker => (format!("No worker serves the lane `{lane}`."), workers),
        Cause::CapabilityMissing => {
            (format!("No worker of the lane `{lane}` has the capabilities for {kind}."), workers)
        }
        Cause::NoWorkerForKind => (format!("No worker of the lane `{lane}` has a handler for {kind}."), workers),
        Cause::HandlerMissing => (format!("Workers of the lane `{lane}` lack a handler for {kind}."), vec!["tasks"]),
        Cause::WorkersDraining => (
            format!("All workers for {kind} in the lane `{lane}` are paused, on standby, draining or unhealthy."),
            workers,
        ),
        Cause::WorkersBusy => {
            code = "lane_behind";
            (format!("The lane `{lane}` is behind."), workers)
        }
        Cause::LanePaused => (format!("The lane `{lane}` is paused."), vec!["lane", "resume", "--", lane]),
        Cause::LaneDisabled => (format!("The lane `{lane}` is disabled."), vec!["lane", "resume", "--", lane]),
        Cause::BudgetSpent => (format!("The budget {name} is spent."), vec![limit, "show", id]),
        Cause::LimitStopped => (format!("The {limit} {name} is stopped."), vec![limit, "resume", id]),
        Cause::StepMisused => {
            (format!("{kind} has a bug or misuses a step, and is waiting for you to deploy a fix."), search)
        }
        Cause::StepUnstored => {
            detail += " Its result cannot be stored, or it has a bug and allows no retry. Whatever effect it had has \
                       happened, and cancelling will not undo it. Deploy a fix, then run \
                       `leasehold promote ID --now` to repeat the step with the same idempotency key.";
            (format!("A step of {kind} has run, but has no stored result."), search)
        }
        Cause::CodecFailing => {
            detail += " An encryption key or the storage for large values is unavailable; `leasehold explain` shows \
                       the worker's report.";
            (format!("A worker's codec cannot read or store the values of {kind}."), search)
        }
        Cause::ApprovalMissing => ("Executions are waiting for approval.".to_owned(), vec!["approvals"]),
        Cause::NeedsReview => ("Executions are waiting for an operator's review.".to_owned(), search),
        Cause::Held => ("An operator has put executions on hold.".to_owned(), search),
        Cause::UndoFailed => {
            severity = Severity::Failure;
            "Fix the cause, then replay the undo.".clone_into(&mut detail);
            let subject = counted(count, "finished execution has", "finished executions have");
            (
                format!("{subject} a step that its undo did not reverse."),
                vec!["search", &undos, "--state=failed,expired,cancelled"],
            )
        }
        Cause::Unwinding => {
            let effect = "Until this undo finishes or is cancelled, it blocks the execution's remaining undos, replays \
                 and successors.";
            code = "undo_late";
            effect.clone_into(&mut detail);
            (format!("An undo in the lane `{lane}` is still open after {age}."), vec!["search", &undos, "--state=open"])
        }
        _ => (format!("Work is {}.", code.replace('_', " ")), search),
    };

    let mut found = finding(code, severity, summary, detail, &command);
    found.count = count;
    found.lane_id = verdict.lane;
    found.kind = verdict.kind;
    found.subject = subject;
    found
}
