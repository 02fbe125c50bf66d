//! Submits work at a fixed rate, runs its workers, and records what the cluster acknowledges.
//!
//! Each node is the first address of one client and of one worker. All of them know all addresses.
//! The rate does not drop when calls are slow. A call that fails is counted and then repeated, as an application would.

use super::account::{self, Account, Ledger};
use super::lock;
use super::nodes::Nodes;
use super::time::{self, Patience};
use super::work::{self, Kind};
use crate::BenchResult;
use crate::rig::ms;
use leasehold::Issued;
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_client::HttpEngine;
use leasehold_contract::{CreateExecution, EngineResult, Executions, Flows, Suspension, Work};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::partition::PartitionConfig;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
use uuid::Uuid;

/// The longest wait of one call for the end of an execution.
const WAIT: Duration = Duration::from_secs(2);

/// The calls of the clients. A call that went on to another address by itself counts once.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The duration of each call in ms, except the waits for an end.
    pub times: Vec<f64>,
    pub count: usize,
    /// The failed calls, by operation and error code.
    pub failed: BTreeMap<String, usize>,
}

struct Clients {
    engines: Vec<HttpEngine>,
    config: PartitionConfig,
    entropy: SystemEntropy,
    ledger: Mutex<Ledger>,
    calls: Mutex<Calls>,
}

impl Clients {
    fn engine(&self, number: u64) -> &HttpEngine {
        &self.engines[number as usize % self.engines.len()]
    }

    fn uuid(&self) -> Uuid {
        self.entropy.ordered_uuid(time::wall().0)
    }

