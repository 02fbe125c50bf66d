//! `proofs orders`: orders with steps, a child and an undo, while their workers and their node are killed.
//!
//! Each round kills one of three worker processes, and then the node. Some orders are submitted before each kill, and
//! the kill waits until a step is under way. Midway all workers are replaced by the second version of their code.

mod audit;
pub(super) mod worker;

use crate::Fallible;
use crate::options::Orders;
use crate::report::line;
use crate::rig::contents;
use crate::rig::nodes::{self, Seat};
use crate::rig::options::BackendName;
use crate::rig::site::{Site, Store};
use crate::rig::time::{self, Patience};
use audit::{Account, Found};
use clap::ValueEnum;
use leasehold::RemoteClient;
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_contract::{EntryKind, StepEntry};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::ResultRef;
use leasehold_services::Program;
use leasehold_tests::checker;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::{NUMBER_TAG, Note, ORDER, is_rejected};

const WORKERS: usize = 3;

const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: 32, num_budget_partitions: 4, num_quota_partitions: 4 };

/// The longest wait of a kill for a step that is under way.
const AIM_MAX: Duration = Duration::from_secs(5);

/// Runs on all stores side by side.
pub(super) async fn run(args: &Orders) -> Fallible {
    let sites: Vec<_> = args.backend.iter().map(|name| Site::for_one_node(*name)).collect::<Fallible<_>>()?;
    let runs = args.backend.iter().zip(&sites).map(|(name, site)| async move {
        Box::pin(on_store(args, *name, &site.store("orders"))).await.err().map(|e| format!("{}: {e}", name.as_str()))
    });
    let failures: Vec<_> = futures::future::join_all(runs).await.into_iter().flatten().collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

async fn on_store(args: &Orders, name: BackendName, store: &Store) -> Fallible {
    // On a server, a restarted node waits until the lease of the killed one has lapsed.
    let mut settings = vec![("NODE__LEASE_MS", "2000".to_owned()), ("NODE__HEARTBEAT_MS", "500".to_owned())];
    settings.extend(store.settings());
    let mut node = Seat::new(&nodes::program(args.program.as_deref())?, CONFIG, settings);
    node.start().await?;
    let client = RemoteClient::new(&node.url(), None)?;
    let (workers, earlier, orders, notes) = Default::default();
    let mut shop = Shop { args, node, client, version: 1, workers, earlier, orders, notes };
    let result = shop.trade(name, store).await;
    nodes::explain(std::slice::from_ref(&shop.node), result)
}

/// The processes of one store, and all that they have told.
struct Shop<'a> {
    args: &'a Orders,
    node: Seat,
    client: RemoteClient,
    /// The code of the next worker that starts.
    version: u8,
    workers: Vec<Program>,
    /// The notes of each worker before the last submissions. A step among them may have lost its lease long ago.
    earlier: [usize; WORKERS],
    /// The acknowledged orders by number.
    orders: Vec<ExecutionId>,
    /// The notes of the workers that have ended.
    notes: Vec<Note>,
}

