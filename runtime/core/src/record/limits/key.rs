//! Gives each key of a quota policy a quota of its own, under a derived id.
//!
//! ```text
//! 6 bytes of SHA-1(policy) │ 8 bytes of SHA-1(policy, key) │ 2 bytes that give it the policy's CRC
//! ```
//!
//! The keys of a policy are thus adjacent, and lie in its partition. Slots, waiters and alarms know only that id.
//! A key's record holds a copy of the policy's definition, which each change of the record renews.

use super::closure::StopOrder;
use super::quota::{AUDIT_MS, Quota, QuotaTerms};
use crate::error::EngineError;
use crate::ids::QuotaPolicyId;
use crate::record::{Execution, Extension, Extras, RecordKey, RecordKind, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use sha1::{Digest, Sha1};
use std::sync::Arc;

/// The longest time for which a key with waiters goes without reading its policy.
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
        let (policy, mut bytes) = (self.policy_id.as_uuid(), [0; 16]);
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

    /// Returns its lowest id, under which the policy's pooled slots lie.
    pub fn uuid(self) -> uuid::Uuid {
        uuid::Uuid::from_bytes(std::array::from_fn(|at| self.0.get(at).copied().unwrap_or(0)))
    }

    /// Returns true for the id of a key of the policy.
    pub fn contains(self, id: QuotaPolicyId) -> bool {
        id.as_uuid().as_bytes().starts_with(&self.0)
    }

    /// Returns the name after which the records of these keys begin.
    pub fn start(self, kind: RecordKind) -> RecordKey {
        kind.key(&[&self.0])
    }
}

/// The key of an execution, with the id of its quota.
#[derive(Encode, Decode)]
struct Keyed(QuotaPolicyId, Arc<str>);

impl Extension for Keyed {
    const TAG: u16 = Tag::Keyed as u16;
}

/// The terms in which a key departs from its policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct OwnTerms {
    /// The length of the window.
    pub window_seconds: Option<u64>,
    /// The most admissions within the window, or 0.
    pub rate: Option<u64>,
    /// The most slots, or 0.
    pub cap: Option<u64>,
}

impl Extension for OwnTerms {
    const TAG: u16 = Tag::OwnTerms as u16;
}

/// The time up to which a key stays for executions that a stop or a total has refused.
///
/// A waiter names only the id. Without the record it would find no policy, wake at once and be refused again.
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

    /// Returns the id of its key's quota. An unreadable key has none here; its admission fails in [`Self::quota_key`].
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

    /// Returns true if it names its key, which then has no pooled slots. A record that a late waiter made does not.
    #[doc(hidden)]
    pub fn is_of_key(&self) -> bool {
        self.extensions.contains::<QuotaKey>()
    }

    /// Returns the name behind all keys of its policy, if it is the quota of a key.
    pub fn beyond_keys(&self) -> Option<RecordKey> {
        let id = self.id.as_uuid();
        self.is_of_key().then(|| RecordKind::Quota.key(&[&id.as_bytes()[..6], &[u8::MAX; 10]]))
    }

    /// Returns the terms that its key has for itself.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn own_terms(&self) -> Result<OwnTerms, EngineError> {
        Ok(self.extensions.get()?.unwrap_or_default())
    }

    /// Returns true if its key has terms for itself.
    pub fn has_own_terms(&self) -> bool {
        self.extensions.contains::<OwnTerms>()
    }

    /// Makes the quota of a key obey its policy. Its own terms and its window end with the policy's definition.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn follow(&mut self, policy: &Self) -> Result<(), EngineError> {
        if std::mem::replace(&mut self.head.created_at, policy.head.created_at) != policy.head.created_at {
            self.window.clear();
            self.extensions.remove::<OwnTerms>();
        }
        let (own, shared) = (self.own_terms()?, policy.terms);
        self.terms = QuotaTerms {
            window_seconds: own.window_seconds.unwrap_or(shared.window_seconds),
            rate: own.rate.unwrap_or(shared.rate),
            cap: own.cap.unwrap_or(shared.cap),
            jitter_ms: shared.jitter_ms,
        };
        self.extensions.keep(policy.is_stopped().then_some(&StopOrder))
    }

    /// Keeps a key until the executions that a stop or a total refuses now are its waiters.
    pub(crate) fn await_waiters(&mut self, now: TimestampMs) -> Result<(), EngineError> {
        self.extensions.set(&Awaiting(now.plus(AUDIT_MS)))
    }

    /// Brings the alarm of a key forward to its next review or its removal. Returns false if the key is idle.
    pub(crate) fn schedule_key(&mut self, now: TimestampMs) -> Result<bool, EngineError> {
        if self.total_part()?.place.is_some() {
            // It reads its policy at its turn.
            return Ok(true);
        }
        let counted = self.window.iter().rfind(|(_, count)| *count > 0).map(|(at, _)| at.plus(self.window_ms()));
        let woken = self.called_until.filter(|_| self.expected(now) > 0);
        let may_refuse = self.is_stopped() || self.is_under_total();
        let refused = self.extensions.get::<Awaiting>()?.map(|awaiting| awaiting.0).filter(|_| may_refuse);
        let idle_at = counted.max(woken).max(refused).filter(|at| *at > now);
        let is_held = self.active > 0 || self.has_own_terms();
        let due_at = if self.head.waiting > 0 { Some(now.plus(REVIEW_MS)) } else { idle_at.filter(|_| !is_held) };
        self.head.due_at = self.head.due_at.into_iter().chain(due_at).min();
        Ok(is_held || due_at.is_some())
    }
}
