//! Gives each key of a quota policy, such as a customer, its own `Quota` record under an id derived from the policy and
//! the key. A policy's limits then apply to each key separately.
//!
//! ```text
//! 6 bytes of SHA-1(policy) │ 8 bytes of SHA-1(policy, key) │ 2 bytes that give it the policy's CRC
//! ```
//!
//! The first part makes a policy's keys adjacent in the store. An id's CRC selects its partition, so the last part puts
//! the keys in the policy's partition. [Slots, waiters and alarms](crate::record::limits) know only this id, so they
//! work as for any quota.
//!
//! A policy can also have a [total](super::total).
//!
//! A key's record has a copy of the policy's limits, which `Quota::follow` refreshes on each change. The record is
//! deleted when the key is idle.

use super::closure::StopOrder;
use super::quota::{AUDIT_MS, Quota, QuotaTerms};
use crate::error::EngineError;
use crate::ids::QuotaPolicyId;
use crate::record::{Execution, Extension, Extras, RecordKey, RecordKind, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use sha1::{Digest, Sha1};
use std::sync::Arc;

/// The longest time until a key with waiters notices a change of its policy.
const REVIEW_MS: u64 = 45_000;

/// One key of a quota policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct QuotaKey {
    /// The quota policy.
    pub policy_id: QuotaPolicyId,
    /// The key.
    pub name: Arc<str>,
}

impl Extension for QuotaKey {
    const TAG: u16 = Tag::QuotaKey as u16;
}

impl QuotaKey {
    /// Checks a key.
    ///
    /// # Errors
    ///
    /// `invalid_input`, which names `field`.
    pub fn new(policy_id: QuotaPolicyId, field: &str, name: Arc<str>) -> Result<Self, EngineError> {
        crate::text::name(field, &name).map(|()| Self { policy_id, name })
    }

    /// Returns the id of its quota.
    pub fn id(&self) -> QuotaPolicyId {
        let policy = self.policy_id.as_uuid();
        let mut bytes = [0; 16];
        let digest = Sha1::new().chain_update(policy.as_bytes()).chain_update(self.name.as_bytes()).finalize();
        bytes[..6].copy_from_slice(&KeyRange::of(self.policy_id).0);
        bytes[6..14].copy_from_slice(&digest[..8]);
        crate::partition::beside(bytes, policy).into()
    }
}

impl std::fmt::Display for QuotaKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "key {:?} of quota {}", self.name, self.policy_id)
    }
}

/// The derived ids of all keys of one policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange([u8; 6]);

impl KeyRange {
    /// Returns the range of a policy.
    pub fn of(policy_id: QuotaPolicyId) -> Self {
        let mut prefix = [0; 6];
        prefix.copy_from_slice(&Sha1::digest(policy_id.as_uuid().as_bytes())[..6]);
        Self(prefix)
    }

    /// Returns the range that contains the id of a key.
    pub(crate) fn around(id: QuotaPolicyId) -> Self {
        Self(std::array::from_fn(|at| id.as_uuid().as_bytes()[at]))
    }

    /// Returns the lowest id of the range. The keys of the policy's `PooledSlots` records begin with it.
    pub fn uuid(self) -> uuid::Uuid {
        uuid::Uuid::from_bytes(std::array::from_fn(|at| self.0.get(at).copied().unwrap_or(0)))
    }

    /// Returns true for the id of a key of the policy.
    pub fn contains(self, id: QuotaPolicyId) -> bool {
        id.as_uuid().as_bytes().starts_with(&self.0)
    }

    /// Returns the record key after which a scan finds these quota keys' records of this kind.
    pub fn start(self, kind: RecordKind) -> RecordKey {
        kind.key(&[&self.0])
    }
}

/// An extension of an execution: the id of its quota key's `Quota`, and the key itself.
#[derive(Encode, Decode)]
struct Keyed(QuotaPolicyId, Arc<str>);

impl Extension for Keyed {
    const TAG: u16 = Tag::Keyed as u16;
}

/// The limits that override the policy's for one key. Each is independent of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct OwnTerms {
    /// The length of the rate's sliding window.
    pub window_seconds: Option<u64>,
    /// The most admissions within the window, or 0 for no limit.
    pub rate: Option<u64>,
    /// The most concurrent executions, or 0 for no limit.
    pub cap: Option<u64>,
}

impl Extension for OwnTerms {
    const TAG: u16 = Tag::OwnTerms as u16;
}

/// The time until which a key's record is kept for executions that were just rejected, because an operator has stopped
/// the policy or because its total is reached.
///
/// These executions are registered as waiters a moment later, and a waiter knows only the id of the key's quota.
/// Without the record, it would find no policy, wake at once and be rejected again.
#[derive(Encode, Decode)]
struct Awaiting(TimestampMs);

impl Extension for Awaiting {
    const TAG: u16 = Tag::AwaitingKey as u16;
}

