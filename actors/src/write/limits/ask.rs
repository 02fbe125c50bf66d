//! Asks budgets and quota policies whether the executions that a claim has chosen may start.
//!
//! Limits live in other partitions than their executions, so a claim must send them commands before it can lease
//! anything. A quota admits an execution by reserving a slot for it, and returns a ticket that the claim can use once.
//! An audit later frees any slot whose execution is not running. The [parent module](super) describes the whole
//! protocol.

use crate::env::Env;
use crate::env::store_error::engine_error;
use crate::write::admission_queue::{AdmissionResults, QueuePosition, Release, Request};
use crate::write::router::Router;
use futures::future::join_all;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::limits::{AdmissionResult, ApplyEffects, CheckBudget, Refusal, TakeKeySlots, TakeSlots};
use leasehold_core::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use leasehold_core::record::limits::{Budget, Effect, LimitId};
use leasehold_core::record::{Execution, Record};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Returns an admission result for each execution, with one request to each limit.
///
/// Budgets are checked first, because that check reserves nothing that would have to be released. With a `position` in
/// the [admission queue](crate::write::admission_queue), the quota requests wait for this node's more urgent claims.
pub(crate) async fn admission_results(
    env: &Env,
    router: &Router,
    executions: &[Arc<Execution>],
    position: Option<Arc<QueuePosition>>,
) -> AdmissionResults {
    let ids: BTreeSet<_> = executions.iter().flat_map(|execution| execution.budget_ids()).copied().collect();
    let check = |id| async move { (id, check_budget(env, router, id, executions).await) };
    let budgets = BTreeMap::from_iter(join_all(ids.into_iter().map(check)).await);

    // A result is `Err` if the check failed, `Ok(Err)` for a refusal, and `Ok(Ok)` with any ticket for an admission.
    let mut admission_results = Vec::new();
    let mut quotas = BTreeMap::<QuotaPolicyId, Vec<_>>::new();
    for execution in executions {
        let refusal = execution.budget_ids().iter().find_map(|id| match &budgets[id] {
            Ok(closed) => closed.as_ref()?.refusal_of(execution).map(Ok),
            Err(error) => Some(Err(error.clone())),
        });
        match (refusal.or_else(|| execution.quota_key().err().map(Err)), execution.quota_policy_id()) {
            (Some(refusal), _) => admission_results.push((execution.id, refusal.map(Err))),
            (None, Some(id)) => quotas.entry(id).or_default().push(execution.clone()),
            (None, None) => admission_results.push((execution.id, Ok(Ok(None)))),
        }
    }

    // Queue all quota requests before dropping the claim's own position, so that later claims cannot overtake them.
    let enter = |(id, executions): (QuotaPolicyId, Vec<_>)| {
        let (reply_to, release) = oneshot::channel();
        let waiting = position
            .as_ref()
            .map(|position| (position.request(id, Request { executions: executions.clone(), reply_to }), release));
        take_slots(env, router, id, executions, waiting)
    };
    let takes: Vec<_> = quotas.into_iter().map(enter).collect();
    drop(position);

    admission_results.extend(join_all(takes).await.into_iter().flatten());
    admission_results
}

/// A budget that is spent or stopped.
struct Closed {
    refusal: Refusal,
    /// The budget's record. It is loaded only if an execution has already started, and so may be allowed to finish.
    budget: Option<Arc<Budget>>,
}

impl Closed {
    /// Returns the budget's refusal, unless the budget lets this execution finish the work that it has begun.
    fn refusal_of(&self, execution: &Execution) -> Option<Refusal> {
        let passes = self.budget.as_ref().is_some_and(|budget| budget.lets_finish(execution));
        (!passes).then(|| self.refusal.clone())
    }
}

/// Returns the state of a budget that refuses work, or `None` if it admits all work.
async fn check_budget(
    env: &Env,
    router: &Router,
    id: BudgetId,
    executions: &[Arc<Execution>],
) -> EngineResult<Option<Closed>> {
    let limit = LimitId::Budget(id);
    let home = limit.home(&env.options.partitions);
    let Some(refusal) = router.submit(CheckBudget { home, id }).await? else { return Ok(None) };

    let may_pass = |execution: &Arc<Execution>| execution.is_under_way() && execution.budget_ids().contains(&id);
    if !executions.iter().any(may_pass) {
        return Ok(Some(Closed { refusal, budget: None }));
    }

    let loaded = env.backend.load(home, &[limit.key()], &[]).await;
    let loaded = loaded.map_err(|error| engine_error("load", env.backend.tag(), error))?;
    Ok(Some(Closed { refusal, budget: loaded.records.iter().flatten().find_map(Record::named) }))
}

