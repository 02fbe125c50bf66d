//! Finds the reasons outside an execution why it does not run: its lane, its budgets and quota, and the workers.
//!
//! Each reason is a `Blocker`, with a sentence for the operator and usually a command that helps. `Facts` holds the
//! records that the engine has loaded for this. A [quota](crate::record::limits) can block an execution by the limit of
//! its own key, such as a customer, or by the total across all keys.

use super::{Blocker, Cause, ENGINE, Facts, OPERATOR, Offer, WORKER};
use crate::capability::CapabilitySet;
use crate::ids::LaneId;
use crate::record::Execution;
use crate::record::limits::{LimitId, Total};
use crate::state::LaneState;

/// Adds the blockers of an execution that needs a claim. If `found` is still empty then, the execution is simply
/// queued.
pub(super) fn add(execution: &Execution, facts: &Facts, total: Option<&Total>, found: &mut Vec<Blocker>) {
    let lane = execution.lane_id.as_str();
    // Without `--`, the command line would read a name that starts with a dash as an option.
    let positional: &[&str] = if lane.starts_with('-') { &["--", lane] } else { &[lane] };
    if let Some((state, reason)) = &facts.lane
        && let Some(cause) = lane_stop(*state)
    {
        let blocker = Blocker::new(cause, OPERATOR, format!("lane {lane} is {state}"));
        found.push(blocker.because(reason.as_deref()).help(&[&["lane", "resume"][..], positional].concat()));
    }

    found.extend(limits(execution, facts, total));

    let lack = lack_of_workers(&execution.lane_id, &execution.spec.kind, &execution.spec.requirements, &facts.workers);
    // Busy workers matter only if the execution could run now. A slot may be free by the end of a delay or a wait.
    let is_due = execution.vector().is_eligible() || execution.vector().is_active();
    if let Some((cause, detail)) = lack.filter(|(cause, _)| is_due || *cause != Cause::WorkersBusy) {
        found.push(Blocker::new(cause, OPERATOR, detail).help(&["workers", &format!("--lane={lane}")]));
    }

    if found.is_empty() {
        let detail = format!("it waits for its turn in lane {lane}, at priority {}", execution.priority);
        found.push(Blocker::new(Cause::Queued, WORKER, detail).help(&[&["describe-lane"][..], positional].concat()));
    }
}

/// Returns the cause if workers cannot claim from a lane in this state.
pub fn lane_stop(state: LaneState) -> Option<Cause> {
    (!state.hands_out()).then_some(if state == LaneState::Paused { Cause::LanePaused } else { Cause::LaneDisabled })
}

/// Explains why none of a lane's workers can take a task, or returns `None` if one can.
///
/// It filters the workers by one condition after another, and reports the condition that removes the last of them.
pub fn lack_of_workers(lane: &LaneId, kind: &str, required: &CapabilitySet, all: &[Offer]) -> Option<(Cause, String)> {
    let mut left: Vec<_> = all.iter().collect();
    let mut leaves_none = |fits: &dyn Fn(&Offer) -> bool| {
        left.retain(|worker| fits(worker));
        left.is_empty()
    };
    Some(if all.is_empty() {
        let needs = if required.is_empty() { String::new() } else { format!(" and offers {}", required.to_csv()) };
        (Cause::NoWorker, format!("no worker serves lane {lane}; start one that handles {kind}{needs}"))
    } else if leaves_none(&|worker| required.is_subset_of(&worker.capabilities)) {
        let lacks = all.iter().map(|worker| required.missing_from(&worker.capabilities));
        let least = lacks.min_by_key(|names| names.matches(',').count()).unwrap_or_default();
        (
            Cause::CapabilityMissing,
            format!(
                "no worker of lane {lane} offers the capabilities {}; the closest match lacks {least}",
                required.to_csv()
            ),
        )
    } else if leaves_none(&|worker| worker.kinds.is_empty() || worker.kinds.iter().any(|known| known == kind)) {
        (Cause::NoWorkerForKind, format!("no worker of lane {lane} that can claim it has a handler for {kind}"))
    } else if leaves_none(&|worker| !worker.is_resting) {
        (Cause::WorkersDraining, "every worker that can run it is draining or unhealthy".to_owned())
    } else if leaves_none(&|worker| !worker.is_full) {
        (Cause::WorkersBusy, "no worker that can run it has a free slot".to_owned())
    } else {
        return None;
    })
}

