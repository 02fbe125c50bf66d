//! Obtains the rulings of budgets and quota policies.

use crate::env::Env;
use crate::env::store_error::engine_error;
use crate::write::line::{Place, Request, Rulings, Word};
use crate::write::router::Router;
use futures::future::join_all;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::limits::{ApplyEffects, CheckBudget, Refusal, Ruling, TakeKeySlots, TakeSlots};
use leasehold_core::format::Format;
use leasehold_core::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use leasehold_core::record::limits::{Budget, Effect, LimitId};
use leasehold_core::record::{Execution, Record};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::oneshot;

/// Returns a ruling for each execution, with one request to each limit. Budgets go first, because they hold nothing.
///
/// A claim with a place reaches its quotas behind the more urgent claims of the node.
pub(crate) async fn rulings(
    env: &Env,
    router: &Router,
    executions: &[Arc<Execution>],
    place: Option<Arc<Place>>,
) -> Rulings {
    let ids: BTreeSet<_> = executions.iter().flat_map(|execution| execution.budget_ids()).copied().collect();
    let check = |id| async move { (id, check_budget(env, router, id, executions).await) };
    let budgets = BTreeMap::from_iter(join_all(ids.into_iter().map(check)).await);
    let (mut rulings, mut quotas) = (Vec::new(), BTreeMap::<QuotaPolicyId, Vec<_>>::new());
    for execution in executions {
        let refusal = execution.budget_ids().iter().find_map(|id| match &budgets[id] {
            Ok(closed) => closed.as_ref()?.refusal_of(execution).map(Ok),
            Err(error) => Some(Err(error.clone())),
        });
        match (refusal.or_else(|| execution.quota_key().err().map(Err)), execution.quota_policy_id()) {
            (Some(refusal), _) => rulings.push((execution.id, refusal.map(Err))),
            (None, Some(id)) => quotas.entry(id).or_default().push(execution.clone()),
            (None, None) => rulings.push((execution.id, Ok(Ok(None)))),
        }
    }
    let enter = |(id, executions): (QuotaPolicyId, Vec<_>)| {
        let (port, word) = oneshot::channel();
        let waiting =
            place.as_ref().map(|place| (place.request(id, Request { executions: executions.clone(), port }), word));
        take_slots(env, router, id, executions, waiting)
    };
    let takes: Vec<_> = quotas.into_iter().map(enter).collect();
    drop(place);
    rulings.extend(join_all(takes).await.into_iter().flatten());
    rulings
}

/// A budget that is spent or stopped.
struct Closed {
    refusal: Refusal,
    /// Its record, if one of the executions is under way and may therefore pass.
    budget: Option<Arc<Budget>>,
}

impl Closed {
    fn refusal_of(&self, execution: &Execution) -> Option<Refusal> {
        let passes = self.budget.as_ref().is_some_and(|budget| budget.lets_finish(execution));
        (!passes).then(|| self.refusal.clone())
    }
}

/// Returns `None` if a budget admits all work.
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
    if env.format.in_force() < Format::SIX || !executions.iter().any(may_pass) {
        return Ok(Some(Closed { refusal, budget: None }));
    }
    let loaded = env.backend.load(home, &[limit.key()], &[]).await;
    let loaded = loaded.map_err(|error| engine_error("load", env.backend.tag(), error))?;
    Ok(Some(Closed { refusal, budget: loaded.records.iter().flatten().find_map(Record::named) }))
}

/// Asks a quota policy once the line allows it, also for the requests that became free at the same time.
async fn take_slots(
    env: &Env,
    router: &Router,
    id: QuotaPolicyId,
    own: Vec<Arc<Execution>>,
    waiting: Option<(Place, oneshot::Receiver<Word>)>,
) -> Rulings {
    let (place, word) = waiting.unzip();
    let mut others = Vec::new();
    if let Some((place, word)) = place.as_ref().zip(word) {
        match place.wait(&*env.clock, word).await {
            Ok(Word::Send(along)) => others = along,
            Ok(Word::Ruled(rulings)) => return rulings,
            // The partition that took it along has ended.
            Err(_) => {
                let unknown =
                    |execution: &Arc<Execution>| (execution.id, Err(EngineError::OutcomeUnknown { op: "admission" }));
                return own.iter().map(unknown).collect();
            }
        }
    }
    let mut all: Vec<_> = own.iter().chain(others.iter().flat_map(|other| &other.executions)).collect();
    all.sort_by_key(|execution| execution.rank());
    let answers = BTreeMap::from_iter(send(env, router, id, &all).await);
    let share = |executions: &[Arc<Execution>]| -> Rulings {
        executions.iter().filter_map(|execution| Some((execution.id, answers.get(&execution.id)?.clone()))).collect()
    };
    for Request { executions, port } in others {
        // An audit frees the slots of a claim that has ended meanwhile.
        drop(port.send(Word::Ruled(share(&executions))));
    }
    share(&own)
}

/// Sends one command for a policy with all its keys. Before format 5 each key has its own.
async fn send(env: &Env, router: &Router, policy: QuotaPolicyId, executions: &[&Arc<Execution>]) -> Rulings {
    let (home, format) = (LimitId::Quota(policy).home(&env.options.partitions), env.format.in_force());
    let mut takes = BTreeMap::new();
    for execution in executions {
        // An unreadable key has got its error in `rulings`.
        let (Some(id), Ok(key)) = (execution.quota_id(), execution.quota_key()) else { continue };
        let ranks = (format >= Format::FOUR).then(Vec::new);
        let take = takes.entry(id).or_insert(TakeSlots { home, id, asks: Vec::new(), ranks, key });
        take.asks.push((execution.id, execution.gate()));
        if let Some(ranks) = &mut take.ranks {
            ranks.push(execution.rank());
        }
    }
    let takes: Vec<_> = takes.into_values().collect();
    if format >= Format::FIVE && takes.iter().any(|take| take.key.is_some()) {
        match router.submit(TakeKeySlots { home, takes: takes.clone() }).await {
            // One damaged key must hold up no other, and the owner may not have seen the switch of format yet.
            Err(error) if !error.is_retryable() && !matches!(error.root(), EngineError::Timeout { .. }) => {
                tracing::debug!(quota_policy = %policy, %error, "the keys of a policy are asked one by one");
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

/// Gives each execution its part of an answer.
fn assign(takes: &[TakeSlots], taken: EngineResult<Vec<Ruling>>) -> Rulings {
    let ids = takes.iter().flat_map(|take| &take.asks).map(|(id, _)| *id);
    match taken {
        Ok(taken) => ids.zip(taken.into_iter().map(Ok)).collect(),
        Err(error) => ids.map(|id| (id, Err(error.clone()))).collect(),
    }
}

/// Has a slot audited at once, because its claim came to nothing.
pub(crate) async fn doubt(env: &Env, router: &Router, quota: QuotaPolicyId, execution_id: ExecutionId) {
    let home = LimitId::Quota(quota).home(&env.options.partitions);
    if let Err(error) = router.submit(ApplyEffects { home, effects: vec![Effect::Doubt(quota, execution_id)] }).await {
        tracing::debug!(%execution_id, %error, "an unused slot stays until its regular audit");
    }
}