/// Waits in the admission queue, then requests slots from a quota policy.
///
/// When several requests are released together, one of them sends the whole batch and distributes the results.
async fn take_slots(
    env: &Env,
    router: &Router,
    id: QuotaPolicyId,
    own: Vec<Arc<Execution>>,
    waiting: Option<(QueuePosition, oneshot::Receiver<Release>)>,
) -> AdmissionResults {
    let (position, release) = waiting.unzip();
    let mut others = Vec::new();
    if let Some((position, release)) = position.as_ref().zip(release) {
        match position.wait(&*env.clock, release).await {
            Ok(Release::Send(along)) => others = along,
            Ok(Release::Decided(admission_results)) => return admission_results,
            // The partition that was sending the batch has stopped.
            Err(_) => {
                let unknown =
                    |execution: &Arc<Execution>| (execution.id, Err(EngineError::OutcomeUnknown { op: "admission" }));
                return own.iter().map(unknown).collect();
            }
        }
    }

    let mut all: Vec<_> = own.iter().chain(others.iter().flat_map(|other| &other.executions)).collect();
    // The quota decides in this order, so the most urgent executions get its last slots.
    all.sort_by_key(|execution| execution.rank());
    let answers = BTreeMap::from_iter(send(env, router, id, &all).await);

    let results_for = |executions: &[Arc<Execution>]| -> AdmissionResults {
        executions.iter().filter_map(|execution| Some((execution.id, answers.get(&execution.id)?.clone()))).collect()
    };
    for Request { executions, reply_to } in others {
        // If that claim was cancelled meanwhile, an audit frees its slots.
        drop(reply_to.send(Release::Decided(results_for(&executions))));
    }
    results_for(&own)
}

/// Sends one command for all keys of a policy.
async fn send(env: &Env, router: &Router, policy: QuotaPolicyId, executions: &[&Arc<Execution>]) -> AdmissionResults {
    let home = LimitId::Quota(policy).home(&env.options.partitions);
    let mut takes = BTreeMap::new();
    for execution in executions {
        // An execution with an unreadable key was already given an error.
        let (Some(id), Ok(key)) = (execution.quota_id(), execution.quota_key()) else { continue };
        let take = takes.entry(id).or_insert(TakeSlots { home, id, asks: Vec::new(), ranks: None, key });
        take.asks.push((execution.id, execution.admission()));
        take.ranks.get_or_insert_default().push(execution.rank());
    }

    let takes: Vec<_> = takes.into_values().collect();
    if takes.iter().any(|take| take.key.is_some()) {
        match router.submit(TakeKeySlots { home, takes: takes.clone() }).await {
            // Fall back to one command per key, because a corrupt key must not block the others.
            Err(error) if !error.is_retryable() && !matches!(error.root(), EngineError::Timeout { .. }) => {
                tracing::debug!(quota_policy = %policy, %error, "falling back to one request per quota key");
            }
            taken => return assign(&takes, taken),
        }
    }

    let alone = |take: TakeSlots| async move {
        let taken = router.submit(take.clone()).await;
        assign(&[take], taken)
    };
    join_all(takes.into_iter().map(alone)).await.into_iter().flatten().collect()
}

/// Pairs each execution with its result. If the command failed, they all get the error.
fn assign(takes: &[TakeSlots], taken: EngineResult<Vec<AdmissionResult>>) -> AdmissionResults {
    let ids = takes.iter().flat_map(|take| &take.asks).map(|(id, _)| *id);
    match taken {
        Ok(taken) => ids.zip(taken.into_iter().map(Ok)).collect(),
        Err(error) => ids.map(|id| (id, Err(error.clone()))).collect(),
    }
}

/// Requests an immediate audit of a slot that its claim did not use, so that it is freed early.
pub(crate) async fn request_audit(env: &Env, router: &Router, quota: QuotaPolicyId, execution_id: ExecutionId) {
    let home = LimitId::Quota(quota).home(&env.options.partitions);
    if let Err(error) = router.submit(ApplyEffects { home, effects: vec![Effect::Doubt(quota, execution_id)] }).await {
        tracing::debug!(%execution_id, %error, "could not release an unused quota slot; the next audit releases it");
    }
}