/// Returns the blocker of a limit that an operator has stopped. `word` is `budget` or `quota`.
fn stopped(word: &str, id: &str) -> Blocker {
    Blocker::new(Cause::LimitStopped, OPERATOR, format!("{word} {id} is stopped"))
        .of_limit(id)
        .help(&[word, "resume", id])
}

/// Returns the blockers in the execution's budgets and quota.
///
/// It checks every limit, because the execution is marked as waiting only after a worker has tried to claim it.
fn limits(execution: &Execution, facts: &Facts, total: Option<&Total>) -> Vec<Blocker> {
    let mut found = Vec::new();
    add_budgets(facts, &mut found);
    add_quota(execution, facts, total, &mut found);
    add_limit_queue(execution, facts, &mut found);
    found
}

/// Adds the budgets that are stopped or used up. A budget without `created_at` is not defined, and limits nothing.
fn add_budgets(facts: &Facts, found: &mut Vec<Blocker>) {
    for budget in facts.budgets.iter().filter(|budget| budget.head.created_at.is_some()) {
        if budget.is_stopped() {
            found.push(stopped("budget", &budget.id.to_string()));
        }

        let Some((dimension, limit)) = budget.spent().and_then(|name| budget.terms.hard_limits.get_key_value(name))
        else {
            continue;
        };
        let id = budget.id.to_string();
        let taken = budget.taken(dimension);
        let held = taken - budget.used(dimension);

        let mut detail = format!("budget {id} allows no more {dimension}: usage is at {taken} of {limit}");
        detail.extend((held > 0).then(|| format!(", of which {held} are reservations that a reset does not clear")));
        detail.extend(budget.closed.as_ref().map(|_| ", and it has rejected spending that would exceed the limit"));
        detail.push_str("; raise the limit or reset the budget");
        found.push(
            Blocker::new(Cause::BudgetSpent, OPERATOR, detail)
                .of_limit(&id)
                .until(budget.next_reset_at)
                .help(&["budget", "reset", &id]),
        );
    }
}

/// Returns the id of the execution's quota policy, and the words that name that policy or the execution's key in it.
fn quota_names(execution: &Execution, facts: &Facts) -> (String, String) {
    let policy_id = execution.quota_policy_id().map_or_default(|id| id.to_string());
    let subject = facts.quota_key.as_ref().map_or_else(|| format!("quota {policy_id}"), ToString::to_string);
    (policy_id, subject)
}

/// Adds the quota if it is stopped, or has reached its concurrency or rate limit.
fn add_quota(execution: &Execution, facts: &Facts, total: Option<&Total>, found: &mut Vec<Blocker>) {
    let Some(quota) = facts.quota.as_ref().filter(|quota| quota.head.created_at.is_some()) else { return };
    let (policy_id, subject) = quota_names(execution, facts);
    if quota.is_stopped() {
        found.push(stopped("quota", &policy_id));
        return;
    }

    // Suggests a limit that is high enough for this execution and all that are ahead of it.
    let raise = |cause, detail: String, option, used: u64| {
        let limit = used.saturating_add(facts.ahead + 1).to_string();
        let words = quota_command(facts, &policy_id, ["update", "set"], &[option, &limit]);
        Blocker::new(cause, OPERATOR, detail).of_limit(&policy_id).behind(facts.ahead).help(&words)
    };

    // An execution that already holds one of the quota's slots is not kept back by the concurrency limit.
    let holds_slot = execution.admission().seated;
    if quota.active >= quota.cap() && !holds_slot {
        let detail = format!("{subject} has {} of {} slots taken", quota.active, quota.cap());
        found.push(raise(Cause::ConcurrencyLimit, detail, "--max-concurrent", quota.active));
    }
    if let Some(at) = quota.rate_frees_behind(facts.ahead, facts.now) {
        let detail = format!("{subject} limits starts to {} per {} s", quota.terms.rate, quota.terms.window_seconds);
        let blocker = raise(Cause::RateLimit, detail, "--max-requests-per-window", quota.in_window(facts.now));
        found.push(blocker.until(Some(at)));
    }
    if let Some(total) = total {
        add_total(execution, facts, total, found);
    }
}

