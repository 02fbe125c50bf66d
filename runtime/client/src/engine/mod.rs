//! Implements the engine's traits over HTTP.
//!
//! Most methods build a [`Call`] and pass it to [`HttpEngine::call`]. [`Servers`] then sends it, and tries other
//! addresses if it fails. `table.rs` generates the methods from the table of operations. Those that need hand-written
//! code call a function in the file named after their trait, such as `leases.rs`.
//!
//! Two optional layers combine concurrent calls into fewer requests:
//!
//! * `batch.rs` and `exchange.rs` combine a worker's polls, renewals and reports.
//! * `merge/` combines a client's submits and actor messages.

/// Starts the call of an operation, with the parameters of its path.
macro_rules! call {
    ($operation:ident $(, $parameter:expr)*) => {
        crate::call::Call::new(const { leasehold_operations::named(stringify!($operation)) }, &[$(&$parameter),*])
    };
}

mod access;
mod actors;
mod batch;
mod exchange;
mod executions;
mod failures;
mod feed;
mod flows;
mod gather;
mod leases;
mod live_actors;
mod maintenance;
mod merge;
mod operator;
mod reads;
mod routes;
mod streams;
mod suspension;
mod table;
mod version;
mod waits;
mod window;
mod work;

pub use routes::Routes;

use crate::call::Call;
use crate::client::Client;
use crate::filter::Filter;
use crate::servers::{Cause, ErrorMap, Servers, Times};
use bytes::Bytes;
use leasehold_contract::retry::OVERLOAD_MAX;
use leasehold_contract::{Capabilities, EngineError, EngineResult, Handle, Identity, Supports, Version};
use leasehold_core::ids::ExecutionId;
use leasehold_wire::{Base64, unreadable};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(30);

/// The default time for retries. It is long enough for a cluster to take over a crashed node's partitions.
const PATIENCE: Duration = Duration::from_secs(10);

/// An engine that sends each operation to a server over HTTP. Clones share their connections.
///
/// A call goes on to the next address if it certainly did nothing, or if it is safe to repeat.
/// It tries all addresses again while partitions move, and after a 429; see [`Self::patience`].
/// Any further retries are up to the caller.
///
/// # Errors
///
/// Errors from the server's engine arrive unchanged. HTTP adds these:
///
/// | cause | code |
/// |---|---|
/// | no connection, a failed TLS handshake, an unanswered read, an unreadable answer | `transport` |
/// | an unanswered write | `outcome_unknown` |
/// | a refused token or host name | `unauthorized` |
/// | a body over the server's limit | `payload_too_large` |
/// | a route that the server lacks | `unavailable` |
/// | a route or a field that is unknown to a server of an earlier release | `server_too_old` |
///
/// A proxy's own 5xx counts as no answer.
///
/// A call that the key may not make is `invalid_input` inside [`EngineError::Contextual`]. The context is the server's
/// code, such as `scope_missing` or `id_taken`.
///
/// After a 5xx from a proxy, the client retries the call once if that is safe. Event feeds keep retrying for 60 s.
/// Traefik returns 404 while no node is available. So a client that has already reached a node also treats a proxy's
/// 404 response to a read as a broken connection.
#[derive(Clone, Debug)]
pub struct HttpEngine {
    servers: Arc<Servers>,
    times: Times,
    renewal_deadline: Option<Duration>,
    waits: waits::Waits,
    error_map: ErrorMap,
    batcher: Option<Arc<batch::Batcher>>,
    merger: Option<Arc<merge::Merger>>,
    /// The server's last known capabilities, for `capabilities` and `backend_label`, which are not async.
    known: Arc<Mutex<Capabilities>>,
    filter: Option<Arc<dyn Filter>>,
}

impl HttpEngine {
    /// Creates an engine without sending anything.
    pub fn new(client: Client) -> Self {
        let identity = Identity { family: "unknown", version: Version { major: 0, minor: 0, patch: 0 } };
        let known = Arc::new(Mutex::new(Capabilities { identity, supports: Supports::new() }));
        Self {
            servers: Arc::new(Servers::new(vec![client])),
            times: Times { deadline: DEADLINE, patience: PATIENCE, overload: OVERLOAD_MAX },
            renewal_deadline: None,
            waits: waits::Waits::default(),
            error_map: ErrorMap::default(),
            batcher: None,
            merger: None,
            known,
            filter: None,
        }
    }

