//! The client: submits, cancels, replays and runs executions, and logs the responses.

mod api;
mod operate;
mod submit;
mod worker;

use super::acks::AckLog;
use super::{Fallible, runtime};
use api::Api;
use leasehold_backend::{Clock, SystemClock, SystemEntropy};
use leasehold_contract::{EngineError, Reads};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::state::PublicState;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};
use std::io::BufRead;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Number of concurrent submitters.
const SUBMITTERS: u64 = 3;

/// Number of concurrent workers.
const WORKERS: u64 = 2;

/// The startup options of a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    /// The file of acknowledgements.
    pub log: PathBuf,
    /// The seed of the client's randomness. It is also part of generated names, so that clients with different seeds do
    /// not collide.
    pub seed: u64,
    /// Flow partitions of the store.
    pub partitions: u16,
    /// Duration of a remote worker's lease, in ms. It is short, so that abandoned executions return within the run.
    pub lease_ttl_ms: u64,
    /// Interval between the submissions of each submitter, in ms.
    pub pace_ms: u64,
    /// Time limit for all acknowledged executions to end after the last fault, in ms.
    pub settle_ms: u64,
}

impl Options {
    /// Those of the process test.
    ///
    /// # Errors
    ///
    /// When the seed is no number.
    pub fn of_kills(log: &str, seed: &str) -> Fallible<Self> {
        let partitions = PartitionConfig::default().num_flow_partitions;
        let (log, seed) = (log.into(), seed.parse()?);
        Ok(Self { log, seed, partitions, lease_ttl_ms: 3000, pace_ms: 20, settle_ms: 180_000 })
    }
}

/// States nothing follows but a replay.
const TERMINAL: [&str; 5] = ["completed", "failed", "cancelled", "expired", "skipped"];

/// State shared by all tasks of the client.
#[derive(Debug)]
struct Load {
    api: Api,
    entropy: SystemEntropy,
    /// Every acknowledged execution.
    ids: Mutex<Vec<ExecutionId>>,
    /// No more load.
    stop: watch::Receiver<bool>,
    options: Options,
}

impl Load {
    fn stopped(&self) -> bool {
        *self.stop.borrow()
    }

    fn remember(&self, id: ExecutionId) {
        self.ids.lock().unwrap_or_else(PoisonError::into_inner).push(id);
    }

    /// One of the last `most` that were acknowledged.
    fn pick(&self, rng: &mut StdRng, most: usize) -> Option<ExecutionId> {
        let ids = self.ids.lock().unwrap_or_else(PoisonError::into_inner);
        let from = ids.len().saturating_sub(most);
        (from < ids.len()).then(|| ids[rng.random_range(from..ids.len())])
    }

    /// A source of randomness of one's own.
    fn rng(&self, who: u64) -> StdRng {
        StdRng::seed_from_u64(self.options.seed.wrapping_mul(31).wrapping_add(who))
    }
}

/// Runs the client until it is told to stop and everything acknowledged has
/// ended.
///
/// # Errors
///
/// When something has not ended in time.
pub fn run(options: Options) -> Fallible {
    let log = Arc::new(AckLog::open(&options.log)?);
    runtime()?.block_on(load(log, options))
}

async fn load(log: Arc<AckLog>, options: Options) -> Fallible {
    let (tell_port, mut port) = watch::channel(0);
    let (tell_stop, stop) = watch::channel(false);
    std::thread::spawn(move || listen(&tell_port, &tell_stop));
    port.changed().await?;
    let api = Api::new(port, log);
    let settle_max = Duration::from_millis(options.settle_ms);
    let load = Arc::new(Load { api, entropy: SystemEntropy::default(), ids: Mutex::default(), stop, options });
    let (settled, over) = watch::channel(false);
    let mut callers = JoinSet::new();
    for number in 0..SUBMITTERS {
        callers.spawn(submit::run(load.clone(), number));
    }
    callers.spawn(operate::cancel(load.clone()));
    callers.spawn(operate::replay(load.clone()));
    let mut workers = JoinSet::new();
    for number in 0..WORKERS {
        workers.spawn(worker::run(load.clone(), number, over.clone()));
    }
    while let Some(ended) = callers.join_next().await {
        ended?;
    }
    let open = settle(&load, settle_max).await;
    settled.send_replace(true);
    while let Some(ended) = workers.join_next().await {
        ended?;
    }
    if open.is_empty() {
        return Ok(());
    }
    Err(format!("{} executions did not end within {settle_max:?}, among them {:?}", open.len(), open.first()).into())
}

/// Hears from the parent: the port of the node that lives, and when to stop.
fn listen(port: &watch::Sender<u16>, stop: &watch::Sender<bool>) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        if let Some(number) = line.strip_prefix("port ").and_then(|text| text.parse().ok()) {
            port.send_replace(number);
        } else if line == "stop" {
            stop.send_replace(true);
        }
    }
    // The parent is gone, and nobody reads what this would lead to.
    std::process::exit(1);
}

/// Waits until everything acknowledged has ended; what has not is returned
/// with its state.
async fn settle(load: &Load, most: Duration) -> Vec<(ExecutionId, PublicState)> {
    let mut api = load.api.clone();
    let clock = SystemClock::default();
    let mut ids = std::mem::take(&mut *load.ids.lock().unwrap_or_else(PoisonError::into_inner));
    ids.sort_unstable();
    ids.dedup();
    loop {
        let mut open = Vec::new();
        for id in ids {
            let state = api.call("read_execution_state", |engine| async move {
                engine.read_execution_state(id).await?.ok_or_else(EngineError::execution_not_found)
            });
            // A refusal is noted by the call. The audit decides if the execution may be gone.
            open.extend(state.await.filter(|state| !TERMINAL.contains(&state.as_str())).map(|state| (id, state)));
        }
        if open.is_empty() || clock.monotonic() > most {
            return open;
        }
        ids = open.into_iter().map(|(id, _)| id).collect();
        api.pause().await;
    }
}
