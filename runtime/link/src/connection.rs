//! Opens the connection of one of a [`Link`](crate::Link)'s channels, and replaces it when it ends.
//!
//! Concurrent callers share one attempt to connect. A successful attempt stays in use until it is retired. A failed one
//! gives its error to all callers for [`RETRY_PAUSE`], and is then replaced.

use crate::proof::{self, Refusal};
use crate::settings::{self, CONNECT_LIMIT, RETRY_PAUSE};
use crate::{Duplex, Endpoint, Failure};
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt};
use h2::client::SendRequest;
use leasehold_core::ids::NodeId;
use leasehold_platform::background::Background;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// The two ends of a link.
pub(crate) struct Ends {
    pub endpoint: Endpoint,
    pub peer: NodeId,
    pub address: String,
    /// True once another node has answered at the address.
    pub is_replaced: AtomicBool,
    /// Drives the connections, even if the application makes the first call.
    pub background: Background,
}

/// The handle through which calls use a connection: one for HTTP/2, and one for a [shared stream](crate::shared).
pub(crate) trait Protocol: Clone + Send + Sync + 'static {
    const IS_SHARED: bool;

    /// Starts the protocol on a proven connection.
    fn start(stream: Box<dyn Duplex>) -> impl Future<Output = io::Result<(Self, Driver)>> + Send;
}

/// Reads and writes a connection until it ends.
pub(crate) type Driver = BoxFuture<'static, io::Result<()>>;

impl Protocol for SendRequest<Bytes> {
    const IS_SHARED: bool = false;

    async fn start(stream: Box<dyn Duplex>) -> io::Result<(Self, Driver)> {
        let (sender, connection) = settings::client().handshake(stream).await.map_err(io::Error::other)?;
        Ok((sender, connection.map_err(io::Error::other).boxed()))
    }
}

/// The connection of a channel, from its first use until [`Connection::close`].
pub(crate) struct Connection<P>(Mutex<State<P>>);

struct State<P> {
    closed: bool,
    /// The number of the latest attempt.
    number: u64,
    attempt: Option<Attempt<P>>,
    /// A task for each attempt, which then drives its connection. A retired connection finishes its streams.
    tasks: JoinSet<()>,
}

/// The outcome of an attempt to connect, which all its callers can await.
type Attempt<P> = Shared<oneshot::Receiver<Result<P, Failed>>>;

/// The error of an attempt, and the monotonic time from which the next attempt may start.
#[derive(Clone)]
struct Failed {
    text: String,
    retry_at: Duration,
}

impl<P: Protocol> Connection<P> {
    pub fn new() -> Self {
        Self(Mutex::new(State { closed: false, number: 0, attempt: None, tasks: JoinSet::new() }))
    }

    /// Returns the current connection with its number, and connects if there is none.
    pub async fn sender(&self, ends: &Arc<Ends>) -> Result<(u64, P), Failure> {
        let (number, attempt) = self.attempt(ends)?;
        match attempt.await {
            Ok(Ok(sender)) => Ok((number, sender)),
            Ok(Err(failed)) => Err(Failure::Unsent(failed.text)),
            Err(oneshot::Canceled) => Err(Failure::reset()),
        }
    }

    /// Stops using a connection for new requests, unless a later attempt has replaced it already.
    pub fn retire(&self, number: u64) {
        let mut state = self.0.lock();
        if state.number == number {
            state.attempt = None;
        }
    }

    /// Drops the sockets without a graceful shutdown, and rejects further use.
    pub fn close(&self) {
        let mut state = self.0.lock();
        state.closed = true;
        state.tasks.abort_all();
    }

    /// Returns the current attempt with its number, and starts a new one if there is none to share.
    fn attempt(&self, ends: &Arc<Ends>) -> Result<(u64, Attempt<P>), Failure> {
        let mut state = self.0.lock();
        if state.closed {
            return Err(Failure::reset());
        }
        if let Some(attempt) = &state.attempt
            && !is_spent(attempt, ends)
        {
            return Ok((state.number, attempt.clone()));
        }

        // Remove the tasks that have ended.
        while state.tasks.try_join_next().is_some() {}
        let (report, attempt) = oneshot::channel();
        let attempt = attempt.shared();
        // The connection must run on the node's runtime, even if the application's runtime makes this call.
        let _entered = ends.background.elsewhere().map(Handle::enter);
        state.tasks.spawn(run(ends.clone(), report));
        state.number += 1;
        state.attempt = Some(attempt.clone());
        Ok((state.number, attempt))
    }
}

/// Returns whether an attempt has failed and its pause is over.
fn is_spent<P: Protocol>(attempt: &Attempt<P>, ends: &Ends) -> bool {
    if attempt.peek().is_none() {
        // `peek` sees the outcome only after a poll, and all callers may have stopped polling.
        drop(attempt.clone().now_or_never());
    }
    match attempt.peek() {
        None | Some(Ok(Ok(_))) => false,
        Some(Ok(Err(failed))) => failed.retry_at <= ends.endpoint.clock.monotonic(),
        Some(Err(oneshot::Canceled)) => true,
    }
}

/// Connects, reports the outcome, and then drives the connection until it ends.
async fn run<P: Protocol>(ends: Arc<Ends>, report: oneshot::Sender<Result<P, Failed>>) {
    let Ends { endpoint, peer, address, is_replaced, .. } = &*ends;
    match endpoint.within(CONNECT_LIMIT, connect(&ends)).await.unwrap_or(Err(Refusal::Silence)) {
        Ok((sender, connection)) => {
            // Sending fails only if no caller waits any more.
            drop(report.send(Ok(sender)));
            if let Err(error) = connection.await {
                tracing::debug!(%peer, address, %error, "a connection to another node ended");
            }
        }
        Err(refusal) => {
            is_replaced.fetch_or(matches!(refusal, Refusal::Node(_)), Ordering::Relaxed);
            let text = format!("cannot connect to node {peer} at {address}: {refusal}");
            drop(report.send(Err(Failed { text, retry_at: endpoint.clock.monotonic() + RETRY_PAUSE })));
        }
    }
}

/// Opens a socket, proves the cluster's secret to the peer and checks its proof, and starts the protocol.
async fn connect<P: Protocol>(ends: &Ends) -> Result<(P, Driver), Refusal> {
    let mut io = ends.endpoint.network.connect(&ends.address).await?;
    proof::offer(&ends.endpoint, ends.peer, P::IS_SHARED, &mut *io).await?;
    Ok(P::start(io).await?)
}
