//! Gathers the metrics of a node for a Prometheus scrape.
//!
//! The values come from the counts that the node keeps in memory (`shared/meters`), and from each partition's
//! *watchdog*, a check that counts its stuck executions.

use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use crate::shared::meters::{Depth, SampleSet, Tally};
use crate::write::messages::PartitionMsg;
use futures::FutureExt;
use leasehold_core::ids::Namespace;
use leasehold_core::state::{BlockingReason, PublicState};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::oneshot;

/// The time that partitions have to answer the watchdog.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The reason for executions of a partition that does not answer or is not loaded.
const UNAVAILABLE: &str = "partition_unavailable";

impl EngineHandle {
    /// Returns the metrics of this node in the text format of Prometheus. It never waits for the store.
    pub async fn metrics(&self) -> String {
        let meters = &self.env.meters;
        let mut samples = SampleSet::default();
        for (reason, count) in self.stuck().await {
            samples.count(Metric::Stuck, &[reason], count);
        }
        let totals = meters.drained().clone();
        totals.write(&mut samples);
        self.write_partitions(&mut samples);
        self.write_lanes(&mut samples);
        self.write_cluster(&mut samples);
        self.write_node(&mut samples);
        crate::apps::live::write_metrics(self, &mut samples);

        // A duty computes the findings in the background. Wake it, and export the result of its last run.
        meters.scraped.notify_one();
        for (labels, count) in &*meters.findings.lock() {
            samples.count(Metric::Findings, &labels.each_ref().map(String::as_str), *count);
        }
        for noticed_at in &*meters.commit_losses.lock() {
            samples.count(Metric::CommitLosses, &[noticed_at], 1);
        }
        samples.longest(Metric::StartTime, &[], meters.started.1.0 as u64);
        samples.count(Metric::BuildInfo, &[env!("CARGO_PKG_VERSION"), self.tag().as_str()], 1);
        samples.into_text()
    }

    /// Gives the counters of these namespaces the label `namespace`. Only the first call has an effect.
    pub fn label_namespaces(&self, namespaces: Vec<Namespace>) {
        self.env.meters.namespaces.get_or_init(|| namespaces);
    }

    /// Counts a request in `http_request_seconds`. `route` is the pattern, not the path.
    pub fn observe_request(&self, route: &str, status: u16, took: Duration) {
        self.env.meters.totals().requested(route, status, took);
    }

    /// Writes the node's remaining lease, the store's latency, and how busy the engine's threads were since the last
    /// scrape.
    fn write_node(&self, samples: &mut SampleSet) {
        samples.longest(
            Metric::LeaseLeft,
            &[],
            self.node.lease.as_ref().map_or(0, |lease| lease.left().as_millis() as u64),
        );
        let runtime = tokio::runtime::Handle::current().metrics();
        let now = self.env.clock.monotonic();
        for (call, ms) in super::findings::progress::store_times(self) {
            samples.longest(Metric::StoreTime, &[call], ms);
        }

        // Divide the threads' mean busy time since the last scrape by the time that has passed. `longest` divides its
        // argument by 1,000, so the metric runs from 0 to 1.
        let threads = runtime.num_workers();
        let busy =
            (0..threads).map(|thread| runtime.worker_total_busy_duration(thread)).sum::<Duration>() / threads as u32;
        let (then, before) = std::mem::replace(&mut self.env.meters.totals().busy, (now, busy));
        let thousandths = busy.saturating_sub(before).as_micros().checked_div(now.saturating_sub(then).as_millis());
        samples.longest(Metric::Busy, &[], thousandths.unwrap_or(0).min(1000) as u64);
    }

