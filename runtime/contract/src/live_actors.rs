//! The arguments and outcomes of the operations on live actors, which run in the memory of nodes that embed them.

use crate::JsonText;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

const TIMEOUT_MS: u64 = 30_000;
const TIMEOUT_MS_MAX: u64 = 3_600_000;

/// Arguments of `list_live_actors`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListLiveActors {
    /// Lists only this name.
    pub name: Option<String>,
}

/// Outcome of `list_live_actors`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LiveActorPage {
    /// One item for each name and each node that has registered it, sorted by name and node.
    pub items: Vec<LiveActorCount>,
    /// The nodes that did not respond, and whose actors are therefore missing.
    pub missing_nodes: Vec<String>,
}

/// The running instances of one kind of live actors on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LiveActorCount {
    /// The name of the actor.
    pub name: String,
    /// The label of the node. It is null without a cluster.
    pub node: Option<String>,
    /// The number of keys that have an instance.
    pub instances: u64,
}

/// Arguments of `describe_live_actor`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DescribeLiveActor {
    /// The name of the actor.
    pub name: String,
    /// The key.
    pub key: String,
}

impl DescribeLiveActor {
    /// Returns the arguments for one key.
    pub fn new(name: impl Into<String>, key: impl Into<String>) -> Self {
        Self { name: name.into(), key: key.into() }
    }
}

/// Outcome of `describe_live_actor`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LiveActorView {
    /// The label of the node that owns the key. It is null without a cluster.
    pub node: Option<String>,
    /// True if that node has registered an actor of this name. Otherwise the key cannot start.
    pub is_registered: bool,
    /// The running instance. It is null if the actor is not running.
    pub instance: Option<LiveInstance>,
    /// The error of its start hook, until a later start succeeds. No method runs meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_error: Option<String>,
}

/// The running instance of a live actor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LiveInstance {
    /// The time since it started.
    pub age_ms: u64,
    /// The number of messages that wait in its mailbox.
    pub queued: u64,
    /// The method that is running now.
    pub running: Option<String>,
}

/// Arguments of `stop_live_actor`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StopLiveActor {
    /// The name of the actor.
    pub name: String,
    /// The key.
    pub key: String,
}

impl StopLiveActor {
    /// Returns the arguments for one key.
    pub fn new(name: impl Into<String>, key: impl Into<String>) -> Self {
        Self { name: name.into(), key: key.into() }
    }
}

/// Outcome of `stop_live_actor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
#[non_exhaustive]
pub enum LiveActorStopped {
    /// The instance has stopped, and its stored state is durable.
    Stopped,
    /// The key had no instance.
    NotRunning,
}

/// Arguments of `call_live_actor`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CallLiveActor {
    /// The name of the actor.
    pub name: String,
    /// The key, 1 to 256 bytes.
    pub key: String,
    /// A method that the application has registered as exposed.
    pub method: String,
    /// The method's argument; `null` if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub argument: Option<JsonText>,
    /// True to wait for the method's result. Otherwise the call returns once the message is in the mailbox.
    #[serde(default)]
    pub ask: bool,
    /// The longest wait for the result of an ask; by default 30,000. It is cut to one hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

impl CallLiveActor {
    /// Returns a tell without an argument.
    pub fn new(name: impl Into<String>, key: impl Into<String>, method: impl Into<String>) -> Self {
        Self { name: name.into(), key: key.into(), method: method.into(), ..Self::default() }
    }

    /// Makes it an ask that waits this long for the result.
    #[must_use]
    pub fn asking(self, timeout: Duration) -> Self {
        Self { ask: true, timeout_ms: Some(timeout.as_millis().try_into().unwrap_or(u64::MAX)), ..self }
    }

    /// Returns the longest time that a node takes for the call.
    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.filter(|_| self.ask).unwrap_or(TIMEOUT_MS).min(TIMEOUT_MS_MAX))
    }
}

/// The way in which a call to a live actor has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LiveCallOutcome {
    /// The message of a tell is in the mailbox.
    #[default]
    Accepted,
    /// The method has returned a result.
    Replied,
    /// The method has returned an error.
    Failed,
    /// The method has panicked.
    Panicked,
}

/// Outcome of `call_live_actor`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LiveActorCalled {
    /// The way in which the call has ended.
    pub outcome: LiveCallOutcome,
    /// The method's result if the outcome is `replied`, and otherwise null.
    #[schema(value_type = Option<Value>)]
    pub result: Option<JsonText>,
    /// The text of the method's error or panic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
