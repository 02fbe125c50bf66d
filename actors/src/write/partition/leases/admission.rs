//! Starts the tasks that ask limits, deliver intents and act on alarms and timers, and takes in their results.

use crate::env::Env;
use crate::write::deferred;
use crate::write::limits::upkeep::Upkeep;
use crate::write::limits::{News, PAUSE, ask};
use crate::write::messages::{ClaimRequest, ClaimSink, FullKey, PartitionMsg};
use crate::write::partition::commit::quota_names::NAMES_MAX;
use crate::write::partition::parked::{Parked, Tried};
use crate::write::partition::state::State;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::limits::{Admitted, HoldBack, Ruling};
use leasehold_core::command::{ClaimOutcome, Command, Operation, Reply};
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{AT_ONCE, Execution};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The time for which an admission waits for the records of its claim.
const PASS_LIFE: Duration = Duration::from_secs(5);

/// A claim without a dispatcher passes at most so many refused candidates.
const REFUSALS_MAX: u64 = 4096;

const WARN_EVERY: Duration = Duration::from_secs(60);

/// Delays a failure, because the next try follows at once.
async fn paced<T>(env: &Env, result: EngineResult<T>) -> EngineResult<T> {
    if result.is_err() {
        env.clock.sleep(PAUSE).await;
    }
    result
}

impl State {
    fn start_request(&mut self, request: impl Future<Output = News> + Send + 'static) {
        let (myself, life) = (self.myself.clone(), self.life);
        self.outbound.running += 1;
        self.outbound.tasks.spawn(async move {
            let news = Box::new(request.await);
            // The successor of an actor that has ended starts from the records.
            drop(myself.cast(PartitionMsg::Errand { news, life }));
        });
    }

    /// Starts the deliveries, the upkeep and the timers that are due.
    pub(crate) fn run_requests(&mut self) {
        if !self.recovered || self.lost {
            return;
        }
        while !self.outbound.tasks.is_empty()
            && let Some(ended) = self.outbound.tasks.try_join_next()
        {
            assert!(!ended.is_err_and(|error| error.is_panic()), "a request panicked; the partition starts again");
        }
        while let Some((target, intents)) = self.outbound.outbox.begin(self.durable) {
            let (env, router, sender) = (self.env.clone(), self.router.clone(), self.partition);
            self.start_request(async move {
                let sent = deferred::deliver(&router, sender, target, &intents).await;
                News::Delivered(target, paced(&env, sent.map(|()| intents.len())).await)
            });
        }
        if let Some(outbox) = self.outbound.outbox.if_changed() {
            crate::shared::meters::lock(&self.ledger.tally).oldest_post = outbox.oldest_post();
        }
        let until = || if self.env.options.automatic { self.env.time.now() } else { AT_ONCE };
        let alarms = self.outbound.alarms.begin_turn(self.durable, until);
        let timers = self.outbound.timers.begin_turn(self.durable, until);
        if let Some(until) = alarms {
            let (env, router, home) = (self.env.clone(), self.router.clone(), self.partition);
            self.start_request(async move {
                let next = Upkeep { env: &env, router: &router, home }.turn(until).await;
                News::Tended(paced(&env, next).await)
            });
        }
        if let Some(until) = timers {
            let (router, home) = (self.router.clone(), self.partition);
            self.start_request(async move {
                let (next, failure) = deferred::fire_due(&router, home, until).await;
                News::Fired(next, failure)
            });
        }
        if self.hot.quota_names.begin_listing() {
            let (env, router, home) = (self.env.clone(), self.router.clone(), self.partition);
            self.start_request(async move {
                let ids = Upkeep { env: &env, router: &router, home }.quota_ids(NAMES_MAX).await;
                News::Listed(paced(&env, ids).await)
            });
        }
        let outbound = &mut self.outbound;
        if outbound.running > 0 || outbound.is_pending(self.durable) {
            outbound.busy.get_or_insert_with(|| self.env.outbound.subscribe());
        } else if outbound.busy.is_some() && !self.parked.iter().any(|parked| matches!(parked, Parked::Own(_))) {
            outbound.busy = None;
        }
    }

    /// Ends the requests of a life. Their claims choose again in the next one.
    pub(crate) fn drop_requests(&mut self) {
        let ended = std::mem::take(&mut self.outbound);
        (self.outbound.busy, self.outbound.outbox) = (ended.busy, ended.outbox.successor());
        let retry_at = ended.timers.is_in_turn().then(|| self.env.time.now().plus(deferred::RETRY_MS));
        self.outbound.timers_rest_until = retry_at.or(ended.timers_rest_until);
        self.parked
            .extend(ended.claims.into_values().map(|(request, sink, _)| Parked::Claim(request, sink, Vec::new())));
    }

    /// Takes in the result of a request.
    pub(crate) fn request_ended(&mut self, news: News, life: u64) {
        if life != self.life || self.lost || !self.recovered {
            return;
        }
        self.outbound.running -= 1;
        match news {
            News::Ruled(number, rulings) => self.ruled(number, rulings),
            News::Rested(candidates) => self.ready.unreserve(&candidates, &self.hot),
            News::Delivered(target, Ok(count)) => {
                if !self.outbound.outbox.end(target, count) {
                    self.clear_delivered();
                }
            }
            News::Delivered(target, Err(error)) => {
                self.outbound.outbox.end(target, 0);
                self.request_failed("delivery", &error);
            }
            News::Tended(next) => {
                let next = next.inspect_err(|error| self.request_failed("upkeep", error));
                self.outbound.alarms.end_turn(next.unwrap_or(Some(AT_ONCE)));
            }
            News::Fired(next, failure) => {
                self.outbound.timers.end_turn(next);
                if let Some(error) = failure {
                    self.request_failed("timer", &error);
                }
            }
            News::Listed(ids) => {
                let ids = ids.inspect_err(|error| self.request_failed("list of quotas", error));
                self.hot.quota_names.end_listing(ids.ok());
            }
            News::Doubted => {}
        }
    }

