//! Workers and the node are killed (`SIGKILL`) while executions drain through a concurrency limit.

use super::account::Account;
use super::server::Server;
use super::spec::{Class, NodeSpec, PARTITIONS, StoreSpec, WORK_LEASE};
use super::{Case, Scene, nothing};
use crate::checker;
use crate::kills::process::{Line, Process};
use crate::kills::{Fallible, runtime};
use leasehold::RemoteWorker;
use leasehold_backend::{Backend, Clock, PAGE_MAX, SystemClock};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, Executions, Quotas, ReadQuotaPolicyLimits, Reads};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::{LaneId, QuotaPolicyId};
use leasehold_core::state::PublicState;
use leasehold_programs::{Dice, arguments};
use leasehold_services::Flavour;
use std::collections::BTreeSet;
use std::fs::File;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const EXECUTIONS: usize = 500;
const CAP: u64 = 10;
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());
const LANE: &str = "limited";
const PATIENCE: Duration = Duration::from_secs(180);

const fn case(target: &'static str, scene: fn() -> Fallible<Box<dyn Scene>>) -> Case {
    let promise = "the concurrency limit is never exceeded, and every slot returns";
    Case { fault: "processes killed under a quota", target, promise, obstacle: nothing, scene }
}

/// All of them.
pub const CASES: &[Case] = &[
    case("sqlite", || Ok(Box::new(Limited(None)))),
    case("postgres", || Ok(Box::new(Limited(Some(Server::postgres(None)?))))),
    case("valkey", || Ok(Box::new(Limited(Some(Server::redis(Flavour::Valkey, "everysec", Class::Acknowledged)?))))),
];

/// Runs a worker until it is killed or its parent has gone.
pub fn work(url: &str) -> Fallible {
    async fn handler() {
        // tidy: sleep because the handler has to hold its slot for a while
        SystemClock::default().sleep(Duration::from_millis(40)).await;
    }
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();
    std::thread::spawn(move || drop((std::io::stdin().lines().count(), guard)));
    runtime()?.block_on(async {
        Ok(RemoteWorker::new(url, None)?
            .lanes([LANE])
            .slots(8)
            .lease_ttl(WORK_LEASE)
            .on("work", handler)
            .run(stop)
            .await?)
    })
}

/// A node and its workers.
struct Life {
    workers: Vec<Process>,
    node: Process,
    url: String,
    engine: HttpEngine,
}

impl Life {
    fn begin(store: &StoreSpec, log: File) -> Fallible<Self> {
        let spec = serde_json::to_string(&NodeSpec { store: store.clone(), number: 1 })?;
        let node = Process::start_under(&[], &["node", &spec], Some(log))?;
        let Line::Text(line) = node.line(PATIENCE) else { return Err("the node did not start".into()) };
        let url = line.replace("port ", "http://127.0.0.1:");
        Ok(Self { workers: Vec::new(), node, engine: HttpEngine::new(Client::new(&url, None)?), url })
    }
}

struct Limited(Option<Server>);

impl Scene for Limited {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let folder = tempfile::tempdir()?;
        let store = self.0.as_mut().map_or(StoreSpec::Sqlite { path: folder.path().join("store.db") }, Server::store);
        let log = File::create(folder.path().join("log"))?;
        let played = runtime()?.block_on(play(&store, &log, &Dice::new(seed)));
        played.map_err(|error| format!("{error}; the log is in {}", folder.keep().display()).into())
    }
}

async fn play(store: &StoreSpec, log: &File, dice: &Dice) -> Fallible<Account> {
    store.set_up().await?;
    let (clock, mut life, mut open) = (SystemClock::default(), Life::begin(store, log.try_clone()?)?, Vec::new());
    life.engine.create_quota_policy(CreateQuotaPolicy { max_concurrent: CAP, ..CreateQuotaPolicy::new(QUOTA) }).await?;
    for _ in 0..EXECUTIONS {
        let args = CreateExecution {
            lane_id: LaneId::new(LANE),
            execution_kind: "work".into(),
            idempotency_key: None,
            policy_json: Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into()),
            delay_until: None,
            execution_deadline_at: None,
            ..arguments::create(dice, clock.now(), &PARTITIONS)
        };
        open.push(args.execution_id);
        life.engine.create_execution(args).await?;
    }
    let mut account = Account { acknowledged: EXECUTIONS as u64, executions: EXECUTIONS, ..Account::default() };
    let until = clock.monotonic() + PATIENCE;
    for turn in 1_u32.. {
        while life.workers.len() < 3 {
            life.workers.push(Process::start(&["worker", &life.url])?);
        }
        if life.node.line(Duration::from_millis(100 + dice.below(600))) == Line::Ended {
            return Err("the node ended by itself".into());
        }
        while let Some(id) = open.last()
            && life.engine.read_execution_state(*id).await? == Some(PublicState::Completed)
        {
            open.pop();
        }
        let load = life.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await?.policy;
        if open.is_empty() && load.as_ref().is_some_and(|load| load.active + load.waiting == 0) {
            break;
        }
        if clock.monotonic() > until {
            return Err(format!("work or slots are left: {:?} {load:?}", open.last()).into());
        }
        let killed = if [3, 20].contains(&turn) {
            life.node.kill()?;
            life = Life::begin(store, log.try_clone()?)?;
            "kills of the node"
        } else {
            life.workers.swap_remove(dice.below(3) as usize).kill()?;
            "kills of a worker"
        };
        *account.notes.entry(killed.to_owned()).or_default() += 1;
    }
    drop(life);
    let backend = store.open_at_leisure().await?;
    backend.prepare(&PARTITIONS).await?;
    let most = most_leases(&*backend).await?;
    account.problems.extend((most != CAP as i64).then(|| format!("at most {most} leases were live, not {CAP}")));
    account.problems.extend(checker::limits::check(&*backend, PARTITIONS).await);
    backend.close().await;
    Ok(account)
}

/// Returns the most leases that were live at once, by the logs of all partitions.
async fn most_leases(backend: &dyn Backend) -> Fallible<i64> {
    let (mut live, mut steps) = (BTreeSet::new(), Vec::new());
    for partition in PARTITIONS.flows() {
        let mut page = backend.read_events(partition, None, PAGE_MAX).await?;
        while let Some(last) = page.last().map(|logged| logged.id) {
            for event in page.iter().map(|logged| &logged.event.event) {
                for fact in &event.facts {
                    let Fact::Lease { what, lease_id, .. } = fact else { continue };
                    let step = match what {
                        LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. } => i64::from(live.insert(*lease_id)),
                        LeaseFact::Released { .. } | LeaseFact::Expired => -i64::from(live.remove(lease_id)),
                        _ => 0,
                    };
                    steps.push((event.at, step));
                }
            }
            page = backend.read_events(partition, Some(last), PAGE_MAX).await?;
        }
    }
    steps.sort_unstable();
    Ok(steps.iter().fold((0, 0), |(now, most), (_, step)| (now + step, i64::max(most, now + step))).1)
}
