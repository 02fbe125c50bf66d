//! Workers and the node are killed (`SIGKILL`) while executions drain through a concurrency limit.

use super::account::Account;
use super::server::Server;
use super::spec::{self, NODE_LEASE, PARTITIONS, WORK_LEASE};
use super::{Case, Scene, nothing};
use crate::rig::nodes::{self, Seat};
use crate::rig::site::{Class, Store};
use crate::rig::{contents, time};
use crate::{Fallible, block_on};
use leasehold::RemoteWorker;
use leasehold_backend::Backend;
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, Executions, Quotas, ReadQuotaPolicyLimits, Reads};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::{LaneId, QuotaPolicyId};
use leasehold_core::state::PublicState;
use leasehold_generators::{Dice, arguments};
use leasehold_services::{Flavour, Program};
use leasehold_tests::checker;
use rustix::process::Signal;
use std::collections::BTreeSet;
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

/// Runs a worker until it is killed. Each task holds its slot for a while.
pub async fn work(url: &str) -> Fallible {
    let worker = RemoteWorker::new(url, None)?.lanes([LANE]).slots(8).lease_ttl(WORK_LEASE);
    Ok(worker.on("work", || time::pause(Duration::from_millis(40))).run(CancellationToken::new()).await?)
}

struct Limited(Option<Server>);

impl Scene for Limited {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let folder = tempfile::tempdir()?;
        let store = self.0.as_mut().map_or(Store::Sqlite(folder.path().join("store.db")), Server::store);
        let mut node = spec::seat(&store, NODE_LEASE)?;
        let played = block_on(play(&store, &mut node, &Dice::new(seed)));
        nodes::explain(&[node], played)
    }
}

async fn play(store: &Store, node: &mut Seat, dice: &Dice) -> Fallible<Account> {
    node.start().await?;
    let (engine, mut workers, mut open) = (HttpEngine::new(Client::new(&node.url(), None)?), Vec::new(), Vec::new());
    engine.create_quota_policy(CreateQuotaPolicy { max_concurrent: CAP, ..CreateQuotaPolicy::new(QUOTA) }).await?;
    for _ in 0..EXECUTIONS {
        let args = CreateExecution {
            lane_id: LaneId::new(LANE),
            execution_kind: "work".into(),
            idempotency_key: None,
            policy_json: Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into()),
            delay_until: None,
            execution_deadline_at: None,
            ..arguments::create(dice, time::wall(), &PARTITIONS)
        };
        open.push(args.execution_id);
        engine.create_execution(args).await?;
    }
    let mut account = Account { acknowledged: EXECUTIONS as u64, executions: EXECUTIONS, ..Account::default() };
    let until = time::now() + PATIENCE;
    for turn in 1_u32.. {
        while workers.len() < 3 {
            workers.push(Program::start(&std::env::current_exe()?, &["quota-worker", &node.url()], &[])?);
        }
        time::pause(Duration::from_millis(100 + dice.below(600))).await;
        if let Some(ended) = workers.iter().find(|worker| !worker.is_alive()) {
            return Err(format!("a worker has ended by itself: {}", ended.log()).into());
        }
        while let Some(id) = open.last()
            && engine.read_execution_state(*id).await? == Some(PublicState::Completed)
        {
            open.pop();
        }
        let load = engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await?.policy;
        if open.is_empty() && load.as_ref().is_some_and(|load| load.active + load.waiting == 0) {
            break;
        }
        if time::now() > until {
            return Err(format!("work or slots are left: {:?} {load:?}", open.last()).into());
        }
        let killed = if [3, 20].contains(&turn) {
            node.end(Signal::KILL).await?;
            workers.clear();
            node.start().await?;
            "kills of the node"
        } else {
            workers.swap_remove(dice.below(3) as usize).signal(Signal::KILL)?;
            "kills of a worker"
        };
        *account.notes.entry(killed.to_owned()).or_default() += 1;
    }
    drop(workers);
    node.end(Signal::KILL).await?;
    let backend = store.prepared(PARTITIONS).await?;
    let most = most_leases(&*backend).await?;
    account.problems.extend((most != CAP as i64).then(|| format!("at most {most} leases were live, not {CAP}")));
    account.problems.extend(checker::limits::check(&*backend, PARTITIONS).await);
    backend.close().await;
    Ok(account)
}

/// Returns the most leases that were live at once, by the logs of all partitions.
async fn most_leases(backend: &dyn Backend) -> Fallible<i64> {
    let (mut live, mut steps) = (BTreeSet::new(), Vec::new());
    for (_, at, fact) in contents::facts(backend, PARTITIONS.num_flow_partitions).await? {
        let Fact::Lease { what, lease_id, .. } = fact else { continue };
        let step = match what {
            LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. } => i64::from(live.insert(lease_id)),
            LeaseFact::Released { .. } | LeaseFact::Expired => -i64::from(live.remove(&lease_id)),
            _ => 0,
        };
        steps.push((at, step));
    }
    steps.sort_unstable();
    Ok(steps.iter().fold((0, 0), |(now, most), (_, step)| (now + step, i64::max(most, now + step))).1)
}
