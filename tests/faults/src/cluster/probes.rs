//! Measures how long each partition is unserved, with commands that only its owner can answer.
//!
//! | partition of | probe | answer |
//! |---|---|---|
//! | flows | sets a tag of an execution to the value that it has | success, without a commit |
//! | budgets | resets a budget that does not exist | not found |
//! | quotas | updates a policy that does not exist | not found |
//!
//! The one system partition has no such command and is not probed.
//!
//! A gap runs from the sending of one answered probe to the next answer, so it is never shorter than the outage.
//! A partition is probed once a second, and again at once after a failure. A sweep just before a fault keeps the
//! excess small.

use crate::Fallible;
use crate::rig::nodes::{Nodes, Seat};
use crate::rig::time::{self, Patience};
use leasehold_client::HttpEngine;
use leasehold_contract::{Budgets, EngineError, Executions, Quotas, ResetBudget, SetExecutionTag, UpdateQuotaPolicy};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionFamily};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use uuid::Uuid;

const EVERY_MS: u64 = 1000;

/// Exceeds the time for which a node holds a caller.
const DEADLINE: Duration = Duration::from_secs(3);

const RETRY_AFTER: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
enum Target {
    Execution(ExecutionId),
    Budget(Uuid),
    Quota(Uuid),
}

impl Target {
    async fn is_served(self, engine: &HttpEngine) -> bool {
        let is_missing = |error: Option<EngineError>| matches!(error, Some(EngineError::NotFound { .. }));
        match self {
            Self::Execution(execution_id) => {
                let args = SetExecutionTag { execution_id, key: "test.probe".to_owned(), value: "1".to_owned() };
                engine.set_execution_tag(args).await.is_ok()
            }
            Self::Budget(id) => is_missing(engine.reset_budget(ResetBudget { budget_id: id.into() }).await.err()),
            Self::Quota(id) => {
                let args = UpdateQuotaPolicy { max_concurrent: Some(1), ..UpdateQuotaPolicy::new(id.into()) };
                is_missing(engine.update_quota_policy(args).await.err())
            }
        }
    }
}

/// The longest gap of any partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Gap {
    pub length: Duration,
    pub partition: Partition,
}

struct Shared {
    engines: Vec<HttpEngine>,
    /// The seat at which no probe enters.
    avoided: AtomicUsize,
    /// For each target, the time at which its last answered probe was sent.
    proofs: Mutex<Vec<Duration>>,
    longest: Mutex<Option<Gap>>,
}

/// The running probes. Dropping this ends them.
pub(super) struct Probes {
    shared: Arc<Shared>,
    /// The time of the last sweep.
    sweeps: watch::Sender<Duration>,
    _tasks: JoinSet<()>,
}

impl Probes {
    /// Starts probing. `executions` has one for each partition of flows.
    pub fn start(nodes: &Nodes, executions: &[ExecutionId]) -> Fallible<Self> {
        let mut targets: Vec<_> = executions.iter().map(|id| (id.home(), Target::Execution(*id))).collect();
        let inside = |at: Partition| {
            let lies_there = |id: &Uuid| nodes.config.partition_of(at.family, id.as_bytes()) == at;
            (1..=u128::MAX).map(Uuid::from_u128).find(lies_there).expect("some id lies in each partition")
        };
        targets.extend(nodes.config.of_family(PartitionFamily::Budget).map(|at| (at, Target::Budget(inside(at)))));
        targets.extend(nodes.config.of_family(PartitionFamily::Quota).map(|at| (at, Target::Quota(inside(at)))));
        let engine = |seat: &Seat| Ok(seat.engine()?.deadline(DEADLINE).patience(Duration::ZERO));
        let shared = Arc::new(Shared {
            engines: nodes.seats.iter().map(engine).collect::<Fallible<_>>()?,
            avoided: AtomicUsize::new(0),
            proofs: Mutex::new(vec![time::now(); targets.len()]),
            longest: Mutex::default(),
        });
        let (sweeps, mut tasks, count) = (watch::Sender::new(Duration::ZERO), JoinSet::new(), targets.len() as u64);
        for (index, target) in targets.into_iter().enumerate() {
            let offset_ms = index as u64 * EVERY_MS / count;
            tasks.spawn(probe(shared.clone(), index, target, offset_ms, sweeps.subscribe()));
        }
        Ok(Self { shared, sweeps, _tasks: tasks })
    }

    /// Keeps probes away from the seat that the next fault hits.
    pub fn avoid(&self, seat: usize) {
        self.shared.avoided.store(seat, Ordering::Relaxed);
    }

    /// Probes all partitions now, and waits for their answers. Returns the longest gap since the last sweep.
    pub async fn sweep(&self) -> Fallible<Gap> {
        let (began, patience) = (time::now(), Patience::default());
        self.sweeps.send_replace(began);
        while self.shared.proofs.lock().iter().any(|sent| *sent < began) {
            patience.wait_for("all partitions to be served").await?;
        }
        let longest = self.shared.longest.lock().take();
        Ok(longest.ok_or("no probe was answered")?)
    }
}

async fn probe(
    shared: Arc<Shared>,
    index: usize,
    (partition, target): (Partition, Target),
    offset_ms: u64,
    mut sweeps: watch::Receiver<Duration>,
) {
    let seats = shared.engines.len();
    for turn in index..usize::MAX {
        let seat = (shared.avoided.load(Ordering::Relaxed) + 1 + turn % (seats - 1)) % seats;
        let sent = time::now();
        if !target.is_served(&shared.engines[seat]).await {
            time::pause(RETRY_AFTER).await;
            continue;
        }
        let length = time::since(shared.proofs.lock()[index]);
        {
            let mut longest = shared.longest.lock();
            *longest = (*longest).max(Some(Gap { length, partition }));
        }
        shared.proofs.lock()[index] = sent;
        let rest_ms = EVERY_MS - (time::now().as_millis() as u64 + offset_ms) % EVERY_MS;
        tokio::select! {
            () = time::pause(Duration::from_millis(rest_ms)) => {}
            Ok(_) = sweeps.wait_for(|asked| *asked > sent) => {}
        }
    }
}
