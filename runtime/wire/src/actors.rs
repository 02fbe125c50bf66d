//! The requests and answers about durable actors that differ from the types of the contract.

use crate::error::ItemError;
use leasehold_contract::SentMessage;
use leasehold_core::time::Rfc3339;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The path at which a token for an actor is issued.
pub const ACTOR_TOKEN_PATH: &str = "/v1/actors/{name}/read-token";

/// The query of a route that takes the address of a mailbox there or in the body.
#[derive(Clone, Debug, Deserialize, ToSchema)]
pub struct AddressQuery {
    /// The key of the mailbox, unless the body has it.
    pub key: Option<String>,
    /// The namespace; `default` if absent.
    pub namespace: Option<String>,
}

/// The response of `send_to_actor`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SendToActorAnswer {
    /// One for each message, in order. A rejected message has an `error`. An ask that finishes within `wait_ms` has its
    /// `result`, or the `reason` and `category` of its failure.
    pub items: Vec<SentItem>,
}

/// The answer about one message.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum SentItem {
    /// It is stored.
    Sent(SentMessage),
    /// It has failed.
    Refused {
        /// The refusal.
        error: Box<ItemError>,
    },
}

impl SentItem {
    /// Returns it as the engine gave it.
    pub fn into_result(self) -> leasehold_contract::EngineResult<SentMessage> {
        match self {
            Self::Sent(sent) => Ok(sent),
            Self::Refused { error } => Err(error.into_error("send_to_actor")),
        }
    }
}

/// Reads it from the text, because `untagged` loses the text of a user's JSON.
impl<'de> Deserialize<'de> for SentItem {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Refusal {
            error: Option<Box<ItemError>>,
        }
        let json = <&RawValue>::deserialize(from)?.get();
        match serde_json::from_str::<Refusal>(json).map_err(Error::custom)?.error {
            Some(error) => Ok(Self::Refused { error }),
            None => serde_json::from_str(json).map(Self::Sent).map_err(Error::custom),
        }
    }
}

/// The request for a token that reads and watches one actor.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ActorTokenRequest {
    /// The key of the actor, unless the query has it.
    pub key: Option<String>,
    /// The namespace, unless the query has it.
    pub namespace: Option<String>,
    /// The top-level fields of the state that the token shows. Use `["*"]` for all fields. The holder can still see
    /// when the state's version changes, and can read the actor's key from the token.
    pub fields: Vec<String>,
    /// The lifetime of the token, from 1,000 to 86,400,000 ms. The default is 900,000.
    pub ttl_ms: Option<u64>,
}

/// A token that opens some fields of one actor's state.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct ActorTokenAnswer {
    /// Send it as a bearer token, or as the parameter `token`. It needs no escaping in a URL.
    pub token: String,
    /// The time from which it is refused with `token_expired`.
    pub expires_at: Rfc3339,
    /// The path and the query that watch the actor, without the token.
    pub path: String,
}

/// Leaves out the token.
impl std::fmt::Debug for ActorTokenAnswer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ActorTokenAnswer").field("path", &self.path).finish_non_exhaustive()
    }
}
