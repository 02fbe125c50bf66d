//! Ends a storm, and judges how soon the cluster serves and is balanced again.

use super::process::Process;
use super::{Cluster, HEARTBEAT_EVERY, Invariant, NEWS_TIME, NODE_LEASE, NODES_MIN};
use crate::sim::world::{pass, settle};
use futures::FutureExt;
use leasehold_backend::Membership;
use leasehold_contract::{Executions, SetExecutionTag};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_memory::Rates;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, unconstrained};
use uuid::Uuid;

/// The time from the end of all faults until every partition is served.
const AFTER_CALM: Duration = Duration::from_secs(2);

/// The same from the lapse of a crashed node's lease.
pub(super) const AFTER_LAPSE: Duration = Duration::from_millis(600);

/// The time until all is balanced. A receiver rests for up to 10 s after moves that failed.
const BALANCED_WITHIN: Duration = Duration::from_secs(15);

/// The interval at which the judges look.
pub(super) const LOOK_MS: u64 = 100;

/// Sends a command that changes nothing, because no program knows its execution.
async fn is_decided(from: Arc<Process>, to: Partition) -> bool {
    let execution_id = ExecutionId::from_parts(to.index, Uuid::max());
    let args = SetExecutionTag { execution_id, key: "test.probe".to_owned(), value: "1".to_owned() };
    let engine = from.engine.get().expect("an open process has an engine");
    engine.set_execution_tag(args).await.is_err_and(|error| error.code() == "execution_not_found")
}

impl Cluster {
    /// Ends all faults, and waits until the wanted nodes serve their shares.
    pub async fn calm(self: &Arc<Self>) {
        self.trace(format_args!("calm"));
        {
            let mut weather = self.weather.lock();
            std::mem::take(&mut weather.over).cancel();
            (weather.rates, weather.trap) = (Rates::NONE, None);
        }
        self.apply_rates();
        settle().await;
        self.revive();
        settle().await;
        self.unsettle(NODE_LEASE + NEWS_TIME);
        self.weather.lock().is_stormy = false;
        let after_crash = self.ledger.lock().crashed_at.map(|at| at + NODE_LEASE + AFTER_LAPSE);
        let due = after_crash.max(self.end_of_reservations()).unwrap_or_default().max(self.now() + AFTER_CALM);
        while let Some(ms) = self.awaits_service(due).await {
            pass(&self.clock, ms).await;
        }
        self.probe(due).await;
        self.balance().await;
    }

    /// Returns the time at which the last reservation of free partitions must have ended.
    ///
    /// A node that has missed a heartbeat or lost its lease suspects an outage of the store. For a lease after its next
    /// heartbeat, it leaves the free partitions of other nodes to their former owners.
    fn end_of_reservations(&self) -> Option<Duration> {
        let shared = {
            let weather = self.weather.lock();
            Some(weather.hangs_until.max(weather.jumped_at))
        };
        let gaps = self
            .living()
            .into_iter()
            .flat_map(|process| [process.backend.heartbeat_failed_at(), Some(*process.thaws_at.lock()), shared]);
        let last_gap = gaps.flatten().filter(|at| !at.is_zero()).max()?;
        Some(last_gap.min(self.now()) + HEARTBEAT_EVERY + NODE_LEASE + AFTER_LAPSE)
    }

    /// Sends a command from every node to every partition of flows, and repeats it until its owner has decided it.
    ///
    /// A node whose lease lapsed in the storm keeps its actors until its next heartbeat. They refuse meanwhile.
    async fn probe(&self, due: Duration) {
        let flows = || self.options.partitions.flows();
        let mut open: Vec<_> = self.open().iter().flat_map(|from| flows().map(|to| (from.clone(), to))).collect();
        while !open.is_empty() {
            let calls: Vec<_> = open.iter().map(|(from, to)| tokio::spawn(is_decided(from.clone(), *to))).collect();
            settle().await;
            while self.now() < due && !calls.iter().all(JoinHandle::is_finished) {
                pass(&self.clock, LOOK_MS).await;
            }
            let mut calls = calls.into_iter();
            open.retain(|_| {
                !matches!(calls.next().and_then(|call| unconstrained(call).now_or_never()), Some(Ok(true)))
            });
            if let Some((from, to)) = open.first() {
                if self.now() >= due {
                    return self.violate(Invariant::ServedSoon, &format!("{to} decides nothing for {}", from.address));
                }
                pass(&self.clock, LOOK_MS).await;
            }
        }
    }

    /// Lets all nodes but two leave.
    pub async fn shrink(self: &Arc<Self>) {
        self.nodes.lock().wanted = NODES_MIN;
        self.open().into_iter().skip(NODES_MIN).for_each(|process| self.leave(process));
        settle().await;
        self.balance().await;
    }

    /// Returns the milliseconds to the next look while a partition is not served and `due` has not come.
    pub(super) async fn awaits_service(&self, due: Duration) -> Option<u64> {
        let unserved = self.unserved().await?;
        if self.now() >= due {
            self.violate(Invariant::ServedSoon, &unserved);
            return None;
        }
        Some(LOOK_MS.min(due.saturating_sub(self.now()).as_millis() as u64))
    }

    /// Describes a partition that has no actor at its owner, or a node that cannot reach some owner.
    async fn unserved(&self) -> Option<String> {
        let owners = self.inspector.owners().await.expect("nothing goes wrong here");
        for partition in self.options.partitions.all() {
            let owner = owners.iter().find(|owner| owner.partition == partition);
            let process = owner.and_then(|owner| self.process_of(owner.node));
            let engine = process.as_ref().and_then(|process| process.engine.get());
            let Some(engine) = engine.filter(|engine| engine.router().routes().get(partition).is_some()) else {
                return Some(format!("{partition} has no actor at {:?}", process.map(|at| at.address.clone())));
            };
            if !engine.status().await.is_some_and(|status| status.lease_holds) {
                return Some(format!("the owner of {partition} has no lease"));
            }
        }
        self.open().iter().find_map(|process| {
            let report = process.engine.get()?.cluster_report()?;
            let reaches_all = report.node.is_some() && report.free + report.unreachable == 0;
            (!reaches_all).then(|| format!("{} sees {report:?}", process.address))
        })
    }

    /// Waits until no process is starting or leaving, and each sees all others at their shares.
    async fn balance(self: &Arc<Self>) {
        let due = self.now() + BALANCED_WITHIN;
        loop {
            self.revive();
            let living = self.living();
            let unbalanced = living.iter().find_map(|process| {
                let report = process.engine.get().and_then(leasehold_actors::EngineHandle::cluster_report);
                let is_balanced = report.as_ref().is_some_and(|report| {
                    let links_up = report.links.iter().filter(|link| link.is_up).count();
                    report.is_ready && report.is_balanced && [links_up, report.links.len()] == [living.len() - 1; 2]
                });
                (!is_balanced).then_some((&process.address, report))
            });
            let Some((address, report)) = unbalanced else { return };
            if self.now() >= due {
                return self.violate(Invariant::MovesOnce, &format!("{address} still sees {report:?}"));
            }
            pass(&self.clock, LOOK_MS).await;
        }
    }
}
