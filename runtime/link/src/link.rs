//! Sends one node's calls to one other node of the cluster, its peer.
//!
//! A call has one response, while a [standing question](crate) stays open and may receive many. A link serves only as
//! long as the peer keeps the same node id.

use crate::capacity::{Capacity, Permit};
use crate::connection::{Connection, Ends, Protocol};
use crate::message::{self, ITEMS, Kind, MSGPACK, PATH_PREFIX};
use crate::{Answers, Endpoint, Failure, MESSAGE_BYTES_MAX, Pool, shared};
use bytes::Bytes;
use h2::RecvStream;
use h2::client::{ResponseFuture, SendRequest};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use leasehold_core::ids::NodeId;
use leasehold_platform::background::Background;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fmt, mem};

/// One of the three connections of a link. Each has its own bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Channel {
    /// Small messages that a payload must never delay.
    Control,
    /// Messages with payloads.
    Data,
    /// The calls of live actors. They share one stream, which carries no standing questions.
    ///
    /// They cannot be repeated. So those that are under way when a node gets a new id, as after a
    /// restart of the store, still get their answers. See [`Link::renew`] and [`Connections`](crate::Connections).
    Actors,
}

const CHANNELS: [Channel; 3] = [Channel::Control, Channel::Data, Channel::Actors];

/// The connections to another node, for as long as it keeps its node id. Dropping the link closes them.
///
/// The first request of a channel opens its connection, and concurrent callers share that attempt.
/// For 100 ms after a failed attempt, callers get its error at once.
/// Concurrent requests may reach the handler in any order.
pub struct Link {
    ends: Arc<Ends>,
    /// The longest time that a call waits for room in its channel.
    wait: Duration,
    channels: [Mutex<Arc<ChannelState>>; 3],
}

/// The state of a channel between two resets.
struct ChannelState {
    capacity: Capacity,
    transport: Transport,
    /// The number of unanswered calls.
    waiting: AtomicUsize,
}

/// The connection of a channel, by its protocol.
enum Transport {
    Http(Connection<SendRequest<Bytes>>),
    Shared(Connection<shared::Caller>),
}

impl Link {
    /// Creates a link without connecting. A call waits at most `wait` for room in its channel.
    pub fn new(endpoint: Endpoint, peer: NodeId, address: String, wait: Duration) -> Self {
        let channels = CHANNELS.map(|channel| Mutex::new(ChannelState::new(channel)));
        let ends = Ends { endpoint, peer, address, is_replaced: false.into(), background: Background::current() };
        Self { ends: Arc::new(ends), wait, channels }
    }

    /// Sends a request and returns its one answer. Dropping the future cancels the call.
    ///
    /// [`CALLS_MAX`](crate::CALLS_MAX) and [`CALL_BYTES_MAX`](crate::CALL_BYTES_MAX) bound the unanswered calls.
    /// Once the connection stands, a call has no time limit.
    pub async fn call(&self, channel: Channel, route: &'static str, body: Bytes) -> Result<Bytes, Failure> {
        check_size(&body)?;
        let state = self.state(channel);
        let _waiting = Waiting::count(&state.waiting);
        let permit = state.capacity.for_call(body.len(), &self.ends.endpoint, self.wait).await?;
        self.exchange(&state, route, body, &permit).await
    }

    /// Like [`Self::call`], for a handler that may take long. It counts as a standing question, and not as a call.
    pub async fn call_slow(
        &self,
        channel: Channel,
        pool: Pool,
        route: &'static str,
        body: Bytes,
    ) -> Result<Bytes, Failure> {
        check_size(&body)?;
        let state = self.state(channel);
        let permit = state.capacity.for_question(pool)?;
        self.exchange(&state, route, body, &permit).await
    }

    /// Sends a standing question, and returns when the handler has taken it.
    ///
    /// A refusal that the handler has ready is returned here; a later one comes from [`Answers::next`].
    /// Questions do not count as calls. Beyond the limit of their [`Pool`] they fail at once.
    pub async fn open(
        &self,
        channel: Channel,
        pool: Pool,
        route: &'static str,
        body: Bytes,
    ) -> Result<Answers, Failure> {
        check_size(&body)?;
        let state = self.state(channel);
        let Transport::Http(connection) = &state.transport else {
            return Err(Failure::Unsent(format!("the channel {channel:?} carries no standing questions")));
        };
        let permit = state.capacity.for_question(pool)?;
        let response = self.send(connection, route, ITEMS, body, &permit).await?;
        let response = response.await.map_err(Failure::unanswered)?;
        if response.status() == StatusCode::OK {
            return Ok(Answers::new(response.into_body(), permit));
        }
        Err(read_outcome(response).await.expect_err("only status 200 carries an answer"))
    }

    /// Closes all connections without waiting for the peer. Later requests connect anew.
    ///
    /// Sent requests end with [`Failure::Broken`]. Those that wait for room or a connection end with
    /// [`Failure::Unsent`].
    pub fn reset(&self) {
        for channel in CHANNELS {
            let state = mem::replace(&mut *self.channels[channel as usize].lock(), ChannelState::new(channel));
            state.capacity.close();
            match &state.transport {
                Transport::Http(connection) => connection.close(),
                Transport::Shared(connection) => connection.close(),
            }
        }
    }

