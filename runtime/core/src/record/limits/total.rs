//! Defines the *total* of a quota policy: a concurrency and a rate limit across all its keys, such as customers, each
//! of which also has its own limits. See `docs/design/limits.md#a-total-across-keys`.
//!
//! ```text
//! execution ── Waiter ──▶ quota of its key ── WaitingKey ──▶ total
//! ```
//!
//! An execution that cannot start always waits at its key. A key that has waiters and capacity for them waits in the
//! queue of the total. The executions without a key count as one key, whose record is the policy.

use super::closure::StopOrder;
use super::contenders::Contenders;
use super::quota::{Quota, QuotaTerms};
use crate::error::EngineError;
use crate::ids::QuotaPolicyId;
use crate::record::{AT_ONCE, Extension, Named, RecordKey, RecordKind, Tag, ordered};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The place of a key in the queue of a total.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WaitingKey {
    /// The quota policy.
    pub policy_id: QuotaPolicyId,
    /// The priority of the key's first waiter and the time at which the key queued, as in the rank of an execution.
    pub rank: i64,
    /// Orders the places of one rank.
    pub number: u64,
    /// The id of the key's quota.
    pub quota_id: QuotaPolicyId,
}

impl Named for WaitingKey {
    fn key(&self) -> RecordKey {
        let policy = self.policy_id.as_uuid();
        RecordKind::WaitingKey.key(&[policy.as_bytes(), &ordered(self.rank), &self.number.to_be_bytes()])
    }
}

/// The part of one key in a total. The counters of the total are the sums of these parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TotalPart {
    /// The key's slots. Those of the policy include the pooled ones.
    pub active: u64,
    /// The key's place in the queue.
    pub place: Option<WaitingKey>,
}

impl Extension for TotalPart {
    const TAG: u16 = Tag::TotalPart as u16;
}

/// The stored form of a [`Total`], as an extension of its policy. It keeps only the needed fields of `Total::load`.
#[derive(Default, Encode, Decode)]
struct Stored {
    terms: QuotaTerms,
    window: Vec<(TimestampMs, u64)>,
    active: u64,
    waiting: u64,
    called: i64,
    called_until: Option<TimestampMs>,
    contenders: Contenders,
    counting: Option<u64>,
    places: u64,
    rate_since: Option<TimestampMs>,
}

impl Extension for Stored {
    const TAG: u16 = Tag::Total as u16;
}

/// The limits of a quota policy across all its keys. A removed total stays, without limits, until no key refers to it.
#[derive(Clone, Debug)]
pub struct Total {
    /// The limits as they were given. A window of 0 is that of the policy.
    pub terms: QuotaTerms,
    /// The limits in force and the current usage. It is a `Quota`, so that a quota's arithmetic applies, but its
    /// waiters are keys instead of executions.
    pub load: Quota,
    /// Set while a scan counts the slots that were taken before this total existed. The total admits nothing meanwhile.
    /// The number identifies the scan.
    pub counting: Option<u64>,
    /// The numbers of waiting and woken entries, by priority.
    pub(crate) contenders: Contenders,
    /// The `number` of the last [`WaitingKey`] that was queued.
    pub(crate) places: u64,
    /// The time from which the window has counted admissions.
    pub(crate) rate_since: Option<TimestampMs>,
}

impl Total {
    /// Reads the total of a policy. It has no limits if the policy has none.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn of(policy: &Quota) -> Result<Self, EngineError> {
        let Stored { terms, window, active, waiting, called, called_until, contenders, counting, places, rate_since } =
            policy.extensions.get()?.unwrap_or_default();
        let mut load = Quota { terms, window, active, called, called_until, ..Quota::unused(policy.id) };
        load.head.waiting = waiting;
        if terms.window_seconds == 0 {
            load.terms.window_seconds = policy.terms.window_seconds;
        }
        // While the total is being counted, it acts like a stopped quota.
        load.extensions.keep(counting.map(|_| &StopOrder))?;
        let mut total = Self { terms, load, counting, contenders, places, rate_since };
        total.load.head.created_at = policy.head.created_at.filter(|_| total.has_limits());
        Ok(total)
    }

    /// Returns true unless it was removed, or never set.
    pub const fn has_limits(&self) -> bool {
        self.terms.cap > 0 || self.terms.rate > 0
    }

    /// Writes it into its policy, or removes it from there.
    pub(crate) fn store(mut self, policy: &mut Quota) -> Result<(), EngineError> {
        let waiting = self.load.head.waiting;
        let stays = self.has_limits() || self.load.active > 0 || waiting > 0;
        self.contenders.trim(&self.load);
        let Self { terms, load, counting, contenders, places, rate_since } = self;
        let Quota { window, active, called, called_until, .. } = load;
        let stored =
            Stored { terms, window, active, waiting, called, called_until, contenders, counting, places, rate_since };
        policy.extensions.keep(stays.then_some(&stored))
    }
}

impl Quota {
    /// Returns true if this policy stores a total, which may have been removed.
    pub fn stores_total(&self) -> bool {
        self.extensions.contains::<Stored>()
    }

    /// Returns the total of this policy, if it has limits.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn total(&self) -> Result<Option<Total>, EngineError> {
        Ok(Some(Total::of(self)?).filter(Total::has_limits))
    }

    /// Returns the time at which this policy's total must next run its scan, or wake waiting keys.
    pub(super) fn total_due(&self, now: TimestampMs) -> Result<Option<TimestampMs>, EngineError> {
        let total = Total::of(self)?;
        Ok(if total.counting.is_some() { Some(AT_ONCE) } else { total.load.next_call(now) })
    }

    /// Returns true if a total decides when its waiters wake.
    pub fn is_under_total(&self) -> bool {
        self.extensions.contains::<TotalPart>()
    }

    /// Returns its part in the total of its policy.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn total_part(&self) -> Result<TotalPart, EngineError> {
        Ok(self.extensions.get()?.unwrap_or_default())
    }
}
