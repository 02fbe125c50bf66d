//! Answers the question "why does this execution not run?", for `leasehold explain`, the dashboard and the findings.
//!
//! The engine loads the `Facts` and the `Tree` of an execution, and the pure function `explain_in` turns them into an
//! `Explanation`. That lists *blockers*, which keep the execution from running, and warnings about what it left behind.
//! Both have a stable `Cause`, a sentence, and usually a command that helps. The most direct blocker comes first.
//!
//! | File | Looks at |
//! |---|---|
//! | `own` | The execution's own state, its suspension and its flow |
//! | `steps` | The sleeps, backoffs, children and messages that a workflow waits for |
//! | `around` | Its lane, its budgets and quota, and the workers |
//! | `mailbox` | The messages ahead of it, and a pause of its mailbox |
//! | `tree` | Its parent, children and predecessor, and the advice on a replay |
//! | `review` | Its journal, for undos that failed and work that a replay would skip |
//! | `brief` | Only its record, for lists that cannot afford further reads |

mod around;
mod brief;
mod cause;
mod mailbox;
mod own;
mod review;
mod steps;
mod tree;

pub use crate::text::quoted;
pub use around::{lack_of_workers, lane_stop};
pub use brief::{due_at, waiting};
pub use cause::{Cause, Need, Topic};
pub use mailbox::{actor_command, mailbox_pause};
pub use own::is_waitpoint_detail;
pub use review::Review;
pub use tree::{Tree, has_failed, needs_review};

use crate::capability::CapabilitySet;
use crate::envelope::readable;
use crate::flow::SlotState;
use crate::ids::ExecutionId;
use crate::record::flow::{Flow, Member};
use crate::record::limits::{Budget, LimitId, Quota, QuotaKey};
use crate::record::{Execution, Waits};
use crate::state::{LaneState, OwnershipState, PublicState};
use crate::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The most *upstreams*, the flow members that an execution depends on, that an explanation names.
pub const UPSTREAMS_MAX: usize = 10;

/// The most executions that an explanation counts ahead of this one in a quota's queue.
pub const AHEAD_MAX: u64 = 10_000;

/// The response of `explain_execution`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Explanation {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its state.
    pub state: PublicState,
    /// One sentence on its state.
    pub summary: String,
    /// A label to show instead of the state, such as `waiting for a message`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// The time at which it expires, whatever it waits for.
    pub deadline_at: Option<Rfc3339>,
    /// Everything that keeps the execution from running, most direct cause first. Empty if it is running or completed.
    pub blockers: Vec<Blocker>,
    /// The budgets and the quota policy that it is attached to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<AttachedLimit>,
    /// The approval that it waits for, with the votes so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<crate::approval::PendingApproval>,
    /// Problems that a finished execution left behind, such as a failed undo or unread messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Blocker>,
    /// The step from which a replay does the reversed work again, if a plain replay is refused. All later steps run
    /// again too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay_from: Option<ReplayFrom>,
}

/// The step from which a replay should run all steps again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReplayFrom {
    /// The `from` of `replay_steps`.
    pub seq: u64,
    /// The name of the step.
    pub name: String,
}

impl ReplayFrom {
    /// Returns the option of `leasehold replay` that starts at this step.
    fn option(&self) -> String {
        format!("--from={}", self.name)
    }
}

/// A budget or a quota policy that an execution names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AttachedLimit {
    /// `budget` or `quota`.
    pub kind: String,
    /// Its id.
    pub id: String,
    /// Its name, if it was created under one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// False if nothing has this id. It then limits nothing.
    pub exists: bool,
    /// The key to which a quota policy applies its limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl AttachedLimit {
    /// Describes one of the execution's limits. A limit's record without a creation time has no definition.
    fn of(limit: LimitId, facts: &Facts) -> Self {
        let (kind, head) = match limit {
            LimitId::Budget(id) => ("budget", facts.budgets.iter().find(|one| one.id == id).map(|budget| budget.head)),
            LimitId::Quota(_) => ("quota", facts.quota.as_ref().map(|quota| quota.head)),
        };
        let exists = head.is_some_and(|head| head.created_at.is_some());
        let key = facts.quota_key.as_ref().filter(|_| matches!(limit, LimitId::Quota(_)));
        let key = key.map(|key| key.name.to_string());
        Self { kind: kind.to_owned(), id: limit.uuid().to_string(), name: None, exists, key }
    }
}

impl std::fmt::Display for AttachedLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let lack = if self.exists { "" } else { ", which does not exist and limits nothing" };
        let key = self.key.as_ref().map_or_default(|key| format!("key {key:?} of "));
        write!(f, "{key}{} {}{lack}", self.kind, self.name.as_ref().unwrap_or(&self.id))
    }
}

/// One thing that keeps an execution from running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Blocker {
    /// A stable code, such as `lane_paused`. Later versions may add codes.
    pub cause: String,
    /// The facts, for people.
    pub detail: String,
    /// The party that can change it: `operator`, `approver`, `application`, `worker` or `engine`.
    pub owner: String,
    /// The time at which it may change by itself.
    pub changes_at: Option<Rfc3339>,
    /// The command that helps, quoted for a POSIX shell.
    pub command: Option<String>,
    /// The number of a quota policy's waiters that go first, counted up to 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ahead: Option<u64>,
    /// The budget or quota policy that it describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_id: Option<String>,
}

// The values of `Blocker::owner`.
const OPERATOR: &str = "operator";
const APPROVER: &str = "approver";
const APPLICATION: &str = "application";
const WORKER: &str = "worker";
const ENGINE: &str = "engine";

impl Blocker {
    fn new(cause: Cause, owner: &str, detail: impl Into<String>) -> Self {
        Self {
            cause: cause.as_str().into(),
            detail: detail.into(),
            owner: owner.into(),
            changes_at: None,
            command: None,
            ahead: None,
            limit_id: None,
        }
    }

