//! Defines the options that say what a submit does if its idempotency key already belongs to an execution, the
//! *holder*.
//!
//! By default the submit is a duplicate, and changes nothing. The options can make it replace the holder or update the
//! holder's payload instead, and can keep the key taken for longer. This file parses and validates them. The rules are
//! in `command/create/duplicates.rs`.

use crate::error::EngineError;
use crate::policy::Members;
use crate::record::{Extension, IdempotencyKey, Tag};
use crate::time::TimestampMs;
use serde::Deserialize;
use sha1::{Digest, Sha1};
use uuid::Uuid;

/// Marks an execution that was created with `keep_key`. Its idempotency key stays taken until retention deletes it.
#[derive(bincode::Encode, bincode::Decode)]
pub(crate) struct KeepsKey;

impl Extension for KeepsKey {
    const TAG: u16 = Tag::KeepsKey as u16;
}

/// The digest of a `submit_token`, which tells a retry of a submit from a new submit with the same key.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(from = "String")]
pub(super) struct Token([u8; 20]);

impl From<String> for Token {
    fn from(text: String) -> Self {
        Self(Sha1::digest(text).into())
    }
}

/// The values of the option `on_duplicate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Mode {
    /// The holder stays as it is, and the submit is reported as its duplicate. This is the default.
    Keep,
    /// The holder is cancelled unless it has finished, and a new execution takes over the key.
    Replace,
    /// A holder that has not started gets the new payload and start time, or is replaced if other options differ. So a
    /// burst of submits runs once. If the holder has started, it continues, and a new execution takes over the key.
    Debounce,
}

/// The fields of a policy's JSON that say how a create treats its idempotency key and that key's holder.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Duplicates {
    /// The effect on the holder. `None` means `Mode::Keep`.
    pub(super) on_duplicate: Option<Mode>,
    /// The longest time after a burst's first submit to which debounces may postpone the start. `None` means no limit.
    pub(super) debounce_max_ms: Option<u64>,
    /// True if the execution that a debounce creates must wait until a holder that has started is settled.
    pub(super) debounce_waits: Option<bool>,
    /// True if the key stays taken for as long as the execution is stored, and not only for `dedup_window_ms`.
    pub(super) keep_key: Option<bool>,
    /// Identifies one submit across its retries. Without it, a retry under `replace` or `debounce` would look like a
    /// new submit, and would cancel or postpone the execution that its first try created.
    pub(super) submit_token: Option<Token>,
}

impl Duplicates {
    /// Parses these options from the JSON of a policy, and ignores all others.
    ///
    /// # Errors
    ///
    /// `invalid_policy_json`.
    pub fn from_policy(json: &[u8]) -> Result<Self, EngineError> {
        Self::from_members(&Members::of(json))
    }

    /// Parses these options from a policy that is already split into its top-level fields.
    pub(crate) fn from_members(members: &Members<'_>) -> Result<Self, EngineError> {
        Ok(Self {
            on_duplicate: members.get("on_duplicate")?,
            debounce_max_ms: members.get("debounce_max_ms")?,
            debounce_waits: members.get("debounce_waits")?,
            keep_key: members.get("keep_key")?,
            submit_token: members.get("submit_token")?,
        })
    }

    /// Returns true under `replace` and `debounce`.
    pub const fn changes_holder(self) -> bool {
        matches!(self.on_duplicate, Some(Mode::Replace | Mode::Debounce))
    }

    /// Returns true if the submit has a `submit_token`. A retry of it is then recognised even under `replace` and
    /// `debounce`, where the idempotency key alone does not prevent a second effect.
    pub const fn has_token(self) -> bool {
        self.submit_token.is_some()
    }

    /// Returns true if the new execution waits for a holder that still runs.
    pub(crate) fn waits(self) -> bool {
        self.debounce_waits == Some(true)
    }

    pub(crate) fn keeps_key(self) -> bool {
        self.keep_key == Some(true)
    }

    pub(crate) fn debounces(self) -> bool {
        self.on_duplicate == Some(Mode::Debounce)
    }

    /// Returns the key under which the submit token is stored, or `None` without a token.
    ///
    /// The token is stored as a second idempotency key, derived from the token and the caller's `key`, so that it needs
    /// no kind of record of its own. A retry finds that record even after another submit has taken over the caller's
    /// key.
    pub(crate) fn token_key(self, key: IdempotencyKey) -> Option<IdempotencyKey> {
        let digest = Sha1::new().chain_update(self.submit_token?.0).chain_update(&*key.key).finalize();
        let name = format!("submit_token:{}", Uuid::from_bytes(std::array::from_fn(|at| digest[at])));
        Some(IdempotencyKey { key: name.into(), ..key })
    }

    /// Rejects options that would have no effect. `stores_key` is true if the create has an idempotency key and a
    /// deduplication window above 0.
    pub(crate) fn check(self, stores_key: bool) -> Result<(), EngineError> {
        let detail = if self.changes_holder() && !stores_key {
            "policy.on_duplicate: `replace` and `debounce` need an idempotency_key, and a dedup_window_ms above 0"
        } else if self.debounce_max_ms.is_some() && !self.debounces() {
            "policy.debounce_max_ms: this option needs on_duplicate `debounce`; set that, or leave the option out"
        } else if self.waits() && !self.debounces() {
            "policy.debounce_waits: this option needs on_duplicate `debounce`; set that, or leave the option out"
        } else if (self.has_token() || self.keeps_key()) && !stores_key {
            "policy: `keep_key` and `submit_token` need an idempotency_key, and a dedup_window_ms above 0"
        } else {
            return Ok(());
        };
        Err(EngineError::invalid_input(detail))
    }

    /// Returns the latest time to which a debounce may delay an execution.
    pub(crate) fn latest(self, first_submit: TimestampMs) -> TimestampMs {
        self.debounce_max_ms.map_or(TimestampMs(i64::MAX), |ms| first_submit.plus(ms))
    }
}
