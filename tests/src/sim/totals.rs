//! An act of its own: the work of many keys drains through 2 slots for each key and 20 in all.
//!
//! Each of two waves begins with the backlog of ten keys, which alone could fill the total. The first wave meets
//! faults, and in some seeds gets its total only while it runs. The second is calm, so turns and idle slots are judged.

use super::kept;
use super::limits::{let_audits_run, poll};
use super::world::{CLUSTER_CONFIG, PARTITIONS, START, World, settle};
use crate::checker::{self, limits::all};
use crate::harness::act::completion;
use leasehold_backend::PAGE_MAX;
use leasehold_backend::prelude::*;
use leasehold_contract::{
    ClaimedExecution, CreateExecution, CreateQuotaPolicy, Executions, Leases, Quotas, UpdateQuotaPolicy,
};
use leasehold_core::ids::{ExecutionId, LaneId, QuotaPolicyId};
use leasehold_core::partition::PartitionFamily;
use leasehold_core::record::limits::{Quota, Total};
use leasehold_core::state::PublicState;
use leasehold_generators::{Dice, arguments};
use std::collections::BTreeMap;
use tokio::task::JoinHandle;
use uuid::Uuid;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(5));
const CAP: u64 = 2;
const TOTAL: u64 = 20;

/// The keys with a backlog, and its length. Key 0 stands for the executions without a key.
const BUSY_KEYS: u64 = 10;
const BACKLOG: u64 = 7;

const CALM: &str = "nothing goes wrong here";

struct Act {
    world: World,
    dice: Dice,
    /// The key of each execution of this wave that has not completed.
    open: BTreeMap<ExecutionId, u64>,
    /// The tasks that each key has started in this wave.
    starts: BTreeMap<u64, u64>,
    polls: Vec<JoinHandle<Vec<ClaimedExecution>>>,
    /// The tasks in hand, each with the steps that it still takes.
    running: Vec<(ClaimedExecution, u64)>,
    /// True once the total is set, and the work from before it has fallen to its limit.
    is_bound: bool,
}

/// Returns the update that sets the total, with so many starts in a second.
fn total(rate: u64) -> UpdateQuotaPolicy {
    let mut args = UpdateQuotaPolicy::new(QUOTA);
    args.window_seconds = Some(1);
    args.total_max_concurrent = Some(TOTAL);
    args.total_max_requests_per_window = Some(rate);
    args
}

impl Act {
    async fn set_total(&mut self, rate: u64) {
        let engine = self.world.engine().expect(CALM);
        self.world.answer(async move { engine.update_quota_policy(total(rate)).await }).await.expect(CALM);
        self.is_bound = true;
    }

    async fn submit(&mut self, keys: u64, priorities: &[i32]) {
        self.starts.clear();
        for (keys, count) in [(0..BUSY_KEYS, BACKLOG), (BUSY_KEYS..keys, 1)] {
            let engine = self.world.engine().expect(CALM);
            for key in keys.flat_map(|key| (0..count).map(move |_| key)) {
                let mut policy = serde_json::json!({"quota_policy_id": QUOTA});
                if key > 0 {
                    policy["quota_key"] = key.to_string().into();
                }
                let args = CreateExecution {
                    lane_id: LaneId::new("limited"),
                    priority: self.dice.pick(priorities),
                    idempotency_key: None,
                    policy_json: Some(policy.to_string().into()),
                    delay_until: None,
                    execution_deadline_at: None,
                    ..arguments::create(&self.dice, START, &self.world.partitions())
                };
                self.open.insert(args.execution_id, key);
                engine.create_execution(args).await.expect(CALM);
            }
            self.world.advance(1).await;
        }
    }

    /// Counts the stored leases, and judges them against both limits.
    async fn leases(&self) -> Result<u64, String> {
        let mut keys = BTreeMap::<_, u64>::new();
        for partition in self.world.partitions().flows() {
            for execution in self.world.inspector().scan_active(partition, None, PAGE_MAX).await.expect(CALM) {
                *keys.entry(execution.quota_id()).or_default() += u64::from(execution.is_taken());
            }
        }
        let (sum, most) = (keys.values().sum::<u64>(), keys.values().copied().max().unwrap_or(0));
        if most > CAP || (self.is_bound && sum > TOTAL) {
            return Err(format!("a limit is passed: {sum} leases at once, and {most} of one key"));
        }
        Ok(sum)
    }

    /// Lets the workers end tasks and take new ones. Returns the leases afterwards.
    async fn step(&mut self, workers_die: bool) -> Result<u64, String> {
        if self.world.engine().is_none() {
            self.polls.drain(..).for_each(|poll| poll.abort());
            self.world.advance(self.world.outage_ms().min(15_000)).await;
            self.world.revive().await;
        }
        let Some(door) = self.world.door() else { return self.leases().await };
        for ended in self.polls.extract_if(.., |poll| poll.is_finished()).collect::<Vec<_>>() {
            for held in ended.await.expect("a poll does not panic") {
                if let Some(key) = self.open.get(&held.execution_id) {
                    *self.starts.entry(*key).or_default() += 1;
                }
                if !(workers_die && self.dice.one_in(25)) {
                    self.running.push((held, self.dice.below(3)));
                }
            }
        }
        for (held, _) in self.running.extract_if(.., |(_, steps)| *steps == 0) {
            let engine = door.engine.clone();
            tokio::spawn(async move { engine.complete_execution(completion(&held)).await });
        }
        self.running.iter_mut().for_each(|(_, steps)| *steps -= 1);
        self.polls.resize_with(TOTAL as usize + 4, || tokio::spawn(poll(door.clone())));
        settle().await;
        self.leases().await?;
        self.world.advance(200).await;
        let stored = kept::executions(&self.world.inspector(), PARTITIONS).await;
        self.open.retain(|id, _| stored[id].vector().public_state() != PublicState::Completed);
        self.leases().await
    }

