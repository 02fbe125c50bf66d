//! A node on a store, the payloads and the handler of the benches.

use super::stores::{Place, Store};
use super::{BenchError, BenchResult, verify};
use bytes::Bytes;
use leasehold::worker::PayloadBytes;
use leasehold::{Client, Node, WorkerBuilder};
use leasehold_actors::cluster::ClusterOptions;
use leasehold_backend::{Backend, Clock, Entropy, SystemClock, SystemEntropy};
use leasehold_contract::EngineResult;
use leasehold_core::partition::fnv1a64;
use leasehold_core::state::PublicState;
use leasehold_sdk::worker::KindHandler;
use leasehold_sdk::{HandlerError, IntoHandler, Outcome, Submission, Submitted};
use leasehold_tests::harness::counted::Counter;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The bytes of a payload.
pub(super) const PAYLOAD_BYTES: usize = 1024;

/// The bytes of them that are the checksum of the others.
const CHECKSUM_BYTES: usize = 8;

/// The kind of all executions.
pub(super) const KIND: &str = "checksum";

/// Callers that submit singly at the same time.
const SINGLE_CALLERS: usize = 256;

/// Callers that submit in bulk at the same time.
const BULK_CALLERS: usize = 4;

/// Executions per call of a bulk submission.
const BULK: usize = 500;

/// Grace period for handlers at shutdown. All of them finish much sooner.
pub(super) const GRACE: Duration = Duration::from_mins(1);

/// The longest wait for the end of any work. Nothing is measured by it.
pub(super) const PATIENCE: Duration = Duration::from_mins(30);

/// A running node with its store at hand.
pub(super) struct Rig {
    pub(super) node: Node,
    pub(super) store: Box<dyn Store>,
    pub(super) backend: Arc<dyn Backend>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) entropy: Arc<dyn Entropy>,
}

impl Rig {
    /// Opens a node with the defaults of the product on a new store.
    ///
    /// # Errors
    ///
    /// Fails on a store error.
    pub(super) async fn fresh(place: &dyn Place) -> BenchResult<Self> {
        Self::open(place.fresh().await?).await
    }

    /// Opens the second node of a new store. The first one saves reads, because it knows that the store was empty.
    pub(super) async fn restarted(place: &dyn Place) -> BenchResult<Self> {
        Self::open(Self::fresh(place).await?.close().await).await
    }

    /// Opens a node with the defaults of the product on a store.
    ///
    /// # Errors
    ///
    /// Fails on a store error.
    pub(super) async fn open(store: Box<dyn Store>) -> BenchResult<Self> {
        Self::open_as(store, None).await
    }

    /// Opens a node on a store, as the member of a cluster if there are settings for one.
    pub(super) async fn open_as(mut store: Box<dyn Store>, cluster: Option<ClusterOptions>) -> BenchResult<Self> {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let backend = store.open(clock.clone()).await?;
        Self::start(store, backend, clock, cluster).await
    }

    /// Opens a node as an application does, with the engine on its own threads. Other rigs share the bench's runtime.
    pub(super) async fn embedded(store: Box<dyn Store>) -> BenchResult<Self> {
        let node = store.builder().open().await?;
        let env = node.engine().env().clone();
        Ok(Self { node, store, backend: env.backend.clone(), clock: env.clock.clone(), entropy: env.entropy.clone() })
    }

    /// Opens a node whose reads and writes are counted by the kind of record.
    pub(super) async fn counted(mut store: Box<dyn Store>) -> BenchResult<(Self, Arc<Counter>)> {
        let (clock, counter) = (Arc::new(SystemClock::default()), Arc::<Counter>::default());
        let backend = counter.before(store.open(clock.clone()).await?);
        Ok((Self::start(store, backend, clock, None).await?, counter))
    }

