//! `bench shards`: a drain on three primaries of a Valkey Cluster, beside one on a single server.
//!
//! A relay limits the bytes that each server receives, so the servers bound the drain and not this machine's cores.

use super::options::{BackendName, Common};
use super::rig::{GRACE, KIND, PATIENCE, counting_handler, payload, rate, submit_each};
use super::{BenchResult, machine, verify};
use leasehold::{Node, RedisOptions};
use leasehold_backend::{Clock, SystemClock, SystemEntropy};
use leasehold_redis::RedisBackend;
use leasehold_services::{Flavour, Redis, RedisConfig, ValkeyCluster, wait_for};
use serde_json::json;
use std::num::{NonZeroU32, NonZeroUsize};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

/// The lateness of a timer that the relay makes up for.
const SLACK: Duration = Duration::from_millis(2);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    common: Common,
    /// Executions of each drain.
    #[arg(long, default_value = "20000")]
    executions: NonZeroUsize,
    /// Slots of the worker.
    #[arg(long, default_value = "1024")]
    slots: NonZeroU32,
    /// The KiB that each server receives in a second. Far below the number of slots, commits time out.
    #[arg(long, default_value = "1024")]
    kib_per_s: NonZeroU32,
}

/// The limit of one server, over all its connections.
#[derive(Default)]
struct Limit {
    clock: SystemClock,
    /// The time that a KiB takes, once the drain has begun.
    kib: OnceLock<Duration>,
    free_at: Mutex<Duration>,
}

impl Limit {
    /// Starts a relay that ends with the runtime. Returns its port.
    async fn before(self: Arc<Self>, server: &Redis) -> BenchResult<u16> {
        let (listener, target) = (TcpListener::bind("127.0.0.1:0").await?, server.port());
        let port = listener.local_addr()?.port();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // An error closes the connection, which its client reports.
                tokio::spawn(self.clone().relay(client, target));
            }
        });
        Ok(port)
    }

    async fn relay(self: Arc<Self>, mut client: TcpStream, port: u16) -> std::io::Result<()> {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((mut requests, mut to_client), (mut answers, mut to_server)) = (client.split(), server.split());
        let up = async {
            let mut buffer = vec![0; 16 << 10];
            while let length @ 1.. = requests.read(&mut buffer).await? {
                if let Some(kib) = self.kib.get() {
                    let mut free_at = self.free_at.lock().await;
                    *free_at = self.clock.monotonic().saturating_sub(SLACK).max(*free_at) + *kib * length as u32 / 1024;
                    // tidy: sleep because the delay is what it imitates
                    self.clock.sleep_until(*free_at).await;
                }
                to_server.write_all(&buffer[..length]).await?;
            }
            to_server.shutdown().await
        };
        tokio::try_join!(up, tokio::io::copy(&mut answers, &mut to_client)).map(drop)
    }
}

/// Runs the bench. Fails unless every execution has ended exactly once.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    if args.common.backend != BackendName::Redis {
        return Err("this bench is for --backend redis".into());
    }
    let mut report = args.common.report("shards");
    let config = RedisConfig { flavour: Flavour::Valkey, durable: true, ..RedisConfig::default() };
    let one = drain(args, &[Redis::start(&config)?]).await?;
    let three = drain(args, &ValkeyCluster::start(&config)?.nodes()[..3]).await?;
    let parameters = [("slots", json!(args.slots)), ("kib_per_s", json!(args.kib_per_s))];
    report.add("one_per_s", one, "1/s", &parameters);
    report.add("three_per_s", three, "1/s", &parameters);
    report.add("three_by_one", three / one, "ratio", &[("aim", json!(2.5))]);
    report.note(&format!("load {}", machine::load()));
    report.verdict()
}

/// Makes a primary known under the port of its relay, to all primaries.
fn announce(primary: &Redis, port: u16, all: &[Redis]) -> BenchResult<()> {
    primary.command(&["CONFIG", "SET", "cluster-announce-port", &port.to_string()])?;
    for other in all {
        let knows = |nodes| format!("{nodes:?}").contains(&format!(":{port}@")).then_some(());
        let known = wait_for(GRACE, || other.command(&["CLUSTER", "NODES"]).map(knows))?;
        known.ok_or("a primary does not learn the port of a relay")?;
    }
    Ok(())
}

async fn drain(args: &Args, primaries: &[Redis]) -> BenchResult<f64> {
    let (mut limits, mut port) = (Vec::new(), 0);
    for primary in primaries {
        let limit = Arc::<Limit>::default();
        port = limit.clone().before(primary).await?;
        limits.push(limit);
        if primaries.len() > 1 {
            announce(primary, port, primaries)?;
        }
    }
    let backend = Arc::new(RedisBackend::open(RedisOptions::new(format!("redis://127.0.0.1:{port}"))).await?);
    let node = Node::builder().backend(backend.clone()).open().await?;
    let (client, count, entropy) = (node.client(), args.executions.get(), SystemEntropy::default());
    submit_each(&client, count, |_| client.submit(KIND, payload(&entropy))).await?;
    for limit in &limits {
        limit.kib.get_or_init(|| Duration::from_secs(1) / args.kib_per_s.get());
    }
    let ((handler, all_started), clock) = (counting_handler(count), SystemClock::default());
    let began = clock.monotonic();
    let worker = node.worker("bench").slots(args.slots.get()).on(KIND, handler).start().await?;
    tokio::time::timeout(PATIENCE, all_started.notified()).await?;
    worker.drain(GRACE).await;
    let rate = rate(count, clock.monotonic().saturating_sub(began));
    verify::all_ended_once(&*backend, node.engine().env().options.partitions.num_flow_partitions, count, 0).await?;
    node.shutdown().await;
    Ok(rate)
}