    async fn quotas(&self) -> Vec<std::sync::Arc<Quota>> {
        all(&self.world.inspector(), self.world.partitions(), PartitionFamily::Quota).await
    }

    async fn stored_total(&self) -> Option<Total> {
        self.quotas().await.iter().find_map(|quota| quota.total().expect(CALM))
    }

    /// Checks the store. The rule that a fault may break for a while counts only at rest.
    async fn check(&self, is_at_rest: bool) -> Result<(), String> {
        let broken = checker::limits::check(&self.world.inspector(), self.world.partitions()).await;
        broken
            .into_iter()
            .find(|rule| is_at_rest || !rule.starts_with(checker::limits::AWAITS_AUDIT))
            .map_or(Ok(()), Err)
    }

    async fn with_faults(&mut self, seed: u64, keys: u64) -> Result<(), String> {
        let rate = self.dice.pick(&[0, 0, 30]);
        if !self.dice.one_in(3) {
            self.set_total(rate).await;
        }
        self.submit(keys, self.dice.pick(&[&[0][..], &[0, 0, 5]])).await;
        self.world.disturb(seed);
        for step in 0..1000 + 2 * keys {
            let is_disturbed = step < keys;
            if step == keys {
                self.world.calm().await;
            }
            if is_disturbed && self.dice.one_in(25) {
                self.world.kill().await;
                self.check(false).await?;
            }
            self.step(is_disturbed).await?;
            if self.open.is_empty() {
                break;
            }
            if !self.is_bound {
                if let Some(total) = self.stored_total().await {
                    self.is_bound = total.counting.is_none() && total.load.active <= TOTAL;
                } else if let Some(engine) = self.world.engine() {
                    tokio::spawn(async move { engine.update_quota_policy(total(rate)).await });
                }
            }
        }
        self.rest().await
    }

    async fn in_calm(&mut self, keys: u64) -> Result<(), String> {
        self.world.inspector().switch_format(&[]).await.expect(CALM);
        let_audits_run(&mut self.world).await;
        self.set_total(0).await;
        self.submit(keys, &[0]).await;
        for step in 0..100 + keys {
            let leases = self.step(false).await?;
            let mut wanted = BTreeMap::<_, u64>::new();
            self.open.values().for_each(|key| *wanted.entry(key).or_default() += 1);
            let possible = wanted.values().map(|open| CAP.min(*open)).sum::<u64>().min(TOTAL);
            if leases < possible {
                let total = self.stored_total().await;
                return Err(format!("slots stay idle in step {step}: {leases} of {possible} run, {total:?}"));
            }
            // By age alone, the backlogs would end before any other key starts.
            if (self.starts.len() as u64) < keys && self.starts.values().any(|starts| *starts == BACKLOG) {
                return Err(format!("a key starves: a backlog has ended, and only {} keys ran", self.starts.len()));
            }
            if self.open.is_empty() {
                break;
            }
        }
        self.rest().await
    }

    /// Judges that all work has ended, and has left only the policy behind.
    async fn rest(&mut self) -> Result<(), String> {
        let_audits_run(&mut self.world).await;
        let (quotas, total) = (self.quotas().await.len(), self.stored_total().await);
        let held = total.as_ref().map_or(0, |total| total.load.active + total.load.head.waiting);
        if !self.open.is_empty() || quotas > 1 || held > 0 {
            return Err(format!("{} unfinished, {quotas} quotas, {total:?}", self.open.len()));
        }
        self.check(true).await
    }
}

/// Plays the act with so many keys, and returns the violations.
pub(super) async fn play(seed: u64, is_clustered: bool, keys: u64) -> Vec<String> {
    let mut world = if is_clustered { World::clustered(seed, CLUSTER_CONFIG).await } else { World::new(seed).await };
    world.calm().await;
    let policy = CreateQuotaPolicy { max_concurrent: CAP, ..CreateQuotaPolicy::new(QUOTA) };
    world.engine().expect(CALM).create_quota_policy(policy).await.expect(CALM);
    let (open, starts, polls, running) = Default::default();
    let mut act = Act { world, dice: Dice::new(seed ^ 0x707a), open, starts, polls, running, is_bound: false };
    let mut outcome = Box::pin(act.with_faults(seed, keys)).await;
    if outcome.is_ok() {
        outcome = Box::pin(act.in_calm(keys)).await;
    }
    let found = outcome.err().into_iter().chain(act.world.found()).map(|found| format!("totals: {found}")).collect();
    act.world.end().await;
    found
}

/// Runs this act alone for one seed.
pub fn run(seed: u64, keys: u64) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime on the current thread").block_on(Box::pin(play(seed, super::is_clustered(seed), keys)))
}
