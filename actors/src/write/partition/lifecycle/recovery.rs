//! Loads a partition before it decides commands.
//!
//! Recovery takes a new epoch if needed, then performs the [initial load](super::initial_load). The
//! same path serves start-up, a restart after a panic, a takeover and a reload after a failed commit.
//!
//! A busy store, an unknown outcome or a call that panics causes a retry. Any other error stops the actor.
//!
//! The loaded state goes into a new [generation](crate::write::partition::lifecycle::generation::Generation).

use super::initial_load::InitialLoad;
use super::phase::{Phase, Start, TAKEN_BY_ANOTHER};
use crate::env::Env;
use crate::env::store_error::{engine_error, is_transient};
use crate::supervision::{Role, Scope};
use crate::write::messages::Recovered;
use crate::write::partition::PartitionMsg;
use crate::write::partition::commit::release::answer;
use crate::write::partition::leases::fair::read_current_rounds;
use crate::write::partition::parked::Parked;
use crate::write::partition::scanners::scans::RETRY_PAUSE;
use crate::write::partition::state::State;
use futures::FutureExt;
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::command::{ApplyDueTimers, Operation};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, LeaseEpoch};
use leasehold_core::record::{Execution, Record, RecordKey};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The maximum time that a partition with a fair lane waits for other partitions to load.
///
/// A fair lane runs its executions in numbered rounds (`leases/fair.rs`). The other partitions may hold lower rounds,
/// which this one must know before it gives a round to new work.
const FAIR_ROUNDS_WAIT: Duration = Duration::from_millis(500);

/// Runs an initial load to its end, retrying transient errors.
async fn complete_load(
    env: &Env,
    tasks: &Scope,
    mut load: InitialLoad,
    prioritise: &CancellationToken,
) -> StoreResult<Recovered> {
    while let Err(error) = tasks.guard(Role::Recovery, load.read(env, prioritise).boxed()).await {
        if error != StoreError::refused(TAKEN_BY_ANOTHER) {
            env.store_health.note(&error);
        }
        if !is_transient(&error) {
            return Err(error);
        }
        env.clock.sleep(RETRY_PAUSE).await;
    }
    Ok(load.finish(env))
}

impl State {
    /// Starts loading the partition in a background task, which replies with [`PartitionMsg::Recovered`].
    pub(crate) fn start_recovery(&mut self, start: Start) {
        self.phase = Phase::Loading;
        let env = self.env.clone();
        let myself = self.myself.clone();
        let partition = self.partition;
        let generation = self.generation.number;
        let taker = (start == Start::Retake).then_some((self.node, self.nonce));
        let load = InitialLoad::new(partition, taker, start == Start::Empty, self.generation.timers.first_page());

        self.scanners.prioritise = CancellationToken::new();
        let prioritise = self.scanners.prioritise.clone();
        // The partition counts as loading until this guard is dropped.
        let loading = partition.holds_executions().then(|| env.read_order.loading.begin());
        let tasks = self.generation.tasks.clone();
        let dispatcher = self.dispatcher.clone();
        dispatcher.forget_rounds(partition);

        self.generation.tasks.spawn(Role::Recovery, async move {
            let result = complete_load(&env, &tasks, load, &prioritise).await;
            let fair =
                result.as_ref().ok().filter(|recovered| recovered.shares.iter().any(|shares| !shares.fairness.is_off));
            if let Some(recovered) = fair {
                read_current_rounds(&env, &dispatcher, partition, recovered).await;
            }
            drop(loading);

            // At the first load, let other partitions report their rounds before this one assigns any new ones.
            if fair.is_some() && generation == 1 {
                tokio::select! {
                    biased;
                    () = env.read_order.loading.all_loaded() => {}
                    () = env.clock.sleep(FAIR_ROUNDS_WAIT) => {}
                }
            }

            if myself.cast(PartitionMsg::Recovered { result, generation }).is_err() {
                tracing::debug!(%partition, "a partition was loaded after its actor had stopped");
            }
        });
    }

