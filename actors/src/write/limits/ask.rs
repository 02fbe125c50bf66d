//! Obtains the rulings of budgets and quota policies.

use crate::env::Env;
use crate::write::line::{Place, Request, Rulings, Word};
use crate::write::router::Router;
use futures::future::join_all;
use leasehold_contract::EngineError;
use leasehold_core::command::limits::{ApplyEffects, CheckBudget, TakeSlots};
use leasehold_core::format::Format;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::record::Execution;
use leasehold_core::record::limits::{Effect, LimitId};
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
    let config = &env.options.partitions;
    let ids: BTreeSet<_> = executions.iter().flat_map(|execution| execution.budget_ids()).copied().collect();
    let check =
        |id| async move { (id, router.submit(CheckBudget { home: LimitId::Budget(id).home(config), id }).await) };
    let budgets = BTreeMap::from_iter(join_all(ids.into_iter().map(check)).await);
    let (mut rulings, mut quotas) = (Vec::new(), BTreeMap::<QuotaPolicyId, Vec<_>>::new());
    for execution in executions {
        let refusal = execution.budget_ids().iter().find_map(|id| budgets[id].clone().transpose());
        match (refusal.or_else(|| execution.quota_key().err().map(Err)), execution.quota_id()) {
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

/// Asks a quota once the line allows it, also for the requests that became free at the same time.
async fn take_slots(
    env: &Env,
    router: &Router,
    id: QuotaPolicyId,
    own: Vec<Arc<Execution>>,
    waiting: Option<(Place, oneshot::Receiver<Word>)>,
) -> Rulings {
    let (home, (place, word)) = (LimitId::Quota(id).home(&env.options.partitions), waiting.unzip());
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
    let asks = all.iter().map(|execution| (execution.id, execution.gate())).collect();
    let ranks = (env.format.in_force() >= Format::FOUR).then(|| all.iter().map(|execution| execution.rank()).collect());
    let ids = all.iter().map(|execution| execution.id);
    let taken = match own.first().map_or(Ok(None), |execution| execution.quota_key()) {
        Ok(key) => router.submit(TakeSlots { home, id, asks, ranks, key }).await,
        Err(error) => Err(error),
    };
    let answers: BTreeMap<_, _> = match taken {
        Ok(taken) => ids.zip(taken.into_iter().map(Ok)).collect(),
        Err(error) => ids.map(|id| (id, Err(error.clone()))).collect(),
    };
    let share = |executions: &[Arc<Execution>]| -> Rulings {
        executions.iter().filter_map(|execution| Some((execution.id, answers.get(&execution.id)?.clone()))).collect()
    };
    for Request { executions, port } in others {
        // An audit frees the slots of a claim that has ended meanwhile.
        drop(port.send(Word::Ruled(share(&executions))));
    }
    share(&own)
}

/// Has a slot audited at once, because its claim came to nothing.
pub(crate) async fn doubt(env: &Env, router: &Router, quota: QuotaPolicyId, execution_id: ExecutionId) {
    let home = LimitId::Quota(quota).home(&env.options.partitions);
    if let Err(error) = router.submit(ApplyEffects { home, effects: vec![Effect::Doubt(quota, execution_id)] }).await {
        tracing::debug!(%execution_id, %error, "an unused slot stays until its regular audit");
    }
}
