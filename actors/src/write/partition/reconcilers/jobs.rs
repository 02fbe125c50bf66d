//! Assigns jobs to the reconcilers, handles their reports, and restarts a reconciler that fails.
//!
//! The partition decides what is due, and a reconciler only runs the job and reports back. So a reconciler that fails
//! loses no work. A job delivers intents from the [outbox](super::outbox), fires stored timers, or maintains the
//! budgets and quotas whose [alarms](crate::write::limits) are due.

use super::Kind;
use crate::env::Env;
use crate::write::limits::PAUSE;
use crate::write::limits::maintenance::LimitMaintenance;
use crate::write::messages::{PartitionMsg, Report};
use crate::write::partition::commit::quota_names::NAMES_MAX;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;
use crate::write::router::Router;
use crate::write::{deferred, failover};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::Partition;
use leasehold_core::record::{AT_ONCE, Intent};
use leasehold_core::time::TimestampMs;
use ractor::ActorId;
use std::sync::Arc;
use std::time::Duration;

/// The shortest interval between two warnings about failing jobs.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Delays a failed result, because the partition retries as soon as it gets the report.
async fn delay_if_failed<T>(env: &Env, result: EngineResult<T>) -> EngineResult<T> {
    if result.is_err() {
        env.clock.sleep(PAUSE).await;
    }
    result
}

/// One piece of work for a reconciler. It may be interrupted and repeated.
enum Job {
    /// Deliver these intents to this partition.
    Deliver(Partition, Vec<Arc<Intent>>),
    /// Act on the alarms of limits up to this time.
    CheckLimits(TimestampMs),
    /// Read the ids of all stored quotas, so that the cache knows which do not exist.
    ListQuotas,
    /// Fire the stored timers up to this time.
    Fire(TimestampMs),
}

impl Job {
    /// Returns the reconciler that runs this job.
    const fn kind(&self) -> Kind {
        match self {
            Self::Deliver(..) => Kind::Delivery,
            Self::CheckLimits(_) | Self::ListQuotas => Kind::Upkeep,
            Self::Fire(_) => Kind::Timers,
        }
    }

    /// Runs the job for the partition `home`, which has this epoch.
    async fn run(self, router: &Router, home: Partition, epoch: u64) -> Report {
        let env = router.env();
        let upkeep = LimitMaintenance { env, router, home };

        match self {
            Self::Deliver(target, intents) => {
                let sent = failover::deliver(router, (home, epoch), target, &intents).await;
                Report::Delivered(target, delay_if_failed(env, sent.map(|()| intents.len())).await)
            }
            Self::CheckLimits(until) => Report::Tended(delay_if_failed(env, upkeep.run_once(until).await).await),
            Self::ListQuotas => Report::Listed(delay_if_failed(env, upkeep.quota_ids(NAMES_MAX).await).await),
            Self::Fire(until) => {
                let (next, failure) = deferred::fire_due(router, home, until).await;
                Report::Fired(next, failure)
            }
        }
    }
}

impl State {
    /// Assigns all jobs that are due.
    pub(crate) fn reconcile(&mut self) {
        if !self.serves() {
            return;
        }

        while let Some(job) = self.next_job() {
            self.assign(job);
        }

        let reconcilers = &mut self.reconcilers;
        // Update the metric for the age of the oldest undelivered post.
        if let Some(outbox) = self.generation.work.outbox.if_changed() {
            self.commit.metrics.tally.lock().oldest_post = outbox.oldest_post();
        }

        // Hold a receiver of `env.outbound` while work for other partitions is pending. That lets a test wait until no
        // partition has any.
        if self.generation.admissions.running > 0 || reconcilers.is_pending(&self.generation.work, self.commit.durable)
        {
            reconcilers.busy.get_or_insert_with(|| self.env.outbound.subscribe());
        } else if reconcilers.busy.is_some() && !self.parked.iter().any(|parked| matches!(parked, Parked::Internal(_)))
        {
            reconcilers.busy = None;
        }
    }

