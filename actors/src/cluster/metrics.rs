//! Exports the cluster's metrics: the connections to peers, forwarded commands, and partitions that changed owner.
//!
//! The label `link` names a peer's connection: `control` for small, urgent requests, and `data` for other commands.

use crate::engine::EngineHandle;
use crate::shared::meters::SampleSet;
use crate::shared::meters::table::Metric;
use leasehold_link::Channel;
use std::sync::atomic::Ordering;

impl EngineHandle {
    /// Writes the metrics that only a node of a cluster has.
    pub(crate) fn write_cluster(&self, samples: &mut SampleSet) {
        let Some(cluster) = &self.env.cluster else { return };
        let peers: Vec<_> = cluster.directory().peers.values().cloned().collect();

        // `count` writes any integer sample, whether the metric is a counter or a gauge.
        for peer in &peers {
            samples.count(Metric::LinkUp, &[&peer.address], u64::from(peer.is_up()));
        }
        for (channel, label) in [(Channel::Control, "control"), (Channel::Data, "data")] {
            samples.count(
                Metric::LinkWaiting,
                &[label],
                peers.iter().map(|peer| peer.link.waiting(channel) as u64).sum(),
            );
        }
        // These callers are waiting for a partition to get an owner.
        samples.count(Metric::HeldCallers, &[], cluster.held.load(Ordering::Relaxed) as u64);

        let meters = cluster.meters.lock();
        for (metric, counts) in [(Metric::Moves, &meters.moves), (Metric::Forwarded, &meters.forwarded)] {
            for (labels, count) in counts {
                samples.count(metric, labels, *count);
            }
        }
        meters.takeovers.iter().for_each(|(reason, count)| samples.count(Metric::TakeoverReasons, &[reason], *count));
        samples.histogram(Metric::ForwardTime, &[], &meters.forward);
        samples.histogram(Metric::PartitionPause, &[], &meters.pause);
    }
}
