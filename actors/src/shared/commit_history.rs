//! Remembers which commits the store has acknowledged to this process, even after its node has registered under a new
//! id.
//!
//! After a failover, `env/lost_commits.rs` asks the store which of these commits it still has. To bound the memory, a
//! partition remembers only the last commit of each period, called a [`Span`].

use leasehold_backend::Acknowledged;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The length of a new span, and so the precision of a report about recent commits.
const SPAN_MS: u64 = 1000;

/// The most spans of one partition. Older ones are merged to make room.
const SPANS_MAX: usize = 32;

/// Consecutive commits of a partition. A failover loses only the latest commits, so the store has all of a span if it
/// has the last one.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub from: TimestampMs,
    pub until: TimestampMs,
    pub last: Acknowledged,
    /// True once the span has been reported as lost.
    is_reported: bool,
}

#[derive(Default)]
struct Commits {
    spans: Vec<Span>,
}

impl Commits {
    /// Merges the two adjacent spans that cover the least time relative to their age, so recent spans stay short.
    fn make_room(&mut self, now: TimestampMs) {
        let spans = &mut self.spans;
        let loss_of_precision = |at: &usize| {
            let from = spans[at - 1].from;
            spans[*at].until.since(from) * 1000 / now.since(from).max(1)
        };
        if let Some(at) = (1..spans.len()).min_by_key(loss_of_precision) {
            spans[at].from = spans[at - 1].from;
            spans.remove(at - 1);
        }
    }
}

/// The acknowledged commits of one partition.
#[derive(Default)]
pub(crate) struct PartitionHistory {
    commits: Mutex<Commits>,
}

impl PartitionHistory {
    /// Adds a commit. Returns true if the one before it had another epoch.
    pub fn add(&self, last: Acknowledged, at: TimestampMs) -> bool {
        let mut commits = self.commits.lock();
        let is_new_epoch = commits.spans.last().is_some_and(|span| span.last.expected.epoch != last.expected.epoch);

        let extended = commits.spans.pop_if(|span| !is_new_epoch && at.since(span.from) < SPAN_MS);
        if commits.spans.len() == SPANS_MAX {
            commits.make_room(at);
        }
        commits.spans.push(Span { from: extended.map_or(at, |span| span.from), until: at, last, is_reported: false });
        is_new_epoch
    }

    /// Returns the newest commit if it has this epoch.
    pub fn newest(&self, epoch: u64) -> Option<Acknowledged> {
        self.commits.lock().spans.last().map(|span| span.last).filter(|newest| newest.expected.epoch == epoch)
    }
}

/// The acknowledged commits of all partitions.
pub(crate) struct CommitHistory(BTreeMap<Partition, PartitionHistory>);

impl CommitHistory {
    pub fn new(partitions: &PartitionConfig) -> Self {
        Self(partitions.all().map(|partition| (partition, PartitionHistory::default())).collect())
    }

    pub fn of(&self, partition: Partition) -> &PartitionHistory {
        &self.0[&partition]
    }

    /// Returns the spans that end after a time, and are not reported as lost yet.
    pub fn unreported(&self, after: TimestampMs) -> Vec<Span> {
        let spans = self.0.values().flat_map(|history| history.commits.lock().spans.clone());
        spans.filter(|span| !span.is_reported && span.until > after).collect()
    }

    /// Records that a span's loss has been reported, so that later checks skip it.
    pub fn mark_reported(&self, lost: &Span) {
        for span in &mut self.of(lost.last.expected.partition).commits.lock().spans {
            span.is_reported |= span.last == lost.last;
        }
    }
}
