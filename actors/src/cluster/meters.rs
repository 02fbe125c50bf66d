//! Counts moves and forwarded commands, and writes the cluster's metrics.

use super::{Cluster, lock};
use crate::engine::EngineHandle;
use crate::meters::table::Metric;
use crate::meters::{CALL, Histogram, Sheet};
use leasehold_link::Lane;
use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::sync::atomic::Ordering;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Meters {
    /// Partitions by reason and result.
    moves: BTreeMap<[&'static str; 2], u64>,
    takeovers: BTreeMap<&'static str, u64>,
    /// Commands by operation and result.
    forwarded: BTreeMap<[&'static str; 2], u64>,
    forward: Histogram,
    pause: Histogram,
}

impl Meters {
    pub fn moved(&mut self, reason: &'static str, result: &'static str, count: usize) {
        *self.moves.entry([reason, result]).or_default() += count as u64;
    }

    pub fn took(&mut self, reason: &'static str, count: usize) {
        *self.takeovers.entry(reason).or_default() += count as u64;
    }

    pub fn paused(&mut self, pause: Duration, count: usize) {
        (0..count).for_each(|_| self.pause.observe(&CALL, pause.as_micros() as u64));
    }

    pub fn forwarded(&mut self, op: &'static str, result: &'static str, count: usize, took: Duration) {
        *self.forwarded.entry([op, result]).or_default() += count as u64;
        self.forward.observe(&CALL, took.as_micros() as u64);
    }

    pub fn forwarded_total(&self) -> u64 {
        self.forwarded.values().sum()
    }

    pub fn moved_total(&self) -> u64 {
        self.pause.count()
    }
}

impl Cluster {
    pub(super) fn meters(&self) -> MutexGuard<'_, Meters> {
        lock(&self.meters)
    }
}

impl EngineHandle {
    /// Writes the metrics that only a node of a cluster has.
    pub(crate) fn write_cluster(&self, sheet: &mut Sheet) {
        let Some(cluster) = &self.env.cluster else { return };
        let peers: Vec<_> = cluster.directory().peers.values().cloned().collect();
        for peer in &peers {
            sheet.count(Metric::LinkUp, &[&peer.address], u64::from(peer.is_up()));
        }
        for (lane, label) in [(Lane::Control, "control"), (Lane::Data, "data")] {
            sheet.count(Metric::LinkWaiting, &[label], peers.iter().map(|peer| peer.link.waiting(lane) as u64).sum());
        }
        sheet.count(Metric::HeldCallers, &[], cluster.held.load(Ordering::Relaxed) as u64);
        let meters = cluster.meters();
        for (metric, counts) in [(Metric::Moves, &meters.moves), (Metric::Forwarded, &meters.forwarded)] {
            counts.iter().for_each(|(labels, count)| sheet.count(metric, labels, *count));
        }
        meters.takeovers.iter().for_each(|(reason, count)| sheet.count(Metric::TakeoverReasons, &[reason], *count));
        sheet.histogram(Metric::ForwardTime, &[], &meters.forward);
        sheet.histogram(Metric::PartitionPause, &[], &meters.pause);
    }
}
