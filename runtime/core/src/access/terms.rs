//! Defines and validates `KeyTerms`, the settings of an API key that can change after its creation.
//!
//! Only a key that is confined to one namespace can have shared lanes, limits, and ceilings on the priority and the
//! retention time that it may give its executions.

use super::key::{can_confine, refuse};
use super::{ApiKey, CreateApiKey, KEY_LISTS_MAX, lane_owner};
use crate::error::EngineError;
use crate::ids::{BudgetId, LaneId, Namespace, QuotaPolicyId};
use crate::record::{Extension, PRIORITY_MAX, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The highest values that a namespace-scoped API key may give its executions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Ceilings {
    /// The highest priority.
    pub priority: Option<i32>,
    /// The longest `retention_ms`.
    pub retention_ms: Option<u64>,
}

/// The settings of an API key that are stored in its `Extensions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyTerms {
    /// True if it stands for one person.
    pub is_personal: bool,
    /// The groups of that person.
    pub groups: Vec<String>,
    /// Its ceilings.
    pub ceilings: Ceilings,
}

impl Extension for KeyTerms {
    const TAG: u16 = Tag::KeyTerms as u16;
}

/// A setting that `update_api_key` can remove. To clear a list, pass an empty list instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KeyTerm {
    /// The quota policy.
    QuotaPolicyId,
    /// The highest priority.
    MaxPriority,
    /// The longest retention.
    MaxRetentionMs,
}

/// Arguments of `update_api_key`. An absent field stays. Refused with `invalid_input`, also for an unknown key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UpdateApiKey {
    /// The name or the id of the key.
    pub key: String,
    /// Replaces its shared lanes.
    pub lanes: Option<Vec<LaneId>>,
    /// Replaces its budgets.
    pub budget_ids: Option<Vec<BudgetId>>,
    /// Replaces its quota policy.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// Replaces the highest priority of its work.
    pub max_priority: Option<i32>,
    /// Replaces the longest `retention_ms` of its work.
    pub max_retention_ms: Option<u64>,
    /// True if the API key belongs to one person. False also removes its groups.
    pub personal: Option<bool>,
    /// Replaces the groups of that person.
    pub groups: Option<Vec<String>>,
    /// A new lifetime, counted from now. If the API key has already expired, rotate it instead.
    pub expires_in_ms: Option<u64>,
    /// The terms to remove, before the other fields apply.
    #[serde(default)]
    pub unset: Vec<KeyTerm>,
}

impl UpdateApiKey {
    /// Returns the arguments that change nothing.
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into(), ..Self::default() }
    }

    /// Applies the update to a key. It merges the old and the new settings into the arguments of a create, so that they
    /// pass the same validation as those of a new key.
    pub(crate) fn apply(self, key: &mut ApiKey, now: TimestampMs) -> Result<(), EngineError> {
        if self.expires_in_ms.is_some() && key.has_expired(now) {
            return refuse(
                "expires_in_ms: the API key has expired and cannot be extended; rotate it and set a new expiry",
            );
        }
        key.expires_at = ApiKey::expiry(self.expires_in_ms, now)?.or(key.expires_at);

        let old = key.terms()?;
        let stays = |term| !self.unset.contains(&term);
        let personal = self.personal.unwrap_or(old.is_personal);
        let all = CreateApiKey {
            namespace: key.namespace.clone(),
            lanes: self.lanes.unwrap_or_else(|| key.lanes.clone()),
            budget_ids: self.budget_ids.unwrap_or_else(|| key.budget_ids.clone()),
            quota_policy_id: self.quota_policy_id.or(key.quota_policy_id.filter(|_| stays(KeyTerm::QuotaPolicyId))),
            max_priority: self.max_priority.or(old.ceilings.priority.filter(|_| stays(KeyTerm::MaxPriority))),
            max_retention_ms: self
                .max_retention_ms
                .or(old.ceilings.retention_ms.filter(|_| stays(KeyTerm::MaxRetentionMs))),
            personal,
            groups: self.groups.or(personal.then_some(old.groups)).unwrap_or_default(),
            ..CreateApiKey::default()
        };
        all.give_terms(key)
    }
}

impl ApiKey {
    /// Returns the settings that are stored in the key's extensions. Fails with `corruption` if they cannot be decoded.
    pub fn terms(&self) -> Result<KeyTerms, EngineError> {
        Ok(self.extensions.get()?.unwrap_or_default())
    }
}

fn sorted<T: Ord>(mut list: Vec<T>) -> Vec<T> {
    list.sort();
    list.dedup();
    list
}

impl CreateApiKey {
    /// Validates the settings that can change later, and writes them into the key.
    pub(super) fn give_terms(self, key: &mut ApiKey) -> Result<(), EngineError> {
        self.check_confinement()?;
        if self.groups.len() > KEY_LISTS_MAX || (!self.personal && !self.groups.is_empty()) {
            return refuse(format!(
                "groups: only a personal API key can have groups, and it can have at most {KEY_LISTS_MAX}"
            ));
        }
        self.groups.iter().try_for_each(|group| crate::text::name("groups", group))?;

        let ceilings = Ceilings { priority: self.max_priority, retention_ms: self.max_retention_ms };
        let terms = KeyTerms { is_personal: self.personal, groups: sorted(self.groups), ceilings };
        key.lanes = sorted(self.lanes);
        key.budget_ids = sorted(self.budget_ids);
        key.quota_policy_id = self.quota_policy_id;
        key.extensions.keep((terms != KeyTerms::default()).then_some(&terms))
    }

    /// Rejects lanes, limits and ceilings on a key without a namespace, and private lanes of other namespaces.
    #[doc(hidden)]
    pub fn check_confinement(&self) -> Result<(), EngineError> {
        for (field, count) in [
            ("lanes", self.lanes.len()),
            ("budget_ids", self.budget_ids.len()),
            ("quota_policy_id", self.quota_policy_id.iter().len()),
            ("max_priority", self.max_priority.iter().len()),
            ("max_retention_ms", self.max_retention_ms.iter().len()),
        ] {
            if count > KEY_LISTS_MAX {
                return refuse(format!("{field}: got {count} entries, but the limit is {KEY_LISTS_MAX}"));
            }
            if count > 0 && self.namespace.is_none() {
                return refuse(format!(
                    "{field}: this option only applies to a namespace-scoped API key; \
                     set a namespace, or leave the option out"
                ));
            }
        }

        if self.max_priority.is_some_and(|most| !(0..=PRIORITY_MAX).contains(&most)) {
            return refuse(format!("max_priority: must be from 0 to {PRIORITY_MAX}"));
        }

        let Some(namespace) = self.namespace.as_ref().map(Namespace::as_str) else { return Ok(()) };
        if !can_confine(namespace) {
            return refuse("namespace: an API key's namespace must have 1 to 32 characters from a-z, 0-9, _ and -");
        }
        match self.lanes.iter().find_map(|lane| Some((lane, lane_owner(lane).filter(|owner| *owner != namespace)?))) {
            Some((lane, owner)) => {
                refuse(format!("lanes: {lane} is private to the namespace {owner}; list only shared lanes"))
            }
            None => Ok(()),
        }
    }
}
