//! The arguments and outcomes of `delete_actors` and `forget_reminder`, which change many durable actors at once.
//!
//! An actor is addressed by a *name*, such as `cart`, and a *key*, such as a customer's id. Both operations select keys
//! of one name. [`super::views`] describes reminders.

use leasehold_core::ids::Namespace;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `delete_actors`. Refused with `invalid_input` unless it has either `prefix` or `all`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeleteActors {
    /// The name of the actors.
    pub name: String,
    /// The namespace; `default` if absent.
    pub namespace: Option<Namespace>,
    /// Deletes the keys that begin with this text. It must not be empty.
    pub prefix: Option<String>,
    /// True to delete all keys.
    #[serde(default)]
    pub all: bool,
    /// True to change nothing, and to report what would change.
    #[serde(default)]
    pub dry_run: bool,
    /// The `next` of the previous call.
    pub cursor: Option<String>,
}

impl DeleteActors {
    /// Returns arguments that choose no key yet.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }
}

/// Arguments of `forget_reminder`. Refused with `invalid_input` unless it has one of `key`, `prefix` and `all`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ForgetReminder {
    /// The name of the actors.
    pub name: String,
    /// The namespace; `default` if absent.
    pub namespace: Option<Namespace>,
    /// The name of the reminder.
    pub reminder: String,
    /// Removes it from this key.
    pub key: Option<String>,
    /// Removes it from the keys that begin with this text. It must not be empty.
    pub prefix: Option<String>,
    /// True to remove it from all keys.
    #[serde(default)]
    pub all: bool,
    /// True to change nothing, and to report what would change.
    #[serde(default)]
    pub dry_run: bool,
    /// The `next` of the previous call.
    pub cursor: Option<String>,
}

impl ForgetReminder {
    /// Returns arguments that choose no key yet.
    pub fn new(name: impl Into<String>, reminder: impl Into<String>) -> Self {
        Self { name: name.into(), reminder: reminder.into(), ..Self::default() }
    }
}

/// The effect of one call on up to 1,000 keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct KeysChanged {
    /// The keys that it has changed, or that it would change without `dry_run`.
    pub keys: Vec<String>,
    /// The keys that stay as they are.
    pub refused: Vec<RefusedKey>,
    /// The cursor of the next call. A call that has changed nothing may have one too.
    pub next: Option<String>,
}

/// A key that a call has not changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RefusedKey {
    /// The key.
    pub key: String,
    /// The cause, for people.
    pub reason: String,
}

impl RefusedKey {
    /// Returns the refusal of a key.
    pub const fn new(key: String, reason: String) -> Self {
        Self { key, reason }
    }
}
