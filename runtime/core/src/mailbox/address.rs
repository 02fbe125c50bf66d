//! Defines the address of a mailbox, and the policy option `mailbox` that puts an execution into one.
//!
//! An address is a namespace, a name and a key. It determines the partition, so all messages of a mailbox are decided
//! in one place and can be kept in order.

use super::ORDERED;
use crate::error::EngineError;
use crate::ids::{ExecutionId, FlowId, LaneId, Namespace};
use crate::partition::PartitionConfig;
use crate::policy::Members;
use crate::record::{RecordKey, RecordKind};
use crate::subject::Subject;
use crate::text;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use std::fmt;
use uuid::Uuid;

const NAME_BYTES_MAX: usize = 128;

/// The default lane of actors.
const LANE: &str = "leasehold.actors";

/// Hashes the parts into a uuid. Stored keys depend on the result, so it must never change.
pub(crate) fn digest(parts: &[&[u8]]) -> Uuid {
    let hash = parts.iter().fold(Sha1::new(), |hash, part| hash.chain_update(part).chain_update([0])).finalize();
    uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| hash[at])).into_uuid()
}

/// Names a mailbox, and chooses its partition. It is shown as `NAME/KEY`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[non_exhaustive]
pub struct MailboxAddress {
    /// The namespace of its messages.
    pub namespace: Namespace,
    /// The name of the actor, or of a group of ordered tasks.
    pub name: String,
    /// The key.
    pub key: String,
}

impl MailboxAddress {
    /// Returns an address, or `invalid_input`.
    pub fn new(namespace: Namespace, name: impl Into<String>, key: impl Into<String>) -> Result<Self, EngineError> {
        let address = Self { namespace, name: name.into(), key: key.into() };
        Self::check_name(&address.name)?;
        text::name("mailbox.key", &address.key)?;
        Ok(address)
    }

    /// Returns the address of a live actor's stored state, which also chooses the actor's partition. It is not
    /// validated, because an actor that stores nothing may have any name.
    pub fn of_live(kind: &str, key: &str) -> Self {
        Self { namespace: Namespace::new("default"), name: kind.to_owned(), key: key.to_owned() }
    }

    /// Refuses a name that could not be part of a route or of a capability.
    pub fn check_name(name: &str) -> Result<(), EngineError> {
        let is_odd = |letter: char| "/,".contains(letter) || letter.is_whitespace() || letter.is_control();
        if name.len() > NAME_BYTES_MAX || name.contains(is_odd) || matches!(name, "" | "." | "..") {
            return Err(EngineError::invalid_input(format!(
                "mailbox.name: found {:?}; give 1 to {NAME_BYTES_MAX} bytes without a slash, comma or space",
                text::fitted(name, NAME_BYTES_MAX)
            )));
        }
        Ok(())
    }

    /// Returns the default lane of the actors with this name. If the name begins with `NAMESPACE:`, so does the lane,
    /// which makes it private to that namespace.
    pub fn lane_of(name: &str) -> Result<LaneId, EngineError> {
        let lane = format!("{}{LANE}", name.find(':').map_or("", |at| &name[..=at]));
        lane.parse().map_err(|error| EngineError::invalid_input(format!("the lane of the actor {name}: {error}")))
    }

    /// Returns the capability that the messages of an actor require.
    pub fn capability_of(name: &str) -> String {
        format!("leasehold.actor.{name}")
    }

    /// Returns the hash with which the record keys of all mailboxes with this name begin, so that they can be listed
    /// together. The mailbox's own key follows it.
    pub fn group_of(namespace: &Namespace, name: &str) -> Uuid {
        digest(&[namespace.as_str().as_bytes(), name.as_bytes()])
    }

    /// Returns the key of its `Mailbox`, `StuckMailbox` or `ActorState`.
    pub fn record_key(&self, kind: RecordKind) -> RecordKey {
        kind.key(&[Self::group_of(&self.namespace, &self.name).as_bytes(), self.key.as_bytes()])
    }

    /// Returns the hash of the whole address, which determines the mailbox's partition.
    pub(crate) fn uuid(&self) -> Uuid {
        digest(&[self.namespace.as_str().as_bytes(), self.name.as_bytes(), self.key.as_bytes()])
    }

    /// Returns the value by which commands for this mailbox are routed. A mailbox is not a flow, but is assigned to a
    /// partition in the same way, by the hash of a uuid.
    pub fn subject(&self) -> Subject {
        Subject::Flow(FlowId::from_uuid(self.uuid()))
    }

    /// Returns an execution id with this uuid in the mailbox's partition.
    pub fn place(&self, uuid: Uuid, config: &PartitionConfig) -> ExecutionId {
        ExecutionId::from_parts(self.subject().partition(config).index, uuid)
    }
}

impl fmt::Display for MailboxAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.key)
    }
}

/// The action to take when a mailbox's first message permanently fails or expires. It does not apply to a rejection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnFailure {
    /// The mailbox pauses until an operator retries or skips the message.
    #[default]
    Pause,
    /// The next message runs.
    Skip,
}

/// The `mailbox` option of a policy. Executions with the same mailbox run one at a time in order of creation, even if
/// one bulk request creates them.
///
/// The mailbox determines the partition, so do not set `execution_id`. An execution that you submit in your own
/// transaction joins the mailbox only when a node picks it up, so one created later over HTTP can run first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MailboxPolicy {
    /// The name; `ordered` by default.
    #[serde(default = "ordered")]
    pub name: String,
    /// The key.
    pub key: String,
    /// True for a message to an actor. Its kind is `NAME.METHOD`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub actor: bool,
    /// The effect of its failure. By default an ask is skipped, and any other message pauses the mailbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<OnFailure>,
    /// The idempotency key of a message that a step or a method sends to an actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

/// Returns the default of `MailboxPolicy::name`.
fn ordered() -> String {
    ORDERED.to_owned()
}

impl MailboxPolicy {
    /// Returns the option for a task that is ordered by a key.
    pub fn ordered_by(key: impl Into<String>) -> Self {
        Self { name: ordered(), key: key.into(), actor: false, on_failure: None, idempotency_key: None }
    }

    /// Returns the option for a message to an actor.
    pub fn actor(name: impl Into<String>, key: impl Into<String>) -> Self {
        Self { name: name.into(), key: key.into(), actor: true, on_failure: None, idempotency_key: None }
    }

    /// Reads it from a policy's JSON, or returns `invalid_policy_json`.
    pub fn from_policy(json: &[u8]) -> Result<Option<Self>, EngineError> {
        Self::from_members(&Members::of(json))
    }

    pub(crate) fn from_members(members: &Members<'_>) -> Result<Option<Self>, EngineError> {
        members.get("mailbox")
    }

    /// Returns the address that it names, or `invalid_input`.
    pub fn address(&self, namespace: &Namespace) -> Result<MailboxAddress, EngineError> {
        if self.actor && self.name == ORDERED {
            return Err(EngineError::invalid_input("mailbox.name: `ordered` is reserved; give the actor another name"));
        }
        MailboxAddress::new(namespace.clone(), &self.name, &self.key)
    }
}