    /// Returns the next job that is due, and marks it as running.
    fn next_job(&mut self) -> Option<Job> {
        let durable = self.commit.durable;
        // With `automatic` off, as in some tests, only the records that are marked `AT_ONCE` count as due.
        let until = || if self.env.options.automatic { self.env.time.now() } else { AT_ONCE };
        let delivery = self.generation.work.outbox.begin(durable);
        delivery
            .map(|(target, intents)| Job::Deliver(target, intents))
            .or_else(|| self.generation.work.alarms.begin_job(durable, until).map(Job::CheckLimits))
            .or_else(|| self.generation.work.timers.begin_job(durable, until).map(Job::Fire))
            .or_else(|| self.generation.cache.quota_names.begin_listing().then_some(Job::ListQuotas))
    }

    /// Sends a job to its reconciler, which reports the result in a message.
    fn assign(&mut self, job: Job) {
        let router = self.router.clone();
        let myself = self.myself.clone();
        let home = self.partition;
        let epoch = self.commit.slot.epoch();

        let reconciler = &mut self.reconcilers.children[job.kind() as usize];
        reconciler.jobs += 1;
        reconciler.child.run(|child| {
            Box::pin(async move {
                let report = Box::new(job.run(&router, home, epoch).await);
                // If the actor has stopped, its replacement finds the work in the store.
                drop(myself.cast(PartitionMsg::Reconciled { report, child }));
            })
        });
    }

    /// Handles a job's report. Reports from stopped children are ignored.
    pub(crate) fn job_ended(&mut self, report: Report, child: ActorId) {
        let Some((_, reconciler)) = self.reconcilers.find(child) else { return };
        reconciler.jobs -= 1;

        match report {
            Report::Delivered(target, Ok(count)) => {
                // Delete the delivered intents now, unless `end` says that this can wait for the next commit.
                if !self.generation.work.outbox.end(target, count) {
                    self.clear_delivered();
                }
            }
            Report::Delivered(target, Err(error)) => {
                self.generation.work.outbox.end(target, 0);
                self.request_failed("delivery", &error);
            }
            Report::Tended(next) => {
                let next = next.inspect_err(|error| self.request_failed("upkeep", error));
                self.generation.work.alarms.end_job(next.unwrap_or(Some(AT_ONCE)));
            }
            Report::Fired(next, failure) => {
                self.generation.work.timers.end_job(next);
                if let Some(error) = failure {
                    self.request_failed("timer", &error);
                }
            }
            Report::Listed(ids) => {
                let ids = ids.inspect_err(|error| self.request_failed("list of quotas", error));
                self.generation.cache.quota_names.end_listing(ids.ok());
            }
        }
    }

    /// Reassigns the jobs of a failed child. After too many failures, the whole partition restarts instead.
    pub(crate) fn reconciler_ended(&mut self, child: ActorId, cause: &str) {
        let Some((kind, reconciler)) = self.reconcilers.find(child) else { return };
        reconciler.jobs = 0;
        reconciler.child.fail();
        if reconciler.child.is_over_limit() {
            return self.lose(format!("too many failures of {cause}"));
        }

        match kind {
            Kind::Delivery => self.generation.work.outbox.abandon(),
            Kind::Upkeep => {
                self.generation.work.alarms.abandon();
                self.generation.cache.quota_names.end_listing(None);
            }
            Kind::Timers => self.generation.work.timers.abandon(),
        }
        self.make_progress();
    }

    /// Stages the deletion of delivered intents without waiting for another change to carry it.
    pub(crate) fn clear_delivered(&mut self) {
        if self.serves() && self.generation.work.outbox.has_delivered() {
            let now = self.moment().now;
            self.generation.work.cleared_in = self.stage(ChangeSet::default(), now);
        }
    }

    /// Logs a non-retryable failure, at most once a minute. The node reports retryable ones.
    pub(crate) fn request_failed(&mut self, step: &'static str, error: &EngineError) {
        let now = self.env.clock.monotonic();
        let partition = self.partition;
        if !error.is_retryable() && self.reconcilers.warned_at.is_none_or(|at| at + WARN_EVERY <= now) {
            self.reconcilers.warned_at = Some(now);
            tracing::warn!(
                %partition,
                step,
                %error,
                "background work for a quota, budget, timer or update between partitions is failing, which delays \
                 executions"
            );
        }
    }
}