    /// Deletes the delivered intents that no commit has taken along.
    pub(crate) fn clear_delivered(&mut self) {
        if self.recovered && !self.lost && self.outbound.outbox.has_delivered() {
            let now = self.moment().now;
            self.outbound.cleared_in = self.stage(ChangeSet::default(), now);
        }
    }

    /// Warns of a failure that will not pass by itself. The node reports the others.
    fn request_failed(&mut self, step: &'static str, error: &EngineError) {
        let (now, partition) = (self.env.clock.monotonic(), self.partition);
        if !error.is_retryable() && self.outbound.warned_at.is_none_or(|at| at + WARN_EVERY <= now) {
            self.outbound.warned_at = Some(now);
            tracing::warn!(%partition, step, %error, "a limit, an intent or a timer fails; its work waits");
        }
    }

    /// Returns the candidates whose limits have to be asked.
    pub(crate) fn unruled(&mut self, candidates: &[Uuid]) -> Vec<Arc<Execution>> {
        let passes = &mut self.outbound.passes;
        if !passes.is_empty() {
            let now = self.env.clock.monotonic();
            passes.retain(|_, (_, until)| *until > now);
        }
        let passed = |execution: &Execution| {
            let pass = passes.get(&execution.id.uuid());
            pass.is_some_and(|(ticket, _)| ticket.is_none_or(|ticket| ticket > execution.gate().turn))
        };
        let executions = candidates.iter().filter_map(|id| self.hot.execution(*id));
        executions.filter(|execution| execution.needs_admission() && !passed(execution)).cloned().collect()
    }

    /// Lets a claim, whose candidates are reserved, wait for the rulings on some of them.
    pub(crate) fn ask_limits(
        &mut self,
        unruled: Vec<Arc<Execution>>,
        mut claim: (Box<ClaimRequest>, ClaimSink, Vec<Uuid>),
    ) {
        let place = claim.0.place.take();
        self.outbound.claims_begun += 1;
        let (env, router, number) = (self.env.clone(), self.router.clone(), self.outbound.claims_begun);
        self.outbound.claims.insert(number, claim);
        self.start_request(async move { News::Ruled(number, ask::rulings(&env, &router, &unruled, place).await) });
    }

    fn ruled(&mut self, number: u64, rulings: Vec<(ExecutionId, EngineResult<Ruling>)>) {
        let Some((request, sink, mut candidates)) = self.outbound.claims.remove(&number) else { return };
        let (mut resting, mut failure, until) = (Vec::new(), None, self.env.clock.monotonic() + PASS_LIFE);
        let mut full_key = None;
        for (execution_id, ruling) in rulings {
            let id = execution_id.uuid();
            match ruling {
                Ok(Ok(ticket)) => {
                    self.outbound.passes.insert(id, (ticket, until));
                    continue;
                }
                Ok(Err(refusal)) => {
                    full_key = full_key.or_else(|| FullKey::of(self.hot.execution(id)?, &refusal));
                    let parked = self.parked.len();
                    self.act(HoldBack { execution_id, refusal }.into_command());
                    // A member is held back once its flow is loaded. Each claim until then would be refused again.
                    if self.parked.len() > parked {
                        resting.push(id);
                    } else {
                        self.ready.unreserve(&[id], &self.hot);
                    }
                }
                Err(error) => {
                    resting.push(id);
                    failure = Some(error);
                }
            }
            candidates.retain(|candidate| *candidate != id);
        }
        if let Some(full) = full_key {
            self.set_aside(&full);
            self.dispatcher.refused(full);
        }
        if let Some(error) = &failure {
            self.request_failed("admission", error);
        }
        if !resting.is_empty() {
            // They stay reserved for a while, so that the work behind them runs.
            let pause = self.env.clock.sleep(PAUSE);
            self.start_request(async move {
                pause.await;
                News::Rested(resting)
            });
        }
        let goes_on = failure.is_none() && request.group.is_none() && !number.is_multiple_of(REFUSALS_MAX);
        if goes_on || !candidates.is_empty() {
            self.claim_candidates(request, sink, candidates);
        } else {
            sink(failure.map_or(Ok(Vec::new()), Err));
        }
    }

    /// Decides the claim of a candidate, with its admission if it has one.
    pub(crate) fn decide_claim(&mut self, id: Uuid, command: Command) -> Tried {
        let Some(&(ticket, _)) = self.outbound.passes.get(&id) else { return self.decide(&command) };
        let execution_id = ExecutionId::from_parts(self.partition.index, id);
        let Tried::Decided(outcome, commit) = self.decide(&Admitted { execution_id, ticket, command }.into_command())
        else {
            return Tried::Missing;
        };
        self.outbound.passes.remove(&id);
        let outcome = outcome.map(|reply| Admitted::outcome(reply).map_or_else(|other| other, |inner| *inner));
        if !matches!(outcome, Ok(Reply::Claim(ClaimOutcome::Claimed(_))))
            && let Some(quota) = ticket.and(self.hot.execution(id)).and_then(|execution| execution.quota_id())
        {
            let (env, router) = (self.env.clone(), self.router.clone());
            self.start_request(async move {
                ask::doubt(&env, &router, quota, execution_id).await;
                News::Doubted
            });
        }
        Tried::Decided(outcome, commit)
    }
}
