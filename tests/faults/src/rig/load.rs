//! Submits work at a fixed rate, and runs its workers. The rate does not drop when calls are slow.

pub use super::clients::Calls;

use super::audit::Audit;
use super::clients::Clients;
use super::ledger::{Change, Ledger, Outcome};
use super::nodes::{self, Nodes, Route};
use super::operators::Operators;
use super::time;
use super::work::{self, Kind, Waitpoint};
use crate::Fallible;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_contract::CreateExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Submissions a second for one node. A debug build would fall behind the full rate.
pub(crate) const RATE: NonZeroU32 = NonZeroU32::new(if cfg!(debug_assertions) { 20 } else { 100 }).unwrap();

/// Tasks that are stopped together.
#[derive(Clone, Default)]
struct Group {
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl Group {
    async fn end(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// A running load. Dropping it ends its submissions and its workers.
pub struct Load {
    clients: Arc<Clients>,
    /// The time between two submissions.
    interval: Duration,
    /// The tasks that make new work.
    callers: Group,
    /// The workers and the signals.
    workers: Group,
}

impl Load {
    /// Starts the load on a cluster. Its workers' leases last three times as long as those of the nodes.
    ///
    /// Each node is the first address of one client and of one worker. All of them know all addresses.
    pub fn start(nodes: &Nodes, node_lease: Duration, rate: NonZeroU32) -> Fallible<Self> {
        Self::through(&nodes::routes(&nodes.seats)?, nodes.config, node_lease * 3, rate)
    }

    /// Starts the load with a client for each route, and as many workers but at least two.
    pub(crate) fn through(
        routes: &[Route],
        config: PartitionConfig,
        lease: Duration,
        rate: NonZeroU32,
    ) -> Fallible<Self> {
        let load = Self::without_workers(routes, config, rate);
        load.add_workers(routes, lease, rate)?;
        Ok(load)
    }

    /// Starts only the submissions, with a client for each route.
    pub(crate) fn without_workers(routes: &[Route], config: PartitionConfig, rate: NonZeroU32) -> Self {
        let clients = Arc::new(Clients {
            engines: routes.iter().map(|(engine, _)| engine.clone()).collect(),
            config,
            entropy: SystemEntropy::default(),
            ledger: Arc::default(),
            calls: Mutex::default(),
        });
        let (callers, workers, interval) = (Group::default(), Group::default(), Duration::from_secs(1) / rate.get());
        callers.tasks.spawn(pace(clients.clone(), interval, callers.clone()));
        Self { clients, interval, callers, workers }
    }

    /// Starts a worker for each route, but at least two.
    pub(crate) fn add_workers(&self, routes: &[Route], lease: Duration, rate: NonZeroU32) -> Fallible {
        let Self { clients, workers, .. } = self;
        let (waitpoints, issued) = mpsc::unbounded_channel();
        for (number, (_, urls)) in routes.iter().cycle().take(routes.len().max(2)).enumerate() {
            // Every second worker has few slots, so that its tasks wait.
            let places = rate.get().max(64);
            let worker = work::worker(urls, lease, waitpoints.clone())?;
            let worker = if number % 2 == 0 { worker.slots(places) } else { worker.slots(2).prefetch(places - 2) };
            let (clients, running) = (clients.clone(), worker.run(workers.stop.clone()));
            workers.tasks.spawn(async move { clients.note("worker", running.await.map_err(Into::into)) });
        }
        workers.tasks.spawn(send_signals(clients.clone(), issued, workers.clone()));
        Ok(())
    }

    /// Adds the [operators](super::operators), for proofs in which calls may fail.
    pub(crate) fn with_operators(self) -> Self {
        let operators = Arc::new(Operators { clients: self.clients.clone(), ids: Mutex::default() });
        let repeat = |group: &Group, intervals: u32, act: fn(&Operators, u64) -> BoxFuture<'_, Fallible>| {
            let (operators, stop, rest) = (operators.clone(), group.stop.clone(), self.interval * intervals);
            group.tasks.spawn(async move {
                for turn in (0..u64::MAX).take_while(|_| !stop.is_cancelled()) {
                    operators.clients.note("operator", act(&operators, turn).await);
                    stop.run_until_cancelled(time::pause(rest)).await;
                }
            });
        };
        repeat(&self.callers, 15, |operators, turn| Box::pin(operators.submit(turn)));
        repeat(&self.callers, 4, |operators, turn| Box::pin(operators.cancel(turn)));
        repeat(&self.callers, 5, |operators, turn| Box::pin(operators.replay(turn)));
        for _ in 0..2 {
            repeat(&self.workers, 1, |operators, turn| Box::pin(operators.work(turn)));
        }
        self
    }

    pub(crate) fn ledger(&self) -> &Arc<Ledger> {
        &self.clients.ledger
    }

    /// Creates one execution in each partition of flows, and returns their ids.
    pub(crate) async fn targets(&self) -> Fallible<Vec<ExecutionId>> {
        let clients = &*self.clients;
        let target = |index: u16| async move {
            let (id, number) = (id_in(index, clients.config, &clients.entropy), u64::from(index));
            clients.create(number, (Kind::Probed, number), &work::create(Kind::Probed, number, id)).await
        };
        futures::future::try_join_all((0..clients.config.num_flow_partitions).map(target)).await
    }

    /// Creates an audited execution in a lane below `load/`, whose worker is the caller.
    pub(crate) async fn create_in(&self, lane: &str) -> Fallible<ExecutionId> {
        let id = ExecutionId::spread(self.clients.uuid(), &self.clients.config);
        let args = CreateExecution { lane_id: lane.parse()?, ..work::create(Kind::Probed, 0, id) };
        self.clients.create(0, (Kind::Probed, 0), &args).await
    }

    /// Stops submitting, waits until all work has ended, and stops the workers.
    pub(crate) async fn settle(&self) {
        self.callers.end().await;
        let mut ids = BTreeSet::new();
        for entry in self.ledger().entries() {
            if let Outcome::Acknowledged(id, Change::Created { .. }) = entry.outcome {
                ids.insert(id);
            }
        }
        let ends = futures::stream::iter(ids).map(|id| self.clients.ended(id)).buffer_unordered(8);
        self.clients.note("settling", ends.boxed().try_collect().await);
        self.workers.end().await;
    }

    /// Lets all work end, stops the cluster and audits its store.
    pub async fn finish(self, nodes: &mut Nodes) -> Fallible<(Audit, Calls)> {
        self.settle().await;
        nodes.stop().await?;
        let audit = Audit::run(nodes.store.clone(), nodes.config, &self.ledger().entries()).await?;
        Ok((audit, std::mem::take(&mut *self.clients.calls.lock())))
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.callers.stop.cancel();
        self.workers.stop.cancel();
    }
}

/// Returns a new id in a partition of flows.
pub fn id_in(partition: u16, config: PartitionConfig, entropy: &dyn Entropy) -> ExecutionId {
    loop {
        let id = ExecutionId::spread(entropy.ordered_uuid(time::wall().0), &config);
        if id.partition() == partition {
            return id;
        }
    }
}

async fn pace(clients: Arc<Clients>, interval: Duration, callers: Group) {
    let began = time::now();
    for number in (0..u32::MAX).take_while(|_| !callers.stop.is_cancelled()) {
        if let Some(early) = (began + interval * number).checked_sub(time::now()) {
            time::pause(early).await;
        }
        let clients = clients.clone();
        callers.tasks.spawn(async move { clients.note("submission", clients.submit(number.into()).await) });
    }
}

async fn send_signals(clients: Arc<Clients>, mut issued: mpsc::UnboundedReceiver<Waitpoint>, workers: Group) {
    while let Some(Some(to)) = workers.stop.run_until_cancelled(issued.recv()).await {
        let clients = clients.clone();
        workers.tasks.spawn(async move { clients.note("signal", clients.signal(to).await) });
    }
}
