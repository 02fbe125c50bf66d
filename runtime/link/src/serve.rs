//! Accepts connections from the other nodes of the cluster, has each caller [prove](crate::proof) that it knows the
//! cluster's secret, and then reads its requests.
//!
//! Anybody who can reach the port can connect. So the number and the duration of unproven connections are limited, and
//! so is the logging of their refusals.

use crate::proof::{self, Proven, Refusal};
use crate::respond::respond;
use crate::settings::{self, CONNECT_LIMIT, RETRY_PAUSE};
use crate::{Duplex, Endpoint, Handler, Incoming, shared};
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use leasehold_core::ids::NodeId;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::mem::{self, Discriminant};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The number of connections that may be waiting to authenticate. One more closes the oldest, so silent connections
/// cannot lock the real nodes out.
const UNPROVEN_MAX: usize = 256;
/// The least time between two log lines for one kind of refusal.
const LOG_PAUSE: Duration = Duration::from_secs(10);

/// The longest time for which a connection of live actors outlasts the incarnation that has accepted it. Its caller
/// normally closes it much earlier.
const LASTING_MAX: Duration = Duration::from_mins(10);

/// The connections that a process has accepted. Dropping this closes them all, and drops every
/// [`Answer`](crate::Answer).
#[derive(Debug, Default)]
pub struct Connections {
    tasks: JoinSet<()>,
    closer: Closer,
}

/// Closes the connections of [`Channel::Actors`](crate::Channel::Actors) so that no call's outcome stays unknown.
#[derive(Clone, Debug, Default)]
pub struct Closer {
    closing: CancellationToken,
    /// Counts those connections, and the new ones that may turn out to be such.
    open: TaskTracker,
}

impl Closer {
    /// Refuses new connections and calls. Returns once every caller has got its answers, and has hung up.
    pub async fn close(&self) {
        self.closing.cancel();
        self.open.close();
        self.open.wait().await;
    }
}

/// Like [`Connections::serve`], but closes every connection when it is dropped.
pub async fn serve(endpoint: Endpoint, handler: Handler) -> Infallible {
    Connections::default().serve(endpoint, handler).await
}

impl Connections {
    /// Creates an empty set that `closer` can close.
    pub fn new(closer: Closer) -> Self {
        Self { tasks: JoinSet::new(), closer }
    }