/// Explains an execution that still waits for a limit although that limit is not used up.
fn add_limit_queue(execution: &Execution, facts: &Facts, found: &mut Vec<Blocker>) {
    let Some(limit) = execution.admission().waits_for else { return };

    let awaited = facts.budgets.iter().find(|budget| limit == LimitId::Budget(budget.id));
    if let Some(budget) = awaited.filter(|budget| budget.admits() && budget.is_pacing()) {
        let id = budget.id.to_string();
        let detail = format!("it is waiting until budget {id} has enough left for its reservation");
        let blocker = Blocker::new(Cause::BudgetReserved, ENGINE, detail).of_limit(&id);
        found.push(blocker.because(execution.blocking_detail.as_deref()).help(&["budget", "show", &id]));
    }
    if !found.is_empty() {
        return;
    }

    // No limit is in the way any more, so the execution has only not been woken yet.
    let queue = |of: String| {
        let detail = format!("{of} has capacity again and is starting the waiting executions in order");
        Blocker::new(Cause::LimitQueue, ENGINE, detail)
    };
    found.push(match limit {
        LimitId::Budget(id) => {
            queue(format!("budget {id}")).of_limit(&id.to_string()).help(&["budget", "show", &id.to_string()])
        }
        LimitId::Quota(_) => {
            let (policy_id, subject) = quota_names(execution, facts);
            let words = quota_command(facts, &policy_id, ["show", "show"], &[]);
            queue(subject).of_limit(&policy_id).help(&words).behind(facts.ahead)
        }
    });
}

/// Adds the blockers in the quota policy's *total*, its concurrency and rate limits across all quota keys.
fn add_total(execution: &Execution, facts: &Facts, total: &Total, found: &mut Vec<Blocker>) {
    let load = &total.load;
    let id = total.load.id.to_string();
    let raise = |cause, detail: String, option: &str, used: u64| {
        let limit = used.saturating_add(load.head.waiting.max(1)).to_string();
        let detail = format!("{detail}; quota keys waiting for their turn: {}", load.head.waiting);
        Blocker::new(cause, OPERATOR, detail).of_limit(&id).help(&["quota", "update", &id, option, &limit])
    };

    if total.counting.is_some() {
        let detail = format!("quota {id} has a new total limit and is still counting the running executions");
        found.push(Blocker::new(Cause::LimitQueue, ENGINE, detail).of_limit(&id).help(&["quota", "show", &id]));
    } else if load.active >= load.cap() && !execution.admission().seated {
        let detail = format!("quota {id} has {} of {} slots taken across all keys", load.active, load.cap());
        found.push(raise(Cause::ConcurrencyLimit, detail, "--total-max-concurrent", load.active));
    }

    if let Some(at) = load.rate_frees_at(facts.now) {
        let detail = format!(
            "quota {id} limits starts to {} per {} s across all keys",
            load.terms.rate, load.terms.window_seconds
        );
        let blocker = raise(Cause::RateLimit, detail, "--total-max-requests-per-window", load.in_window(facts.now));
        found.push(blocker.until(Some(at)));
    }
}

/// Returns the arguments of a `leasehold quota` command. It acts on the execution's quota key if there is one, and
/// otherwise on the policy. `verbs` has the verb for a policy, and then the verb for a key.
fn quota_command<'a>(facts: &'a Facts, id: &'a str, verbs: [&'a str; 2], options: &[&'a str]) -> Vec<&'a str> {
    match facts.quota_key.as_ref().map(|key| &*key.name) {
        None => [&["quota", verbs[0], id][..], options].concat(),
        Some(key) if key.starts_with('-') => [&["quota", "key", verbs[1], id][..], options, &["--", key]].concat(),
        Some(key) => [&["quota", "key", verbs[1], id, key][..], options].concat(),
    }
}
