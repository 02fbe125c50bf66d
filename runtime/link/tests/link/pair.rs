//! Two nodes on pipes, and a handler with a route for each behaviour.

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use leasehold_link::{
    Answer, Channel, Closer, Connections, Endpoint, Failure, Handler, Link, MESSAGE_BYTES_MAX, Network, Pipes,
};
use leasehold_platform::{Clock, ManualClock, SeededEntropy};
use std::convert::Infallible;
use std::fmt::Debug;
use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use uuid::Uuid;

pub const A: NodeId = NodeId::from_uuid(Uuid::from_u128(0xa));
pub const B: NodeId = NodeId::from_uuid(Uuid::from_u128(0xb));
pub const WAIT_MS: u64 = 250;
pub const HELLO: Bytes = Bytes::from_static(b"hello");

/// One channel of each protocol.
pub const CHANNELS: [Channel; 2] = [Channel::Data, Channel::Actors];

pub type Call = JoinHandle<Result<Bytes, Failure>>;

pub fn endpoint(network: Arc<dyn Network>, clock: Arc<dyn Clock>, node: NodeId) -> Endpoint {
    let entropy = Arc::new(SeededEntropy::new(node.as_uuid().as_u128() as u64));
    Endpoint { network, clock, entropy, store: Uuid::from_u128(1), node, secret: b"the secret".as_slice().into() }
}

pub fn link(caller: Endpoint, peer: NodeId, address: &str) -> Arc<Link> {
    Arc::new(Link::new(caller, peer, address.into(), Duration::from_millis(WAIT_MS)))
}

/// The counters of the handler.
pub struct Seen {
    requests: AtomicUsize,
    items: AtomicUsize,
    /// Each permit lets one request to `held` answer.
    pub release: Semaphore,
    /// Every living answer holds a clone.
    alive: Arc<()>,
}

impl Seen {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { requests: 0.into(), items: 0.into(), release: Semaphore::new(0), alive: Arc::new(()) })
    }

    pub fn requests(&self) -> usize {
        self.requests.load(SeqCst)
    }

    pub fn items(&self) -> usize {
        self.items.load(SeqCst)
    }

    pub fn alive(&self) -> usize {
        Arc::strong_count(&self.alive) - 1
    }

    pub fn handler(self: &Arc<Self>) -> Handler {
        let seen = self.clone();
        Arc::new(move |caller, route, body| {
            seen.requests.fetch_add(1, SeqCst);
            let alive = seen.alive.clone();
            match seen.clone().answer(caller, route, body) {
                Answer::One(one) => Answer::One(one.inspect(move |_| drop(alive)).boxed()),
                Answer::Many(many) => Answer::Many(many.inspect(move |_| drop(alive.clone())).boxed()),
            }
        })
    }

    fn answer(self: Arc<Self>, caller: NodeId, route: &str, body: Bytes) -> Answer {
        let now = |outcome| Answer::One(ready(outcome).boxed());
        match route {
            "echo" => now(Ok(body)),
            "caller" => now(Ok(caller.to_string().into())),
            "long" => now(Ok(pattern(2 << 20))),
            "huge" => now(Ok(vec![0; MESSAGE_BYTES_MAX + 1].into())),
            "panic" => panic!("the handler panics on purpose"),
            "held" => Answer::One(Box::pin(async move {
                self.release.acquire().await.map_err(|_| "too late")?.forget();
                Ok(HELLO)
            })),
            "sizes" => Answer::Many(stream::iter(SIZES).map(pattern).boxed()),
            "once" => Answer::Many(stream::iter([body]).chain(stream::pending()).boxed()),
            "endless" => {
                Answer::Many(stream::repeat(body).inspect(move |_| _ = self.items.fetch_add(1, SeqCst)).boxed())
            }
            _ => now(Err(format!("no route {route}"))),
        }
    }
}

pub const SIZES: [usize; 6] = [0, 1, 16 << 10, (16 << 10) + 1, 3 << 20, 0];

pub fn pattern(length: usize) -> Bytes {
    let period: Vec<u8> = (0..251).collect();
    Bytes::from(period.repeat(length / 251 + 1)).slice(..length)
}

/// Node A at "a" with a link to node B, which serves at "b".
pub struct Pair {
    pub clock: Arc<ManualClock>,
    pub pipes: Pipes,
    pub a: Endpoint,
    pub b: Endpoint,
    pub link: Arc<Link>,
    /// The channel of `echo` and `spawn`.
    pub channel: Channel,
    pub seen: Arc<Seen>,
    pub server: JoinHandle<Infallible>,
    pub closer: Closer,
}

impl Pair {
    pub fn new() -> Self {
        Self::on(Channel::Data)
    }

    pub fn on(channel: Channel) -> Self {
        let clock = Arc::new(ManualClock::new(TimestampMs(0)));
        let pipes = Pipes::new(clock.clone());
        let (a, b) = (endpoint(pipes.at("a"), clock.clone(), A), endpoint(pipes.at("b"), clock.clone(), B));
        let seen = Seen::new();
        let closer = Closer::default();
        let (mut connections, served, handler) = (Connections::new(closer.clone()), b.clone(), seen.handler());
        let server = tokio::spawn(async move { connections.serve(served, handler).await });
        Self { link: link(a.clone(), B, "b"), channel, clock, pipes, a, b, seen, server, closer }
    }

    pub async fn connected() -> Self {
        Self::connected_on(Channel::Data).await
    }

    pub async fn connected_on(channel: Channel) -> Self {
        let pair = Self::on(channel);
        pair.echo().await.unwrap();
        settle().await;
        pair
    }

    pub async fn echo(&self) -> Result<Bytes, Failure> {
        self.link.call(self.channel, "echo", HELLO).await
    }

    pub fn spawn(&self, route: &'static str, body: Bytes) -> Call {
        let (link, channel) = (self.link.clone(), self.channel);
        tokio::spawn(async move { link.call(channel, route, body).await })
    }

    /// Moves the clock between two moments at which all tasks wait.
    pub async fn advance(&self, ms: u64) {
        settle().await;
        self.clock.advance(ms);
        settle().await;
    }
}

/// Returns when all tasks wait. A paused runtime fires its timers only then.
pub async fn settle() {
    drop(tokio::time::timeout(Duration::from_millis(1), pending::<()>()).await);
}

/// Returns the outcome of a call that needs no further time to end.
pub async fn ended(call: Call) -> Result<Bytes, Failure> {
    tokio::time::timeout(Duration::from_millis(1), call).await.expect("the call still waits").unwrap()
}

#[track_caller]
pub fn assert_unsent<T: Debug>(outcome: Result<T, Failure>, words: &str) {
    assert!(matches!(&outcome, Err(Failure::Unsent(text)) if text.contains(words)), "{outcome:?}");
}

#[track_caller]
pub fn assert_broken<T: Debug>(outcome: Result<T, Failure>) {
    assert!(matches!(outcome, Err(Failure::Broken(_))), "{outcome:?}");
}
