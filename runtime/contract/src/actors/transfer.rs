//! The types of `export_actors` and `import_actors`, which copy the stored states of actors out of and into a store.
//!
//! An actor's address is its namespace, name and key. A state's *schema* is the version number of its layout.

use crate::{EngineError, JsonText, MailboxAddress, MailboxPolicy};
use leasehold_core::ids::Namespace;
use leasehold_core::mailbox::STATE_BYTES_MAX;
use leasehold_core::search::Filter;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most states of one import.
pub const IMPORT_ITEMS_MAX: usize = 5000;

/// The bytes of states after which a page of an export ends. An import takes a page of this size.
pub const TRANSFER_BYTES: usize = 4 << 20;

/// A state with its address and its schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ExportedActor {
    /// The namespace. If it is absent, an import uses the API key's namespace, or else `default`.
    pub namespace: Option<Namespace>,
    /// The name of the actor.
    pub name: String,
    /// The key.
    pub key: String,
    /// The number of the state's layout, from 1.
    pub schema: u32,
    /// The state, a JSON object.
    #[schema(value_type = Value)]
    pub state: JsonText,
    /// True if the state belongs to a live actor, whose namespace is `default`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
}

impl ExportedActor {
    /// Returns a state without a namespace.
    pub fn new(name: impl Into<String>, key: impl Into<String>, schema: u32, state: JsonText) -> Self {
        Self { namespace: None, name: name.into(), key: key.into(), schema, state, is_live: false }
    }

    /// Returns its address, or a sentence about the field that keeps it from being stored.
    pub fn checked(&self) -> Result<MailboxAddress, String> {
        let state = self.state.bytes();
        if state.first() != Some(&b'{') {
            return Err("state: expected a JSON object".to_owned());
        }
        if state.len() > STATE_BYTES_MAX {
            return Err(format!("state: {} bytes exceed the limit of {STATE_BYTES_MAX} bytes", state.len()));
        }
        if self.schema == 0 {
            return Err("schema: expected a version number of 1 or higher".to_owned());
        }
        let namespace = self.namespace.clone().unwrap_or_else(|| Namespace::new("default"));
        if self.is_live && namespace.as_str() != "default" {
            return Err(format!("namespace: the state of a live actor belongs in `default`, but found {namespace}"));
        }
        let checked = Filter { namespace: Some(namespace.clone()), ..Filter::default() }.check();
        let address = checked.and_then(|()| MailboxPolicy::actor(&self.name, &self.key).address(&namespace));
        address.map_err(|error| match error {
            EngineError::Validation { detail, .. } => detail,
            other => other.to_string(),
        })
    }
}

/// Arguments of `export_actors`. Refused with `invalid_input` for a malformed cursor.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ExportActors {
    /// Exports only this namespace.
    pub namespace: Option<Namespace>,
    /// Exports only this name.
    pub name: Option<String>,
    /// Exports only the keys that begin with this text.
    pub prefix: Option<String>,
    /// True to leave out the names that have states of live actors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub durable_only: bool,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
}

/// A page of actor states, with counts of the mailbox contents that are not exported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorExport {
    /// The states.
    pub items: Vec<ExportedActor>,
    /// The number of reminders, which are not exported.
    pub reminders: u64,
    /// The number of unfinished messages, which are not exported.
    pub messages: u64,
    /// The number of paused mailboxes. Pauses are not exported.
    pub pauses: u64,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
}

/// Arguments of `import_actors`. Refused whole with `invalid_input` for a malformed item, or for too many.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ImportActors {
    /// At most 5,000 states. Those of one address apply in their order.
    pub items: Vec<ExportedActor>,
    /// True to replace a stored state that differs.
    #[serde(default)]
    pub overwrite: bool,
    /// True to change nothing, and to report what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// Outcome of `import_actors`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorsImported {
    /// The actors that had no state.
    pub created: u64,
    /// The states that differed, and were replaced.
    pub replaced: u64,
    /// The actors that already had this state and this schema.
    pub unchanged: u64,
    /// The items that were not stored, in order.
    pub refused: Vec<RefusedImport>,
}

/// An item of an import that was not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RefusedImport {
    /// Its place among the items, from 0.
    pub index: u32,
    /// True if the actor has another state, which `overwrite` would replace.
    pub differs: bool,
    /// The cause, for people.
    pub reason: String,
}

impl RefusedImport {
    /// Returns the refusal of an item.
    pub const fn new(index: u32, differs: bool, reason: String) -> Self {
        Self { index, differs, reason }
    }
}