    /// Rebuilds the in-memory state from the result of recovery, and starts serving.
    pub(crate) fn recovered(&mut self, result: StoreResult<Recovered>) {
        if self.is_lost() {
            return;
        }
        let recovered = match result {
            Ok(recovered) => recovered,
            Err(error) => {
                tracing::debug!(partition = %self.partition, %error, "a partition cannot be loaded");
                self.lose(error.to_string());
                return;
            }
        };

        if let Some(taken) = recovered.taken {
            self.commit.slot.reset(taken.epoch);
        }
        // Nothing is staged after a load, so every commit before the next one counts as durable.
        self.commit.durable = self.commit.slot.commit() - 1;
        self.phase = Phase::Serving;
        self.leases.loaded_at = self.env.clock.monotonic();

        self.commit.history.recover(&self.env, &self.commit.metrics, recovered.ended);
        self.recover_lanes(recovered.empty);
        // Readers of output streams may have missed changes, so they must read the store again.
        self.env.tails.reload(self.partition);

        // `recover` clears the fairness settings, so it must come before `note_shares`.
        self.generation.ready.recover(recovered.groups);
        self.commit.loaded_epoch = self.commit.slot.epoch();
        recovered.shares.into_iter().for_each(|shares| self.note_shares(shares));
        self.open_wanted();

        // Read the lanes that workers asked for during the load.
        for ticket in std::mem::take(&mut self.scanners.tickets).into_values() {
            // A lane's first worker waits until all copies of its ticket are dropped. Hold one until the next offer to
            // the dispatcher, so that the worker also sees the leases that it can reclaim.
            self.scanners.tickets_done.push(ticket.clone());
            self.read_lane(ticket);
        }

        self.generation.timers.recover(recovered.due);
        self.reconcilers.inherit(&mut self.generation.work, recovered.outbound);

        let orphaned = self.restore_leases(recovered.active);
        for record in recovered.flows_left {
            let now = self.env.time.now();
            self.generation.flows.note(&record, now);
            self.generation.cache.loaded(record.key(), Some(record));
        }

        // If the clock has ever jumped, start adjusting the timers (`scanners/rebase.rs`). That needs the restored
        // leases and timers, and must begin before the first decision.
        self.sweep_after_recovery();
        if self.env.options.automatic {
            // These workers stopped with the previous process, so there is no need to wait for their leases to expire.
            for (execution_id, lease_epoch) in orphaned {
                self.run_internal(ApplyDueTimers { execution_id, holder_gone: Some(lease_epoch) }.into_command());
            }
        }

        self.run_parked();
    }

    /// Restores the claimed executions. Returns the leases whose worker ran inside a previous process.
    fn restore_leases(&mut self, active: Vec<Arc<Execution>>) -> Vec<(ExecutionId, LeaseEpoch)> {
        let mut orphaned = Vec::new();
        for execution in active {
            self.generation.leases.inherit(&execution);
            self.generation.ready.inherit(&execution);
            self.generation.timers.inherit(&execution);

            // On a store that only one process can open, a worker inside another engine must be dead.
            if let Some(lease) = self.generation.leases.get(execution.id.uuid())
                && self.env.backend.exclusive()
                && self.is_of_another_engine(lease.holder)
            {
                orphaned.push((execution.id, lease.fence.lease_epoch));
            }
            self.generation.cache.loaded(RecordKey::Execution(execution.id.uuid()), Some(Record::Execution(execution)));
        }
        orphaned
    }

    /// Returns the deadline of the first waiting command, unless the partition is serving.
    pub(crate) fn first_deadline(&self) -> Option<Duration> {
        if self.serves() {
            return None;
        }
        let parked = self.parked.iter().find_map(|parked| match parked {
            Parked::Command(submit) => Some(submit.deadline),
            _ => None,
        });
        parked.into_iter().chain(self.commit.isolation.first_deadline()).min()
    }

    /// Fails the commands whose deadline has passed while the partition is not serving.
    pub(crate) fn refuse_overdue(&mut self, now: Duration) {
        // Name a busy store if that is what delays the load.
        let error = match self.env.store_health.cause() {
            Some(cause @ StoreError::Busy { .. }) => engine_error("load", self.env.backend.tag(), cause),
            _ => self.unavailable(),
        };

        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) if submit.deadline <= now => answer(*submit, Err(error.clone())),
                other => self.parked.push_back(other),
            }
        }
        while let Some(submit) = self.commit.isolation.pop_overdue(now) {
            answer(submit, Err(error.clone()));
        }
    }

    /// Returns the error for callers while the partition cannot decide commands.
    pub(crate) fn unavailable(&self) -> EngineError {
        EngineError::PartitionUnavailable { partition: self.partition.index, retry_after_ms: 100 }
    }
}