impl Shop<'_> {
    async fn trade(&mut self, name: BackendName, store: &Store) -> Fallible {
        let (began, rounds) = (time::now(), self.args.kills.get());
        self.workers = (0..WORKERS).map(|_| self.start_worker()).collect::<Fallible<_>>()?;
        let (mut worker_hits, mut node_hits) = (0, 0);
        for round in 0..rounds {
            let (busiest, _) = self.aim(2 * round + 1).await?;
            worker_hits += u32::from(self.replace_worker(busiest).await? > 0);
            if round == rounds / 2 {
                self.version = 2;
                for seat in 0..WORKERS {
                    self.replace_worker(seat).await?;
                }
            }
            node_hits += u32::from(self.aim(2 * round + 2).await?.1 > 0);
            self.node.end(Signal::KILL).await?;
            self.node.start().await?;
        }
        let journals = self.journals().await?;
        for worker in std::mem::take(&mut self.workers) {
            self.notes.extend(kill(worker).await?);
        }
        self.node.end(Signal::TERM).await?;

        let (found, checked) = read(store, journals).await?;
        let mut account = Account::draw_up(self.args.orders.get(), &found, &self.notes);
        line(&format!(
            "{}: {} s\n  kills of workers: {rounds}, during a step: {worker_hits}\n  \
             kills of the node: {rounds}, during a step: {node_hits}\n{account}\n  \
             store checker: {} executions, {} events, {} violations",
            name.as_str(),
            time::since(began).as_secs(),
            checked.executions,
            checked.events,
            checked.violations.len()
        ));
        account.problems.extend(checked.violations.iter().map(ToString::to_string));
        if 2 * worker_hits.min(node_hits) < rounds || account.cut_off == 0 || account.mixed == 0 {
            account.problems.push("the kills or the new code have met too little work; raise --orders".to_owned());
        }
        crate::rig::verdict(&account.problems)
    }

    fn start_worker(&self) -> Fallible<Program> {
        let (url, version) = (self.node.url(), self.version.to_string());
        let flaw = self.args.flaw.and_then(|flaw| flaw.to_possible_value());
        let mut arguments = vec!["order-worker", "--url", &url, "--code-version", &version];
        arguments.extend(flaw.iter().flat_map(|flaw| ["--flaw", flaw.get_name()]));
        Ok(Program::start(&std::env::current_exe()?, &arguments, &[])?)
    }

    /// Kills a worker and starts another. Returns the number of steps that were under way.
    async fn replace_worker(&mut self, seat: usize) -> Fallible<usize> {
        let notes = kill(self.workers.remove(seat)).await?;
        self.workers.insert(seat, self.start_worker()?);
        let open = open_steps(&notes[std::mem::take(&mut self.earlier[seat])..]);
        self.notes.extend(notes);
        Ok(open)
    }

    /// Submits the orders before the kill with this number, and lets them get some way.
    /// Returns the worker with the most steps under way, and their number.
    async fn aim(&mut self, kill: u32) -> Fallible<(usize, usize)> {
        for (earlier, worker) in self.earlier.iter_mut().zip(&self.workers) {
            *earlier = notes_of(worker)?.len();
        }
        let due = u64::from(self.args.orders.get()) * u64::from(kill) / (2 * u64::from(self.args.kills.get()));
        while (self.orders.len() as u64) < due {
            let (number, patience) = (self.orders.len().to_string(), Patience::default());
            let order = || self.client.submit(ORDER, number.clone()).tag(NUMBER_TAG, &number).idempotency_key(&*number);
            self.orders.push(loop {
                match order().await {
                    Ok(submitted) => break submitted.execution_id,
                    Err(error) => patience.wait_for(&format!("a submission, refused with: {error}")).await?,
                }
            });
        }
        let (began, chance) = (time::now(), SystemEntropy::default().next_u64());
        time::pause(Duration::from_millis(chance % 600)).await;
        loop {
            let mut busiest = (0, 0);
            for (seat, worker) in self.workers.iter().enumerate() {
                let open = open_steps(&notes_of(worker)?[self.earlier[seat]..]);
                busiest = if open > busiest.1 { (seat, open) } else { busiest };
            }
            if busiest.1 > 0 || time::since(began) > AIM_MAX {
                return Ok(busiest);
            }
            time::pause(Duration::from_millis(50)).await;
        }
    }

    /// Waits until all orders have ended and unwound. Returns their journals, and those of their children.
    async fn journals(&self) -> Fallible<BTreeMap<ExecutionId, Vec<StepEntry>>> {
        let mut journals = BTreeMap::new();
        for (number, id) in (0..).zip(&self.orders) {
            let patience = Patience::default();
            let journal = loop {
                match settled(&self.client, number, *id).await {
                    Ok(journal) => break journal,
                    Err(error) => patience.wait_for(&format!("order {id}: {error}")).await?,
                }
            };
            for child in journal.iter().filter(|entry| entry.kind == EntryKind::Spawn).filter_map(|one| one.child_id) {
                journals.insert(child, self.client.steps(child).await?);
            }
            journals.insert(*id, journal);
        }
        Ok(journals)
    }
}

/// Returns the journal of an order. Fails unless the order has ended and unwound.
pub(super) async fn settled(client: &RemoteClient, number: u32, id: ExecutionId) -> Fallible<Vec<StepEntry>> {
    client.wait(id, Duration::from_secs(5)).await?;
    let journal = client.steps(id).await?;
    let count = |kind| journal.iter().filter(|entry| entry.kind == kind).count();
    let lacks_undo = is_rejected(number) && journal.iter().all(|entry| entry.undoes.is_none());
    if lacks_undo || count(EntryKind::Spawn) > count(EntryKind::Ended) {
        return Err("it has not unwound".into());
    }
    Ok(journal)
}

fn notes_of(worker: &Program) -> Fallible<Vec<Note>> {
    if !worker.is_alive() {
        return Err(format!("a worker has ended: {}", worker.log().lines().last().unwrap_or_default()).into());
    }
    Note::read(&worker.log())
}

/// Kills a worker, and returns all its notes.
async fn kill(worker: Program) -> Fallible<Vec<Note>> {
    notes_of(&worker)?;
    worker.signal(Signal::KILL)?;
    let patience = Patience::default();
    while worker.is_alive() {
        patience.wait_for("a worker to end").await?;
    }
    Note::read(&worker.log())
}

/// Counts the executions whose last note is the start of a body.
fn open_steps(notes: &[Note]) -> usize {
    let last: BTreeMap<_, _> = notes.iter().map(|note| (note.execution, note.value)).collect();
    last.values().filter(|value| value.is_none()).count()
}

/// Reads every execution of a store that no node serves, and runs the store checker.
async fn read(
    store: &Store,
    mut journals: BTreeMap<ExecutionId, Vec<StepEntry>>,
) -> Fallible<(Vec<Found>, checker::Report)> {
    let (store, mut found) = (store.prepared(CONFIG).await?, Vec::new());
    for one in contents::executions(&*store, CONFIG.num_flow_partitions).await? {
        let said = match &one.result {
            Some(ResultRef::Inline(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
            _ => one.failure_reason.clone().unwrap_or_default(),
        };
        let number = one.tags.get(NUMBER_TAG).ok_or_else(|| format!("{} belongs to no order", one.id))?.parse()?;
        let (kind, state) = (one.spec.kind.to_string(), one.vector().public_state());
        found.push(Found {
            id: one.id,
            kind,
            number,
            state,
            said,
            journal: journals.remove(&one.id).unwrap_or_default(),
        });
    }
    let checked = checker::check_store(&*store, CONFIG.num_flow_partitions).await;
    store.close().await;
    Ok((found, checked))
}