    /// Appends the reason that somebody gave.
    fn because(mut self, reason: Option<&str>) -> Self {
        self.detail
            .extend(reason.filter(|reason| !reason.is_empty()).into_iter().flat_map(|reason| [": ", readable(reason)]));
        self
    }

    /// Appends the number of executions that are ahead in the quota's queue.
    fn behind(mut self, ahead: u64) -> Self {
        self.ahead = Some(ahead);
        let ahead = match ahead {
            0 => "no waiter is".to_owned(),
            1 => "1 waiter is".to_owned(),
            AHEAD_MAX => format!("at least {ahead} waiters are"),
            _ => format!("{ahead} waiters are"),
        };
        self.detail.extend(["; ", &ahead, " ahead"]);
        self
    }

    /// Names the budget or quota policy that the blocker describes.
    fn of_limit(self, id: &str) -> Self {
        Self { limit_id: Some(id.to_owned()), ..self }
    }

    /// Sets the time at which the blocker may end by itself.
    fn until(self, at: Option<TimestampMs>) -> Self {
        Self { changes_at: at.map(Rfc3339), ..self }
    }

    /// Suggests the command `leasehold` with these arguments.
    fn help(self, words: &[&str]) -> Self {
        Self { command: Some(command_line(words)), ..self }
    }
}

/// Returns a call of `leasehold` for a POSIX shell.
pub fn command_line(words: &[&str]) -> String {
    let words: Vec<_> = words.iter().copied().map(quoted).collect();
    format!("leasehold {}", words.join(" "))
}

/// A worker that serves the execution's lane.
#[derive(Clone, Debug)]
pub struct Offer {
    /// Its capabilities.
    pub capabilities: CapabilitySet,
    /// The kinds that it handles; empty if unknown.
    pub kinds: Vec<String>,
    /// True if every slot is taken.
    pub is_full: bool,
    /// True if it drains or is unhealthy.
    pub is_resting: bool,
}

/// Everything that the engine has loaded for an explanation, apart from the execution's record and its `Tree`.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The time.
    pub now: TimestampMs,
    /// The expiry of its lease, including a renewal that the partition's owner has confirmed but not stored yet.
    pub lease_expires_at: Option<TimestampMs>,
    /// Its waits.
    pub waits: Option<Arc<Waits>>,
    /// Its flow, and its record as a member of that flow.
    pub flow: Option<(Arc<Flow>, Arc<Member>)>,
    /// The first upstreams whose dependency [matters], with their names.
    pub upstreams: Vec<(String, Arc<Execution>)>,
    /// The number of all such upstreams.
    pub upstream_count: usize,
    /// The state of its lane with the operator's reason, if one was set.
    pub lane: Option<(LaneState, Option<String>)>,
    /// The budgets of its policy.
    pub budgets: Vec<Arc<Budget>>,
    /// Its quota policy. If it has a quota key, this is that key's quota with the policy's current limits.
    pub quota: Option<Arc<Quota>>,
    /// Its key of the quota policy.
    pub quota_key: Option<QuotaKey>,
    /// The number of executions that wait for that quota ahead of it, up to [`AHEAD_MAX`].
    pub ahead: u64,
    /// The workers of its lane.
    pub workers: Vec<Offer>,
}

impl Facts {
    /// Returns true if the execution has yet to be claimed, so that lane, limits and workers matter.
    pub fn needs_claim(&self, execution: &Execution) -> bool {
        let is_leased = execution.vector().ownership_state() == OwnershipState::Leased;
        !(execution.vector().is_terminal() || is_leased && self.lease_expires_at > Some(self.now))
    }
}

/// Returns true if a dependency in this state explains the execution's state.
pub fn matters(execution: &Execution, slot: Option<SlotState>) -> bool {
    matches!(
        (execution.vector().public_state(), slot),
        (PublicState::WaitingChildren, Some(SlotState::Unsatisfied))
            | (PublicState::Skipped, Some(SlotState::Impossible))
    )
}

/// Explains an execution.
pub fn explain(execution: &Execution, facts: &Facts) -> Explanation {
    explain_in(execution, facts, &Tree::default())
}

/// Explains an execution with its journal and its relatives.
pub fn explain_in(execution: &Execution, facts: &Facts, tree: &Tree) -> Explanation {
    let state = execution.vector().public_state();
    let since = Rfc3339(execution.last_transition_at);
    let mut blockers = own::blockers(execution, facts, tree);
    let summary = match &execution.lease {
        _ if facts.needs_claim(execution) => {
            around::add(execution, facts, tree.total.as_ref(), &mut blockers);
            format!("does not run; {state} since {since}")
        }
        Some(lease) if state == PublicState::Active => {
            format!("runs on worker {} ({}) since {since}", lease.worker_id, lease.worker_instance_id)
        }
        _ => format!("ended as {state} at {since}"),
    };

    let deadline_at = execution.expires_at().filter(|_| !execution.vector().is_terminal()).map(Rfc3339);
    let budgets = execution.budget_ids().iter().copied().map(LimitId::Budget);
    let limits = budgets.chain(execution.quota_policy_id().map(LimitId::Quota));
    let limits = limits.map(|limit| AttachedLimit::of(limit, facts)).collect();
    let mut explanation = Explanation {
        execution_id: execution.id,
        state,
        summary,
        waiting: waiting(execution),
        deadline_at,
        blockers,
        limits,
        approval: None,
        warnings: Vec::new(),
        replay_from: None,
    };

    // These come last, because they also extend the blockers found above.
    tree::add(execution, tree, &mut explanation);
    mailbox::add(execution, tree, &mut explanation);
    explanation
}
