//! Tells partitions that their part of a stored backlog will be claimed soon, so that they can read it in time.
//!
//! After a restart, each partition has read only the start of its queues. Once claims begin, the partitions with the
//! next oldest work should load its records and payloads before a claim has to wait for them. The
//! [summaries](super::summary) of each [group](leasehold_backend::ReadyGroup) show which partitions those are.

use super::DispatcherHandle;
use crate::write::messages::PartitionMsg;
use leasehold_backend::ReadyGroup;
use std::sync::Arc;

/// The number of partitions that are told.
const UPCOMING: usize = 8;

impl DispatcherHandle {
    /// Notifies the partitions with the best summaries of a group. `bytes` is the approximate size of one execution.
    pub(crate) fn announce_upcoming(&self, group: ReadyGroup, bytes: usize) {
        let mut summaries: Vec<_> = self
            .board()
            .summaries
            .of_group(&group)
            .filter_map(|(partition, summary)| Some((summary.rank()?, *partition)))
            .collect();
        summaries.sort_unstable();

        let group = Arc::new(group);
        for (_, partition) in summaries.into_iter().take(UPCOMING) {
            self.tell(partition, PartitionMsg::Upcoming(group.clone(), bytes));
        }
    }
}
