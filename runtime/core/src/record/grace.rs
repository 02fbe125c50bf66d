//! Stores the grace period that an overdue lease gets after an outage of the engine, because its worker could not
//! report meanwhile. See `docs/design/workers.md#grace-after-an-outage`.

use super::{Execution, Extension, Lease, Tag};
use crate::ids::LeaseEpoch;
use crate::state::OwnershipState;
use crate::time::TimestampMs;

/// The latest grace period of a lease.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
pub(crate) struct Grace {
    /// The lease that has the grace period.
    pub lease_epoch: LeaseEpoch,
    /// The end of the grace period.
    pub until: TimestampMs,
    /// The total length of the grace periods that the lease has had in a row.
    pub total_ms: u64,
    /// The end of the outage, if the outage and not the worker caused the lease to run out. Such an expiry is
    /// *excused*: it does not count toward `max_reclaim_count`.
    pub excused_until: Option<TimestampMs>,
}

impl Extension for Grace {
    const TAG: u16 = Tag::Grace as u16;
}

/// The epoch of a lease that expired because of an outage, which does not count as a reclaim. It is kept beyond the
/// next claim, because that claim may be undone.
#[derive(bincode::Encode, bincode::Decode)]
pub(crate) struct ExcusedLapse(pub LeaseEpoch);

impl Extension for ExcusedLapse {
    const TAG: u16 = Tag::ExcusedLapse as u16;
}

impl Execution {
    /// Returns the grace period of the latest lease. An unreadable one counts as none, so that the lease still expires.
    pub(crate) fn grace(&self) -> Option<Grace> {
        self.extension::<Grace>().ok()?.filter(|grace| grace.lease_epoch == self.lease_epoch)
    }

    /// Returns the time before which the live lease does not lapse, and none of the execution's timers fires.
    pub fn grace_until(&self) -> Option<TimestampMs> {
        let is_leased = self.vector().ownership_state() == OwnershipState::Leased;
        is_leased.then(|| self.grace())?.map(|grace| grace.until)
    }

    /// Returns true if its lease ran out during an outage, and has not been renewed since.
    pub(crate) fn is_lost_to_outage(&self, lease: &Lease) -> bool {
        self.grace().and_then(|grace| grace.excused_until) >= Some(lease.expires_at)
    }

    /// Returns the epoch of the last lease whose expiry did not count toward `max_reclaim_count`.
    pub fn last_excused_lapse(&self) -> Option<LeaseEpoch> {
        self.extension().ok()?.map(|ExcusedLapse(epoch)| epoch)
    }

    /// Returns true if the next claim counts against `max_reclaim_count`.
    pub(crate) fn costs_reclaim(&self) -> bool {
        self.lease.as_ref().is_some_and(|lost| Some(lost.lease_epoch) != self.last_excused_lapse())
    }
}