    /// Like [`Self::reset`], but the pending calls of [`Channel::Actors`] keep their connection until they are answered.
    ///
    /// Nothing checks that connection any more. So use this only if the peer has not stopped responding.
    pub fn renew(&self) {
        // The pending calls hold the other references to the old state.
        *self.channels[Channel::Actors as usize].lock() = ChannelState::new(Channel::Actors);
        self.reset();
    }

    /// Returns the number of unanswered calls, including those that wait for room or a connection.
    pub fn waiting(&self, channel: Channel) -> usize {
        self.state(channel).waiting.load(Ordering::Relaxed)
    }

    /// Returns true once another node of the same store has answered at the peer's address.
    pub fn is_replaced(&self) -> bool {
        self.ends.is_replaced.load(Ordering::Relaxed)
    }

    fn state(&self, channel: Channel) -> Arc<ChannelState> {
        self.channels[channel as usize].lock().clone()
    }

    /// Sends a call that has its room, and waits for the answer.
    async fn exchange(
        &self,
        state: &ChannelState,
        route: &'static str,
        body: Bytes,
        permit: &Permit,
    ) -> Result<Bytes, Failure> {
        match &state.transport {
            Transport::Http(connection) => {
                // The box keeps the future of a live actor's call small.
                Box::pin(async {
                    let response = self.send(connection, route, MSGPACK, body, permit).await?;
                    read_outcome(response.await.map_err(Failure::unanswered)?).await
                })
                .await
            }
            Transport::Shared(connection) => {
                self.submit(connection, |caller| caller.send(route, body.clone())).await?.answer().await
            }
        }
    }

    /// Sends an HTTP/2 request, and returns the future of its response. `accept` tells the peer whether one answer or a
    /// stream of them is expected.
    async fn send(
        &self,
        connection: &Connection<SendRequest<Bytes>>,
        route: &str,
        accept: &'static str,
        body: Bytes,
        permit: &Permit,
    ) -> Result<ResponseFuture, Failure> {
        let request = request(route, accept)?;
        let (response, mut stream) =
            self.submit(connection, |mut sender| sender.send_request(request.clone(), false).ok()).await?;
        // An error here means that the stream has ended, and the response reports why.
        drop(stream.send_data(permit.attach(body), true));
        Ok(response)
    }

    /// Gives a request to the current connection, and connects if there is none.
    ///
    /// `try_send` returns `None` if the connection has ended or has used up its stream ids. The request is then still
    /// unsent, and gets one more try on a new connection.
    async fn submit<P: Protocol, T>(
        &self,
        connection: &Connection<P>,
        try_send: impl Fn(P) -> Option<T>,
    ) -> Result<T, Failure> {
        for _ in 0..2 {
            let (number, sender) = connection.sender(&self.ends).await?;
            if let Some(sent) = try_send(sender) {
                return Ok(sent);
            }
            connection.retire(number);
        }
        let Ends { peer, address, .. } = &*self.ends;
        Err(Failure::Unsent(format!("node {peer} at {address} closed a new connection; its log may name the cause")))
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ends { peer, address, .. } = &*self.ends;
        f.debug_struct("Link").field("peer", peer).field("address", address).finish_non_exhaustive()
    }
}

impl ChannelState {
    fn new(channel: Channel) -> Arc<Self> {
        let transport = match channel {
            Channel::Control | Channel::Data => Transport::Http(Connection::new()),
            Channel::Actors => Transport::Shared(Connection::new()),
        };
        Arc::new(Self { capacity: Capacity::new(), transport, waiting: AtomicUsize::new(0) })
    }
}

/// Counts a call until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn count(counter: &'a AtomicUsize) -> Self {
        counter.fetch_add(1, Ordering::Relaxed);
        Self(counter)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn check_size(body: &Bytes) -> Result<(), Failure> {
    if body.len() > MESSAGE_BYTES_MAX { Err(Failure::Refused(message::too_large("request"))) } else { Ok(()) }
}

/// Builds the headers of a request. The host name is a placeholder, because the connection is open already.
fn request(route: &str, accept: &'static str) -> Result<Request<()>, Failure> {
    Request::post(["http://node", PATH_PREFIX, route].concat())
        .header(CONTENT_TYPE, HeaderValue::from_static(MSGPACK))
        .header(ACCEPT, HeaderValue::from_static(accept))
        .body(())
        .map_err(|_| {
            Failure::Unsent(format!("the route {route:?} is not a valid path; use letters, digits and underscores"))
        })
}

/// Reads a whole response, and turns its status into an answer or a failure.
async fn read_outcome(response: Response<RecvStream>) -> Result<Bytes, Failure> {
    let kind = Kind::of_status(response.status());
    let body = message::read_body(response.into_body()).await.map_err(Failure::broken)?;
    kind.outcome(body.ok_or_else(|| Failure::Broken(message::too_large("answer")))?)
}
