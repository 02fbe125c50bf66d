//! The client for another node: sends typed requests to it and tracks whether it is reachable.
//!
//! Each peer has a connection for each [`Channel`]. A node that registers again under a new id is a new `Peer`.

use super::NodeInfo;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::ids::NodeId;
use leasehold_core::wire;
use leasehold_link::{Channel, Failure, Link, Pool};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::atomic::{AtomicBool, Ordering};

/// The `backend` label that distinguishes transport errors between nodes from those of the store.
const BACKEND: &str = "cluster";

/// A request between nodes, with its route, its connection (control or data) and its response type.
pub(crate) trait Request: Serialize + DeserializeOwned + Send + Sync + 'static {
    const ROUTE: &'static str;
    const CHANNEL: Channel;
    /// The capacity that it uses while it is open. The cluster's own requests never compete with the application's.
    const POOL: Pool = Pool::Requests;
    type Answer: Serialize + DeserializeOwned + Send + 'static;
}

/// The reachability of a peer. It is `Up` while it responds, with `is_leaving` once it has begun to shut down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reachability {
    /// The first connection is being made.
    Untried,
    Up {
        is_leaving: bool,
    },
    /// The peer does not respond. The text is the reason.
    Unreachable(String),
}

/// One incarnation of another node in the cluster.
pub(crate) struct Peer {
    pub node: NodeId,
    pub address: String,
    /// True if it is in another zone than this node.
    pub(super) is_other_zone: bool,
    /// The connections to the peer.
    pub(super) link: Link,
    /// The names of its live actors, from its last status update.
    pub(super) kinds: Mutex<Vec<String>>,
    reach: Mutex<Reachability>,
    /// True if the peer has ever announced that it is leaving.
    has_left: AtomicBool,
}

/// Converts the failure of a request that got no response into an engine error.
pub(super) fn unanswered(failure: Failure) -> EngineError {
    match failure {
        Failure::Crowded(limit) => {
            EngineError::ResourceExhausted { pool: limit.name(), max: limit.max() as u64, retry_after_ms: Some(1000) }
        }
        Failure::Refused(text) => {
            EngineError::invalid_input(format!("the node that owns the partition rejected the request: {text}"))
        }
        Failure::Unsent(message) | Failure::Broken(message) => transport_error(message),
    }
}

/// Decodes the response to a request that must not run twice. If the connection broke or the response is unreadable,
/// the request may have run, so the outcome is unknown.
fn decode_once<T: DeserializeOwned>(op: &'static str, response: Result<Bytes, Failure>) -> EngineResult<T> {
    let unknown = EngineError::OutcomeUnknown { op };
    match response {
        Ok(response) => wire::decode_answer(&response).unwrap_or(Err(unknown)),
        Err(Failure::Broken(_)) => Err(unknown),
        Err(failure) => Err(unanswered(failure)),
    }
}

/// Builds the transport error for a failed connection to a peer.
pub(super) fn transport_error(message: impl Into<String>) -> EngineError {
    EngineError::Transport { backend: BACKEND, kind: BackendErrorKind::Transport, message: message.into() }
}

impl Peer {
    pub(super) fn new(node: NodeId, info: &NodeInfo, is_other_zone: bool, link: Link) -> Self {
        Self {
            node,
            address: info.address.clone(),
            is_other_zone,
            link,
            kinds: Mutex::default(),
            reach: Mutex::new(Reachability::Untried),
            has_left: AtomicBool::new(false),
        }
    }

    /// Returns true if the same request may succeed at the partition's next owner, or on the next connection.
    pub fn is_routing_error(error: &EngineError) -> bool {
        matches!(error, EngineError::PartitionUnavailable { .. } | EngineError::Transport { backend: BACKEND, .. })
    }

    pub(super) fn reach(&self) -> Reachability {
        self.reach.lock().clone()
    }

    /// Sets the reachability and returns the previous value.
    pub(super) fn set_reach(&self, reach: Reachability) -> Reachability {
        self.has_left.fetch_or(reach == Reachability::Up { is_leaving: true }, Ordering::Relaxed);
        std::mem::replace(&mut self.reach.lock(), reach)
    }

    /// Returns true once the peer has announced that it is leaving, even if it has since become unreachable.
    pub(super) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Relaxed)
    }

    pub fn is_up(&self) -> bool {
        matches!(*self.reach.lock(), Reachability::Up { .. })
    }

    /// Sends a request and waits for the response. It fails at the latest when the peer is marked unreachable.
    pub async fn ask<R: Request>(&self, request: &R) -> EngineResult<R::Answer> {
        let body = wire::encode(request)?;
        let answer = match R::POOL {
            Pool::Cluster => self.link.call_slow(R::CHANNEL, Pool::Cluster, R::ROUTE, body).await,
            Pool::Requests | Pool::Subscriptions => self.link.call(R::CHANNEL, R::ROUTE, body).await,
        };
        wire::decode_answer(&answer.map_err(unanswered)?)?
    }

    /// Sends a request that must not run twice. [`Self::is_routing_error`] is true of its error only if it never ran.
    ///
    /// It does not count toward the link's limit on calls, which slow application code would use up.
    pub async fn ask_once<R: Request>(&self, op: &'static str, request: &R) -> EngineResult<R::Answer> {
        decode_once(op, self.link.call_slow(R::CHANNEL, R::POOL, R::ROUTE, wire::encode(request)?).await)
    }

    /// Like [`Self::ask_once`], for a short request that waits for no application code.
    pub async fn call_once<R: Request>(&self, op: &'static str, request: &R) -> EngineResult<R::Answer> {
        decode_once(op, self.link.call(R::CHANNEL, R::ROUTE, wire::encode(request)?).await)
    }

    /// Opens a streaming request, which stays open and can have many responses.
    pub async fn open<R: Request>(&self, request: &R) -> EngineResult<ResponseStream<R::Answer>> {
        let body = wire::encode(request)?;
        let answers = self.link.open(R::CHANNEL, R::POOL, R::ROUTE, body).await.map_err(unanswered)?;
        let answers = stream::unfold(answers, |mut answers| async move { Some((answers.next().await?, answers)) });
        Ok(ResponseStream(answers.map(|answer| wire::decode_answer(&answer.map_err(unanswered)?)?).fuse().boxed()))
    }
}

/// The responses to a streaming request.
pub(crate) struct ResponseStream<T>(BoxStream<'static, EngineResult<T>>);

impl<T> ResponseStream<T> {
    /// Waits for the next response. The end of the stream is an error.
    pub async fn next(&mut self) -> EngineResult<T> {
        self.0.next().await.unwrap_or_else(|| Err(transport_error("the other node closed the request")))
    }
}