    /// Writes each lane's executions by state, its longest wait for a worker, and its workers' slots.
    fn write_lanes(&self, samples: &mut SampleSet) {
        let (mut depths, _) = self.env.meters.depths(None);
        let free = self.node.dispatcher.get().free_slots();
        let now = self.env.time.now();
        for lane in free.keys() {
            depths.entry(lane.clone()).or_default();
        }
        // The number of label values is limited, so lanes with open work get theirs first.
        let mut depths = Vec::from_iter(depths);
        depths.sort_by_key(|(_, depth)| depth.live() == 0);
        for (lane, depth) in depths {
            let free = free.get(&lane).copied().unwrap_or(0);
            let lane = self.env.meters.totals().label(lane);
            let lane = lane.as_str();
            for state in PublicState::ALL {
                samples.count(Metric::Executions, &[lane, state.as_str()], depth.of(*state));
            }
            samples.longest(Metric::OldestRunnable, &[lane], depth.oldest_runnable.map_or(0, |since| now.since(since)));
            samples.count(Metric::WorkerSlots, &[lane, "free"], free);
            samples.count(Metric::WorkerSlots, &[lane, "busy"], depth.leased);
        }
    }

    /// Writes the number of partitions in each state, the age of the oldest post, and the suspended executions.
    fn write_partitions(&self, samples: &mut SampleSet) {
        let tallies = self.env.meters.tallies();
        let routes = self.router.routes();
        let mut served = 0;
        let mut counting = 0;
        for (_, tally) in tallies.iter().filter(|(partition, _)| routes.get(**partition).is_some()) {
            let Tally { inventory, oldest_post, .. } = &*tally.lock();
            samples.longest(Metric::OldestPost, &[], oldest_post.map_or(0, |at| self.env.time.now().since(at)));
            served += u64::from(inventory.is_exact());
            counting += u64::from(!inventory.is_exact());
            for (reason, count) in BlockingReason::ALL.iter().zip(inventory.suspended).filter(|(_, count)| *count > 0) {
                samples.count(Metric::Suspended, &[reason.as_str()], count);
            }
        }
        let unserved = self.cluster_report().map_or_else(|| routes.unserved().len(), |cluster| cluster.free);
        for (state, count) in [("served", served), ("counting", counting), ("unserved", unserved as u64)] {
            samples.count(Metric::Partitions, &[state], count);
        }
        // Export the common series even while they are 0.
        for reason in [BlockingReason::WaitingForApproval, BlockingReason::WaitingForSignal] {
            samples.count(Metric::Suspended, &[reason.as_str()], 0);
            samples.count(Metric::SuspensionTimeouts, &[reason.as_str()], 0);
        }
    }

    /// Runs each partition's *watchdog*, which compares its counts with its queues, and sums the stuck executions by
    /// reason.
    pub(crate) async fn stuck(&self) -> BTreeMap<&'static str, u64> {
        let mut asked = Vec::new();
        for (partition, tally) in self.env.meters.tallies().into_iter().filter(|(at, _)| at.holds_executions()) {
            let (reply, answer) = oneshot::channel();
            // A message that is not sent drops its reply channel, which counts as no answer.
            drop(self.router.handle(partition).and_then(|handle| handle.send(PartitionMsg::Stuck(reply))));
            asked.push((tally, answer));
        }

        // All open executions of a partition that does not respond count as stuck.
        let deadline = self.env.clock.sleep(ANSWER_WITHIN).shared();
        let mut sums = BTreeMap::from([(UNAVAILABLE, 0)]);
        for (tally, answer) in asked {
            let found = tokio::select! {
                biased;
                answer = answer => answer.ok().flatten(),
                () = deadline.clone() => None,
            };
            let mut depths = BTreeMap::new();
            if found.is_none() {
                tally.lock().inventory.add_to(&mut depths, None);
            }
            let waiting: u64 = depths.values().map(Depth::live).sum();
            for (reason, count) in found.into_iter().flatten().chain([(UNAVAILABLE, waiting)]) {
                *sums.entry(reason).or_default() += count;
            }
        }

        // Log only when executions first become stuck.
        let alarmed = sums.iter().any(|(reason, count)| *count > 0 && *reason != UNAVAILABLE);
        let before = std::mem::replace(&mut self.env.meters.totals().alarmed, alarmed);
        if alarmed && !before {
            tracing::warn!(counts = ?sums, "executions are stuck; run `leasehold doctor --deep`");
        }
        sums
    }
}