    /// Adds the address of another server on the same store.
    pub fn or(self, other: Client) -> Self {
        let clients = self.servers.clients.iter().cloned().chain([other]).collect();
        Self { servers: Arc::new(Servers::new(clients)), ..self }
    }

    /// Sets the time that one address has to answer; 30 s by default. The wait that a call asks for is added.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { times: Times { deadline, ..self.times }, ..self }
    }

    /// Sets a shorter deadline for renewals, so that a silent address leaves time to try the next.
    pub fn renewal_deadline(self, deadline: Duration) -> Self {
        Self { renewal_deadline: Some(deadline), ..self }
    }

    /// Sets how long after its start a call may try all addresses again; 10 s by default, and at most the deadline.
    ///
    /// A call is retried if a node responds with `partition_unavailable` or is shutting down, after the pause that the
    /// node advises. A call that is safe to repeat is also retried once after a broken connection or a proxy's 5xx. The
    /// time that a long poll asks to wait is added to the limit. With zero, each address is tried once.
    ///
    /// It also sets how long a 429 for overload is retried, which is 30 s by default.
    pub fn patience(self, patience: Duration) -> Self {
        Self { times: Times { patience, overload: patience, ..self.times }, ..self }
    }

    /// Sets only how long a 429 is retried. Call it after [`Self::patience`].
    #[doc(hidden)]
    pub fn retrying_overload(self, overload: Duration) -> Self {
        Self { times: Times { overload, ..self.times }, ..self }
    }

    /// Passes the error of each failed request through `map`, with the operation's name and the cause.
    pub fn map_errors(self, map: impl Fn(&str, Cause<'_>, EngineError) -> EngineError + Send + Sync + 'static) -> Self {
        Self { error_map: ErrorMap(Arc::new(map)), ..self }
    }

    /// Passes the bodies of all calls through a filter.
    #[must_use]
    pub fn filtered(self, filter: Arc<dyn Filter>) -> Self {
        Self { filter: Some(filter), ..self }
    }

    /// Sends a call and reads its answer. An answer without content reads as `null`.
    pub async fn call<A: DeserializeOwned>(&self, mut call: Call) -> EngineResult<A> {
        let body = self.send_filtered(&mut call).await?;
        // The parser's message would repeat values, and an answer may hold tokens.
        serde_json::from_slice(body.as_deref().unwrap_or(b"null"))
            .map_err(|error| unreadable(format!("unexpected format for {} at column {}", call.name, error.column())))
    }

    async fn send_filtered(&self, call: &mut Call) -> EngineResult<Option<Bytes>> {
        if let (Some(filter), Some((_, body))) = (&self.filter, &mut call.body) {
            *body = filter.request(call.name, body.clone()).await?;
        }
        let Some(body) = self.send(call).await? else { return Ok(None) };
        self.filter_response(call.name, body).await.map(Some)
    }

    async fn send(&self, call: &Call) -> EngineResult<Option<Bytes>> {
        let mut body = self.servers.send(call, self.times, &self.error_map).await;
        self.blame_version(body.as_mut().err().into_iter().collect()).await;
        body
    }

    async fn filter_response(&self, operation: &'static str, body: Bytes) -> EngineResult<Bytes> {
        match &self.filter {
            Some(filter) => filter.response(operation, body).await,
            None => Ok(body),
        }
    }

    /// Returns the number of requests that wait for their answer.
    pub fn requests_in_flight(&self) -> usize {
        self.servers.in_flight()
    }
}

/// Returns the execution of a handle, and the handle as a request carries it.
fn handle_fields(handle: &Handle) -> EngineResult<(ExecutionId, Option<Base64>)> {
    Ok((handle.decode(handle.backend)?.execution_id, Some(handle.opaque.clone().into())))
}

fn text(value: Option<impl ToString>) -> Option<String> {
    value.map(|value| value.to_string())
}

/// Returns true if an idempotency key is set. The engine ignores an empty one.
fn is_key(key: Option<&str>) -> bool {
    key.is_some_and(|key| !key.is_empty())
}
