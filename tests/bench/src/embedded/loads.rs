//! The loads of `bench embedded`.
//!
//! This file uses only the public API of 0.6.0 and nothing else of the bench, so it also compiles against that release.

use leasehold::worker::PayloadBytes;
use leasehold::{HandlerError, Live, LiveActor, LiveContext, Method, Node};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PAYLOAD_BYTES: usize = 1024;
const BULK: usize = 500;
const CALLERS: usize = 16;
const TIMEOUT: Duration = Duration::from_mins(1);

/// Measures each load after a warm-up of a quarter of its size. Returns names and rates. A size of 0 skips its load.
pub async fn measure(node: &Node, tasks: usize, asks: usize) -> Outcome<Vec<(&'static str, f64)>> {
    let mut rates = Vec::new();
    if tasks > 0 {
        drain(node, tasks.div_ceil(4)).await?;
        rates.push(("drain_per_s", drain(node, tasks).await?));
    }

    if asks > 0 {
        node.live_actor().method(ADD, add).start()?;
        ask(node, "warm", CALLERS, asks.div_ceil(4)).await?;
        rates.push(("asks_of_one_key_per_s", ask(node, "one", 1, asks).await?));
        rates.push(("asks_of_16_keys_per_s", ask(node, "many", CALLERS, asks).await?));
    }
    Ok(rates)
}

/// Submits a backlog, and drains it with a default worker until the last completion is stored.
async fn drain(node: &Node, count: usize) -> Outcome<f64> {
    let client = node.client();
    for first in (0..count).step_by(BULK) {
        let submissions = (first..count.min(first + BULK)).map(|_| client.submit("job", vec![7; PAYLOAD_BYTES]));
        for response in client.submit_many(submissions.collect::<Vec<_>>()).await {
            response?;
        }
    }

    let started = Arc::new(AtomicUsize::new(0));
    let all_started = Arc::new(Notify::new());
    let handler = {
        let started = started.clone();
        let all_started = all_started.clone();
        move |_: PayloadBytes| {
            if started.fetch_add(1, Ordering::Relaxed) + 1 == count {
                all_started.notify_one();
            }
            ready(Ok::<_, HandlerError>(()))
        }
    };

    let began = Instant::now();
    let worker = node.worker("bench").on("job", handler).start().await?;
    all_started.notified().await;
    let report = worker.drain(TIMEOUT).await;
    let rate = count as f64 / began.elapsed().as_secs_f64();

    let started = started.load(Ordering::Relaxed);
    if started != count || report.given_back > 0 || report.stuck > 0 {
        return Err(format!("{count} tasks started {started} times: {report:?}").into());
    }
    Ok(rate)
}

struct Counter(usize);

const ADD: Method<Counter, (), usize> = Method::new("add");

impl LiveActor for Counter {
    const NAME: &str = "counter";

    fn start(_: &mut LiveContext<Self>) -> impl Future<Output = Outcome<Self>> {
        ready(Ok(Self(0)))
    }
}

fn add(me: &mut Live<Counter>, (): ()) -> Ready<Outcome<usize>> {
    me.0 += 1;
    ready(Ok(me.0))
}

/// Each caller asks its own key, one message at a time.
async fn ask(node: &Node, key_prefix: &str, callers: usize, count: usize) -> Outcome<f64> {
    let each = count.div_ceil(callers);
    let began = Instant::now();
    let mut running = JoinSet::new();
    for caller in 0..callers {
        let counter = node.client().live(Counter::at(format!("{key_prefix}-{caller}")));
        running.spawn(async move {
            for expected in 1..=each {
                let reply = counter.ask(ADD, ()).timeout(TIMEOUT).await?;
                if reply != expected {
                    return Err(format!("a counter replied {reply} to ask number {expected}").into());
                }
            }
            Ok(())
        });
    }

    running.join_all().await.into_iter().collect::<Outcome<()>>()?;
    Ok((each * callers) as f64 / began.elapsed().as_secs_f64())
}