    /// Repeats a call until it is answered. A refusal is an error.
    async fn persist<T, F: Future<Output = EngineResult<T>>>(&self, op: &str, call: impl Fn() -> F) -> BenchResult<T> {
        let patience = Patience::new();
        loop {
            let began = time::now();
            let answer = call().await;
            {
                let mut calls = lock(&self.calls);
                calls.count += 1;
                calls.times.extend((op != "wait_terminal").then(|| ms(time::since(began))));
                if let Err(error) = &answer {
                    *calls.failed.entry(format!("{op} {}", error.code())).or_default() += 1;
                }
            }
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) if error.is_retryable() || matches!(error.code(), "outcome_unknown" | "transport") => {
                    patience.wait_for(&format!("{op}, which fails with: {error}")).await?;
                }
                Err(error) => return Err(format!("{op} was refused: {error}").into()),
            }
        }
    }

    /// Creates an execution through a client, and enters it in the ledger.
    async fn create(
        &self,
        client: u64,
        (kind, number): (Kind, u64),
        args: impl Fn() -> CreateExecution,
    ) -> BenchResult<ExecutionId> {
        let outcome = self.persist("create_execution", || self.engine(client).create_execution(args())).await?;
        lock(&self.ledger).acknowledged.insert(outcome.execution_id(), (kind, number));
        Ok(outcome.execution_id())
    }

    async fn submit(&self, number: u64) -> BenchResult<()> {
        match Kind::of(number) {
            Kind::Member => {
                let spec = work::diamond(number, self.uuid().into(), self.config);
                self.persist("submit_flow", || self.engine(number).submit_flow(spec.clone())).await?;
                let members = spec.nodes.iter().map(|node| (node.execution.execution_id, (Kind::Member, number)));
                lock(&self.ledger).acknowledged.extend(members);
            }
            kind @ Kind::Keyed => {
                let key = format!("key-{number}");
                // Every try has a new id, so only the key prevents a second execution.
                let args = || {
                    let id = ExecutionId::keyed(&Namespace::new(work::LANE), &key, self.uuid(), &self.config);
                    CreateExecution { idempotency_key: Some(key.as_str().into()), ..work::create(kind, number, id) }
                };
                let first = self.create(number, (kind, number), args).await?;
                let second = self.create(number + 1, (kind, number), args).await?;
                if first != second {
                    return Err(format!("{key} made two executions: {first} and {second}").into());
                }
            }
            kind => {
                let id = ExecutionId::spread(self.uuid(), &self.config);
                self.create(number, (kind, number), || work::create(kind, number, id)).await?;
                if kind == Kind::Retried {
                    let (wait, patience) = (|| self.engine(number + 1).wait_terminal(id, WAIT), Patience::new());
                    while self.persist("wait_terminal", wait).await?.is_none() {
                        patience.wait_for(&format!("the end of {id}")).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn signal(&self, to: Issued) -> BenchResult<()> {
        let (args, engine) = (work::signal(&to, self.uuid()), self.engine(self.entropy.next_u64()));
        self.persist("deliver_signal", || engine.deliver_signal(args.clone())).await?;
        lock(&self.ledger).signalled.insert(to.execution_id);
        Ok(())
    }

    fn note(&self, result: BenchResult<()>) {
        lock(&self.ledger).problems.extend(result.err().map(|error| error.to_string()));
    }
}

/// A running load. Dropping it ends its submissions and its workers.
pub(super) struct Load {
    clients: Arc<Clients>,
    pacer: AbortOnDropHandle<()>,
    submissions: TaskTracker,
    /// The workers and the signals.
    work: TaskTracker,
    stop: DropGuard,
}

impl Load {
    /// Starts the load. Its workers' leases last three times as long as those of the nodes.
    pub fn start(nodes: &Nodes, node_lease: Duration, rate: NonZeroU32) -> BenchResult<Self> {
        let routes = (0..nodes.seats.len()).map(|seat| Ok((nodes.engine_from(seat)?, nodes.urls_from(seat))));
        Self::through(&routes.collect::<BenchResult<Vec<_>>>()?, nodes.config, node_lease, rate)
    }

    /// Starts the load with these clients, and with one worker for each list of addresses.
    pub fn through(
        routes: &[(HttpEngine, Vec<String>)],
        config: PartitionConfig,
        node_lease: Duration,
        rate: NonZeroU32,
    ) -> BenchResult<Self> {
        let clients = Arc::new(Clients {
            engines: routes.iter().map(|(engine, _)| engine.clone()).collect(),
            config,
            entropy: SystemEntropy::default(),
            ledger: Mutex::default(),
            calls: Mutex::default(),
        });
        let (submissions, work, stop) = (TaskTracker::new(), TaskTracker::new(), CancellationToken::new());
        let (waitpoints, issued) = mpsc::unbounded_channel();
        for (number, (_, urls)) in routes.iter().enumerate() {
            // Every second worker has few slots, so that its tasks wait.
            let places = rate.get().max(64);
            let slots = if number % 2 == 0 { places } else { 2 };
            let worker = work::worker(urls, node_lease * 3, waitpoints.clone())?.slots(slots).prefetch(places - slots);
            let (clients, running) = (clients.clone(), worker.run(stop.clone()));
            work.spawn(async move { clients.note(running.await.map_err(|error| format!("a worker: {error}").into())) });
        }
        work.spawn(send_signals(clients.clone(), issued, work.clone(), stop.clone()));
        let pacer = AbortOnDropHandle::new(tokio::spawn(pace(clients.clone(), rate, submissions.clone())));
        Ok(Self { clients, pacer, submissions, work, stop: stop.drop_guard() })
    }

    /// Creates one execution in each partition of flows, and returns their ids.
    pub async fn targets(&self) -> BenchResult<Vec<ExecutionId>> {
        let clients = &*self.clients;
        let target = |index: u16| {
            let (id, number) = (id_in(index, clients.config, &clients.entropy), u64::from(index));
            clients.create(number, (Kind::Probed, number), move || work::create(Kind::Probed, number, id))
        };
        futures::future::try_join_all((0..clients.config.num_flow_partitions).map(target)).await
    }

    /// Creates an execution of the account in a lane below `load/`, whose worker is the caller.
    pub async fn create_in(&self, lane: &str) -> BenchResult<ExecutionId> {
        let id = ExecutionId::spread(self.clients.uuid(), &self.clients.config);
        let lane_id: LaneId = lane.parse()?;
        let args = || CreateExecution { lane_id: lane_id.clone(), ..work::create(Kind::Probed, 0, id) };
        self.clients.create(0, (Kind::Probed, 0), args).await
    }

    /// Stops submitting, lets all work end, stops the nodes and checks the store.
    pub async fn finish(self, nodes: &mut Nodes) -> BenchResult<(Account, Calls)> {
        self.pacer.abort();
        drop(self.pacer.await);
        self.submissions.close();
        self.submissions.wait().await;
        self.clients.note(account::all_ended(&*nodes.store, nodes.config).await);
        drop(self.stop);
        self.work.close();
        self.work.wait().await;
        nodes.stop().await?;
        let ledger = std::mem::take(&mut *lock(&self.clients.ledger));
        let account = Account::draw_up(&*nodes.store, nodes.config, ledger).await?;
        nodes.store.close().await;
        Ok((account, std::mem::take(&mut *lock(&self.clients.calls))))
    }
}

/// Returns a new id in a partition of flows.
pub(super) fn id_in(partition: u16, config: PartitionConfig, entropy: &dyn Entropy) -> ExecutionId {
    loop {
        let id = ExecutionId::spread(entropy.ordered_uuid(time::wall().0), &config);
        if id.partition() == partition {
            return id;
        }
    }
}

async fn pace(clients: Arc<Clients>, rate: NonZeroU32, submissions: TaskTracker) {
    let began = time::now();
    for number in 0..u32::MAX {
        let due = began + Duration::from_secs(number.into()) / rate.get();
        if let Some(early) = due.checked_sub(time::now()) {
            time::pause(early).await;
        }
        let clients = clients.clone();
        submissions.spawn(async move { clients.note(clients.submit(number.into()).await) });
    }
}

async fn send_signals(
    clients: Arc<Clients>,
    mut issued: mpsc::UnboundedReceiver<Issued>,
    tasks: TaskTracker,
    stop: CancellationToken,
) {
    while let Some(Some(to)) = stop.run_until_cancelled(issued.recv()).await {
        let clients = clients.clone();
        tasks.spawn(async move { clients.note(clients.signal(to).await) });
    }
}