    async fn start(
        store: Box<dyn Store>,
        backend: Arc<dyn Backend>,
        clock: Arc<dyn Clock>,
        cluster: Option<ClusterOptions>,
    ) -> BenchResult<Self> {
        let entropy: Arc<dyn Entropy> = Arc::new(SystemEntropy::default());
        let node = Node::builder().backend(backend.clone()).clock(clock.clone()).entropy(entropy.clone());
        let node = if let Some(cluster) = cluster { node.cluster(cluster) } else { node };
        let node = node.open().await?;
        Ok(Self { node, store, backend, clock, entropy })
    }

    /// Ends the node; its store stays.
    pub(super) async fn close(self) -> Box<dyn Store> {
        self.node.shutdown().await;
        self.store
    }

    /// Ends the node and removes its store.
    ///
    /// # Errors
    ///
    /// Fails on a store error.
    pub(super) async fn remove(self) -> BenchResult<()> {
        self.close().await.remove().await
    }

    /// Returns the number of partitions of the node.
    pub(super) fn partitions(&self) -> u16 {
        self.node.engine().env().options.partitions.num_flow_partitions
    }

    /// Time since some moment of this process.
    pub(super) fn elapsed(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Lets real time pass.
    pub(super) async fn pause(&self, time: Duration) {
        // tidy: sleep because the node's timers and duties signal nothing
        self.clock.sleep(time).await;
    }

    /// Submits singly from many callers at once; the rate per second.
    ///
    /// # Errors
    ///
    /// The first submission that was refused.
    pub(super) async fn submit_singly(&self, count: usize) -> BenchResult<f64> {
        let payloads = payloads(count, &*self.entropy);
        let shares = shares(payloads, count.div_ceil(SINGLE_CALLERS));
        let began = self.elapsed();
        let callers = shares.into_iter().map(|share| {
            let client = self.node.client();
            tokio::spawn(async move {
                for payload in share {
                    client.submit(KIND, payload).await?;
                }
                Ok::<_, BenchError>(())
            })
        });
        for caller in callers.collect::<Vec<_>>() {
            caller.await??;
        }
        Ok(rate(count, self.elapsed().saturating_sub(began)))
    }

    /// Submits 500 per call from a few callers at once; the rate per second.
    ///
    /// # Errors
    ///
    /// The first submission that was refused.
    pub(super) async fn submit_in_bulk(&self, count: usize) -> BenchResult<f64> {
        let payloads = payloads(count, &*self.entropy);
        let calls = shares(payloads, BULK);
        let share = calls.len().div_ceil(BULK_CALLERS);
        let began = self.elapsed();
        let callers = shares(calls, share).into_iter().map(|calls| {
            let client = self.node.client();
            tokio::spawn(async move {
                for call in calls {
                    let submissions: Vec<_> = call.into_iter().map(|payload| client.submit(KIND, payload)).collect();
                    submit_all(&client, submissions).await?;
                }
                Ok::<_, BenchError>(())
            })
        });
        for caller in callers.collect::<Vec<_>>() {
            caller.await??;
        }
        Ok(rate(count, self.elapsed().saturating_sub(began)))
    }

    /// Drains `count` executions with so many slots; the rate per second from
    /// the worker's start until the last completion is durable.
    ///
    /// # Errors
    ///
    /// Fails on an engine error, or if a handler still runs after the drain.
    pub(super) async fn drain(&self, count: usize, workers: u32) -> BenchResult<f64> {
        self.drain_with(count, workers, 0).await
    }

    /// The same with a worker that claims `prefetch` tasks beyond its slots.
    pub(super) async fn drain_with(&self, count: usize, slots: u32, prefetch: u32) -> BenchResult<f64> {
        let (handler, all_started) = counting_handler(count);
        let began = self.elapsed();
        let worker = self.worker(slots).prefetch(prefetch).on(KIND, handler).start().await?;
        all_started.notified().await;
        // Ends when the last handler's completion is durable.
        let report = worker.drain(GRACE).await;
        let elapsed = self.elapsed().saturating_sub(began);
        if report.given_back > 0 || report.stuck > 0 {
            return Err(format!("the drain left work behind: {report:?}").into());
        }
        Ok(rate(count, elapsed))
    }

    /// A worker of one fleet with so many slots.
    pub(super) fn worker(&self, slots: u32) -> WorkerBuilder {
        self.node.worker("bench").slots(slots)
    }
}

/// Returns the rate of a drain of executions without any policy, on a new store.
pub(super) async fn plain_drain(place: &dyn Place, count: usize, slots: u32) -> BenchResult<f64> {
    plain_drain_with(place, count, slots, 0).await
}

/// The same with a worker that claims `prefetch` tasks beyond its slots.
pub(super) async fn plain_drain_with(place: &dyn Place, count: usize, slots: u32, prefetch: u32) -> BenchResult<f64> {
    let rig = Rig::fresh(place).await?;
    rig.submit_in_bulk(count).await?;
    let rate = rig.drain_with(count, slots, prefetch).await?;
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await?;
    Ok(rate)
}

/// Fails unless the execution has completed.
pub(super) fn completed(outcome: Outcome) -> BenchResult<()> {
    match outcome.public_state {
        PublicState::Completed => Ok(()),
        other => Err(format!("an execution is {}", other.as_str()).into()),
    }
}

/// Sends submissions together and fails on the first refusal.
///
/// # Errors
///
/// The first refusal.
pub(super) async fn submit_all(client: &Client, submissions: Vec<Submission>) -> BenchResult<()> {
    let answers = client.submit_many(submissions).await;
    answers.into_iter().collect::<EngineResult<Vec<Submitted>>>()?;
    Ok(())
}

/// Submits so many executions in order, 500 a call.
pub(super) async fn submit_each(client: &Client, count: usize, one: impl Fn(usize) -> Submission) -> BenchResult<()> {
    for first in (0..count).step_by(BULK) {
        submit_all(client, (first..count.min(first + BULK)).map(&one).collect()).await?;
    }
    Ok(())
}

/// Returns the handler of a drain, and a signal that it has started `count` times.
pub(super) fn counting_handler(count: usize) -> (Arc<dyn KindHandler>, Arc<Notify>) {
    let (left, all_started) = (AtomicUsize::new(count), Arc::new(Notify::new()));
    let signal = all_started.clone();
    let handler = move |payload: PayloadBytes| {
        if left.fetch_sub(1, Ordering::AcqRel) == 1 {
            signal.notify_one();
        }
        std::future::ready(check(&payload.0))
    };
    (handler.into_handler(), all_started)
}

/// Verifies the payload's checksum and returns it twice, as sixteen bytes. Every handler does this.
pub(super) fn check(payload: &Bytes) -> Result<Vec<u8>, HandlerError> {
    let Some((content, checksum)) = payload.split_last_chunk::<CHECKSUM_BYTES>() else {
        return Err(HandlerError::permanent("a payload without a checksum"));
    };
    if fnv1a64(content).to_be_bytes() != *checksum {
        return Err(HandlerError::permanent("a payload with another checksum"));
    }
    Ok([*checksum, *checksum].concat())
}

/// Random bytes with their checksum.
pub(super) fn payload(entropy: &dyn Entropy) -> Bytes {
    let mut bytes = Vec::with_capacity(PAYLOAD_BYTES);
    while bytes.len() < PAYLOAD_BYTES - CHECKSUM_BYTES {
        bytes.extend_from_slice(&entropy.next_u64().to_le_bytes());
    }
    let checksum = fnv1a64(&bytes);
    bytes.extend_from_slice(&checksum.to_be_bytes());
    bytes.into()
}

fn payloads(count: usize, entropy: &dyn Entropy) -> Vec<Bytes> {
    (0..count).map(|_| payload(entropy)).collect()
}

fn shares<T>(items: Vec<T>, each: usize) -> Vec<Vec<T>> {
    let mut items = items.into_iter();
    std::iter::from_fn(|| {
        let share: Vec<_> = items.by_ref().take(each.max(1)).collect();
        (!share.is_empty()).then_some(share)
    })
    .collect()
}

/// Per second.
pub(super) fn rate(count: usize, elapsed: Duration) -> f64 {
    count as f64 / elapsed.as_secs_f64().max(f64::EPSILON)
}

/// In milliseconds.
pub(super) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}
