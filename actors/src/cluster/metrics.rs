//! Writes the metrics of a cluster.

use crate::engine::EngineHandle;
use crate::shared::meters::Sheet;
use crate::shared::meters::table::Metric;
use leasehold_link::Lane;
use std::sync::atomic::Ordering;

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
            for (labels, count) in counts {
                sheet.count(metric, labels, *count);
            }
        }
        meters.takeovers.iter().for_each(|(reason, count)| sheet.count(Metric::TakeoverReasons, &[reason], *count));
        sheet.histogram(Metric::ForwardTime, &[], &meters.forward);
        sheet.histogram(Metric::PartitionPause, &[], &meters.pause);
    }
}