impl Extras {
    /// Gives the execution a key of its quota policy.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a malformed key, or without a policy.
    pub fn set_quota_key(&mut self, name: Arc<str>) -> Result<(), EngineError> {
        let policy_id = self.quota_policy_id.ok_or_else(|| {
            EngineError::invalid_input("quota_key: this option needs a quota policy; set quota_policy_id too")
        })?;
        let key = QuotaKey::new(policy_id, "quota_key", name)?;
        self.extensions.set(&Keyed(key.id(), key.name))
    }
}

impl Execution {
    /// Returns the quota policy that it is attached to.
    pub fn quota_policy_id(&self) -> Option<QuotaPolicyId> {
        self.extras.get()?.quota_policy_id
    }

    /// Returns its key of that policy.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn quota_key(&self) -> Result<Option<QuotaKey>, EngineError> {
        let both = self.quota_policy_id().zip(self.extension::<Keyed>()?);
        Ok(both.map(|(policy_id, Keyed(_, name))| QuotaKey { policy_id, name }))
    }

    /// Returns the id of its key's quota. An unreadable key gives `None` here, and [`Self::quota_key`] reports the
    /// error when the execution asks for admission.
    pub(super) fn key_id(&self) -> Option<QuotaPolicyId> {
        self.extension::<Keyed>().ok().flatten().map(|keyed| keyed.0)
    }
}

impl Quota {
    /// Returns the key whose quota it is.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn quota_key(&self) -> Result<Option<QuotaKey>, EngineError> {
        self.extensions.get()
    }

    /// Returns true if this is the full record of a quota key, which then has no pooled slots. A record that was
    /// created only by a late waiter does not know its key.
    pub fn is_of_key(&self) -> bool {
        self.extensions.contains::<QuotaKey>()
    }

    /// If this is the record of a quota key, returns a record key that sorts after all keys of its policy, so that a
    /// scan can skip them.
    pub fn beyond_keys(&self) -> Option<RecordKey> {
        let id = self.id.as_uuid();
        self.is_of_key().then(|| RecordKind::Quota.key(&[&id.as_bytes()[..6], &[u8::MAX; 10]]))
    }

    /// Returns the limits that override the policy's for this key.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn own_terms(&self) -> Result<OwnTerms, EngineError> {
        Ok(self.extensions.get()?.unwrap_or_default())
    }

    /// Returns true if this key overrides any of the policy's limits.
    pub fn has_own_terms(&self) -> bool {
        self.extensions.contains::<OwnTerms>()
    }

    /// Copies the policy's limits and its stop into the record of a key, apart from those that the key overrides.
    ///
    /// If the policy was deleted or created again, the key loses its overrides and its rate window.
    pub fn follow(&mut self, policy: &Self) -> Result<(), EngineError> {
        if self.head.created_at != policy.head.created_at {
            self.head.created_at = policy.head.created_at;
            self.window.clear();
            self.extensions.remove::<OwnTerms>();
        }
        let own = self.own_terms()?;
        let shared = policy.terms;
        self.terms = QuotaTerms {
            window_seconds: own.window_seconds.unwrap_or(shared.window_seconds),
            rate: own.rate.unwrap_or(shared.rate),
            cap: own.cap.unwrap_or(shared.cap),
            jitter_ms: shared.jitter_ms,
        };
        self.extensions.keep(policy.is_stopped().then_some(&StopOrder))
    }

    /// Keeps the key's record until the executions that are being rejected now have been registered as waiters.
    pub(crate) fn await_waiters(&mut self, now: TimestampMs) -> Result<(), EngineError> {
        self.extensions.set(&Awaiting(now.plus(AUDIT_MS)))
    }

    /// Moves the key's alarm up to when it must reread its policy or can be deleted. Returns false if it can be deleted
    /// now.
    pub(crate) fn schedule_key(&mut self, now: TimestampMs) -> Result<bool, EngineError> {
        if self.total_part()?.place.is_some() {
            // The key is queued at the total, and rereads its policy when its turn comes.
            return Ok(true);
        }

        // The record is needed while its rate window counts a start, and while woken or rejected executions are
        // expected.
        let counted_until = self.window.iter().rfind(|(_, count)| *count > 0).map(|(at, _)| at.plus(self.window_ms()));
        let woken_until = self.called_until.filter(|_| self.expected(now) > 0);
        let may_refuse = self.is_stopped() || self.is_under_total();
        let refused_until = self.extensions.get::<Awaiting>()?.map(|awaiting| awaiting.0).filter(|_| may_refuse);
        let idle_at = counted_until.max(woken_until).max(refused_until).filter(|at| *at > now);

        // A key with slots or overrides is never deleted, so it needs an alarm only if it has waiters.
        let is_held = self.active > 0 || self.has_own_terms();
        let due_at = if self.head.waiting > 0 { Some(now.plus(REVIEW_MS)) } else { idle_at.filter(|_| !is_held) };
        self.head.due_at = self.head.due_at.into_iter().chain(due_at).min();
        Ok(is_held || due_at.is_some())
    }
}
