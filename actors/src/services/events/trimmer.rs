//! Holds what one trim of the event logs remembers for the next, so that it need not read the store again.
//!
//! Retention trims the logs periodically in [turns](super::trim).

use leasehold_contract::EngineResult;
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time after which a corrupt log is read again.
const DAMAGE_PAUSE: Duration = Duration::from_secs(60);

/// The stored part of one log.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    /// The last entry that has been trimmed.
    pub(super) removed_through: Option<EventId>,
    /// The newest entry.
    pub(super) head: EventId,
    /// The number of stored entries.
    pub(super) count: u64,
    /// No entry is older.
    pub(super) oldest_at: TimestampMs,
}

/// The knowledge that one turn leaves to the next.
#[derive(Default)]
pub(crate) struct Trimmer {
    /// The extent of each log. `None` means that it must be read again, for example because a trim's outcome is
    /// unknown.
    pub(super) extents: BTreeMap<Partition, Option<Extent>>,
    /// The epoch of the system partition in which this node last trimmed the logs of all nodes.
    pub(super) sweeps_in: Option<u64>,
    /// The consecutive turns that found too few entries before their cutoff. Each one doubles the next estimate.
    pub(super) misses: u32,
    /// The corrupt logs, each with the start of its unreadable page and the monotonic time of the next try.
    pub(super) damaged: BTreeMap<Partition, (Option<EventId>, Duration)>,
}

impl Trimmer {
    /// Passes on the result of reading a log from `after`. If the read met a corrupt entry, this returns `None`
    /// instead, and marks the log as damaged, so that it is not read again for [`DAMAGE_PAUSE`].
    pub(super) fn unless_corrupt<T>(
        &mut self,
        partition: Partition,
        after: Option<EventId>,
        now: Duration,
        read: EngineResult<T>,
    ) -> EngineResult<Option<T>> {
        match read {
            Err(error) if error.code() == "corruption" => {
                if self.damaged.insert(partition, (after, now + DAMAGE_PAUSE)).is_none() {
                    tracing::warn!(
                        %partition,
                        %error,
                        "cannot trim an event log that has a corrupt entry; the log keeps growing. Run `leasehold \
                         doctor --deep`"
                    );
                }
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}