    /// Accepts connections for one incarnation, and answers their requests until the future is dropped.
    ///
    /// That closes its connections, except those of [`Channel::Actors`](crate::Channel::Actors).
    /// Each request runs in a task of its own, so a handler's panic breaks only that request.
    pub async fn serve(&mut self, endpoint: Endpoint, handler: Handler) -> Infallible {
        let closing = self.closer.closing.clone();
        let server = Arc::new(Server { endpoint, handler, closing, logged: Mutex::default() });
        // The connections see the sender being dropped. Tokio's `watch` would wake them in random order.
        let (_is_serving, ended) = oneshot::channel();
        let ended = ended.shared();
        // Dropping a sender closes its connection, unless that is proven.
        let mut unproven: VecDeque<oneshot::Sender<Infallible>> = VecDeque::new();
        loop {
            let accepted = server.endpoint.network.accept().await;
            // Remove the tasks that have ended.
            while self.tasks.try_join_next().is_some() {}
            match accepted {
                Ok(_) if server.closing.is_cancelled() => {}
                Ok(incoming) => {
                    // A connection drops its receiver once its proof has succeeded or failed, and then no longer counts.
                    unproven.retain(|keep_open| !keep_open.is_canceled());
                    if unproven.len() == UNPROVEN_MAX {
                        unproven.pop_front();
                    }
                    let (keep_open, evicted) = oneshot::channel();
                    unproven.push_back(keep_open);
                    self.tasks.spawn(server.clone().run(incoming, evicted, ended.clone(), self.closer.open.token()));
                }
                Err(error) => {
                    if let Some(unlogged) = server.may_log(None) {
                        tracing::warn!(
                            %error,
                            unlogged,
                            "cannot accept connections from other nodes; the node keeps retrying"
                        );
                    }
                    server.endpoint.clock.sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}

struct Server {
    endpoint: Endpoint,
    handler: Handler,
    closing: CancellationToken,
    logged: Mutex<Vec<Logged>>,
}

/// The throttle of one kind of log line.
struct Logged {
    /// `None` stands for failures to accept.
    kind: Option<Discriminant<Refusal>>,
    /// The earliest time for the next line.
    next_at: Duration,
    /// The lines that were left out since the last one.
    unlogged: u64,
}

impl Server {
    /// Serves one connection until it ends, or until the incarnation has `ended`.
    async fn run(
        self: Arc<Self>,
        incoming: Incoming,
        evicted: oneshot::Receiver<Infallible>,
        ended: Shared<oneshot::Receiver<Infallible>>,
        open: TaskTrackerToken,
    ) {
        let is_lasting = AtomicBool::new(false);
        let closing = async {
            let Err(_sender_dropped) = ended.await;
            if is_lasting.load(Ordering::Relaxed) {
                self.endpoint.clock.sleep(LASTING_MAX).await;
            }
        };
        tokio::select! {
            biased;
            () = closing => {}
            () = self.admit(incoming, evicted, &is_lasting, open) => {}
        }
    }

    /// Authenticates one connection and serves it. `evicted` resolves if newer unproven connections have displaced it.
    async fn admit(
        &self,
        incoming: Incoming,
        evicted: oneshot::Receiver<Infallible>,
        is_lasting: &AtomicBool,
        open: TaskTrackerToken,
    ) {
        // This is the cause to log if the time limit ends the proof.
        let mut refusal = Refusal::Silence;
        let proven = tokio::select! {
            biased;
            proven = self.endpoint.within(CONNECT_LIMIT, self.prove(incoming, &mut refusal)) => proven.flatten(),
            _ = evicted => {
                refusal = Refusal::Evicted;
                None
            }
        };
        if let Some((Proven { caller, is_shared }, io)) = proven {
            is_lasting.store(is_shared, Ordering::Relaxed);
            let ended = if is_shared {
                shared::serve(io, caller, &self.handler, self.closing.clone()).await.map(drop)
            } else {
                drop(open);
                self.answer(caller, io).await.map_err(io::Error::other)
            };
            if let Err(error) = ended {
                tracing::debug!(%caller, %error, "a connection from another node ended");
            }
        } else if let Some(unlogged) = self.may_log(Some(mem::discriminant(&refusal))) {
            tracing::warn!(unlogged, "rejected a connection to the cluster listener: {refusal}");
        }
    }

    /// Returns the authenticated caller. A refusal is written to `cause`, so that it survives if the time limit cancels
    /// this future during the drain.
    async fn prove(&self, incoming: Incoming, cause: &mut Refusal) -> Option<(Proven, Box<dyn Duplex>)> {
        let mut io = incoming.await.map_err(|error| *cause = error.into()).ok()?;
        match proof::demand(&self.endpoint, &mut *io).await {
            Ok(caller) => Some((caller, io)),
            Err(refusal) => {
                *cause = refusal;
                proof::drain(&mut *io).await;
                None
            }
        }
    }

    /// Starts HTTP/2 on a proven connection, and answers each request in a task of its own.
    async fn answer(&self, caller: NodeId, io: Box<dyn Duplex>) -> Result<(), h2::Error> {
        let mut connection = settings::server().handshake(io).await?;
        let mut requests = JoinSet::new();
        while let Some((request, reply)) = connection.accept().await.transpose()? {
            while requests.try_join_next().is_some() {}
            requests.spawn(respond(self.handler.clone(), caller, request, reply));
        }
        Ok(())
    }

    /// Returns the number of lines of this kind left out since the last, or `None` to leave this one out.
    fn may_log(&self, kind: Option<Discriminant<Refusal>>) -> Option<u64> {
        let now = self.endpoint.clock.monotonic();
        let mut logged = self.logged.lock();
        let Some(last) = logged.iter_mut().find(|last| last.kind == kind) else {
            logged.push(Logged { kind, next_at: now + LOG_PAUSE, unlogged: 0 });
            return Some(0);
        };
        if now < last.next_at {
            last.unlogged += 1;
            return None;
        }
        last.next_at = now + LOG_PAUSE;
        Some(mem::take(&mut last.unlogged))
    }
}
