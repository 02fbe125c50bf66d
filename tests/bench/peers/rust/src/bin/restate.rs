//! Measures Restate with its Rust SDK: submissions, the drain of their backlog, ten steps, and virtual objects.
//!
//! This process is caller and service. `offline.sh` starts the server.

use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, CONTENT_TYPE};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use measure::{Args, CALLERS, CALLS_FOR, Figure, Outcome, Payload, WARM_CALLS_FOR, calls, expect, warm_calls};
use restate_sdk::prelude::*;
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;
use tokio::sync::{Mutex, RwLock};

const INGRESS: &str = "http://127.0.0.1:8080";
const ADMIN: &str = "http://127.0.0.1:9070";

const STEPS: u32 = 10;
const HOT_MESSAGES: usize = 500;
const PATIENCE: Duration = Duration::from_secs(30);

/// The limit of concurrent invocations that `offline.sh` gives the fastest setting.
const SLOTS: usize = 256;

/// The handlers `job` and `hold` wait while it is locked for writing, so that a backlog forms.
static GATE: RwLock<()> = RwLock::const_new(());

/// The number of jobs that have started, and the time of the last start.
static ENTERED: Mutex<(usize, Option<Instant>)> = Mutex::const_new((0, None));

/// The text of a new state. A handler that runs again must store the same.
static FIRST_TEXT: LazyLock<Payload> = LazyLock::new(Payload::random);

struct Bench;

#[restate_sdk::service]
impl Bench {
    #[handler]
    async fn job(&self, _context: Context<'_>, payload: Json<Payload>) -> Result<(), HandlerError> {
        payload.0.check()?;
        let mut entered = ENTERED.lock().await;
        *entered = (entered.0 + 1, Some(Instant::now()));
        drop(entered);
        drop(GATE.read().await);
        Ok(())
    }

    #[handler]
    async fn ten(&self, context: Context<'_>, payload: Json<Payload>) -> Result<(), HandlerError> {
        payload.0.check()?;
        for step in 0..STEPS {
            context.run(|| async move { Ok(step) }).name(format!("step-{step}")).await?;
        }
        Ok(())
    }
}

struct Counter;

#[restate_sdk::object]
impl Counter {
    #[handler]
    async fn add(&self, context: ObjectContext<'_>) -> Result<u64, HandlerError> {
        let next = context.get::<u64>("count").await?.unwrap_or(0) + 1;
        context.set("count", next);
        Ok(next)
    }

    /// Counts a call in a state of 1 KiB.
    #[handler]
    async fn update(&self, context: ObjectContext<'_>) -> Result<u64, HandlerError> {
        let stored = context.get::<Json<(u64, Payload)>>("profile").await?;
        let (count, payload) = stored.map_or_else(|| (0, FIRST_TEXT.clone()), |stored| stored.0);
        context.set("profile", Json((count + 1, payload)));
        Ok(count + 1)
    }

    #[handler]
    async fn hold(&self, _context: ObjectContext<'_>) -> Result<(), HandlerError> {
        drop(GATE.read().await);
        Ok(())
    }
}

/// A client of the server. The SDK's own needs `reqwest`, which would take more of the processor from the server.
struct Restate(Client<HttpConnector, Full<Bytes>>);

impl Restate {
    /// Starts the services, registers them, and waits until every partition serves.
    async fn connect(args: &Args) -> Outcome<Self> {
        let socket = TcpSocket::new_v4()?;
        // The SDK leaves Nagle's algorithm on. Its connections inherit this option from the listener.
        socket.set_nodelay(args.fastest)?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        let deployment = json!({ "uri": format!("http://{}", socket.local_addr()?) });
        let endpoint = Endpoint::builder().bind(Bench).bind(Counter).build();
        tokio::spawn(HttpServer::new(endpoint).serve(socket.listen(1024)?));

        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let restate = Self(Client::builder(TokioExecutor::new()).build(connector));
        eventually(async || restate.post(format!("{ADMIN}/deployments"), Some(&deployment)).await.map(drop)).await?;
        restate.settled(0).await?;
        Ok(restate)
    }

    /// Posts JSON or nothing, and returns the answer.
    async fn post(&self, url: String, body: Option<&impl Serialize>) -> Outcome<Bytes> {
        let request = Request::post(&url).header(ACCEPT, "application/json");
        let request = match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(serde_json::to_vec(body)?.into())?,
            None => request.body(Full::default())?,
        };
        let (head, answer) = self.0.request(request).await?.into_parts();
        let answer = answer.collect().await?.to_bytes();
        if !head.status.is_success() {
            return Err(format!("{url}: {} {}", head.status, String::from_utf8_lossy(&answer)).into());
        }
        Ok(answer)
    }

    async fn bench(&self, path: &str, payload: &Payload) -> Outcome<()> {
        self.post(format!("{INGRESS}/Bench/{path}"), Some(payload)).await.map(drop)
    }

    async fn counter(&self, key: &str, path: &str) -> Outcome<Bytes> {
        self.post(format!("{INGRESS}/Counter/{key}/{path}"), None::<&()>).await
    }

    /// Increments a counter, and fails unless it returns the expected count.
    async fn add(&self, key: &str, expected: usize) -> Outcome<()> {
        expect(key, serde_json::from_slice(&self.counter(key, "add").await?)?, expected)
    }

    /// Waits until exactly so many jobs have run, and the store has no open invocation.
    async fn settled(&self, jobs: usize) -> Outcome<()> {
        let query =
            json!({ "query": "SELECT count(*) AS open FROM sys_invocation_status WHERE status <> 'completed'" });
        eventually(async || {
            expect_started(jobs).await?;
            let answer: Value = serde_json::from_slice(&self.post(format!("{ADMIN}/query"), Some(&query)).await?)?;
            let open = answer["rows"][0]["open"].as_u64().ok_or_else(|| format!("no count in {answer}"))?;
            expect("open invocations", open.try_into()?, 0)
        })
        .await
    }
}

async fn expect_started(jobs: usize) -> Outcome<()> {
    expect("started jobs", ENTERED.lock().await.0, jobs)
}

/// Repeats an attempt until it succeeds, and returns its last error after 30 seconds.
async fn eventually(attempt: impl AsyncFn() -> Outcome<()>) -> Outcome<()> {
    let began = Instant::now();
    loop {
        let outcome = attempt().await;
        if outcome.is_ok() || began.elapsed() > PATIENCE {
            return outcome;
        }
        // tidy: sleep because the server signals neither its start nor its last completion
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// By default Restate starts each invocation at once, so there is no backlog to drain.
async fn submit_only(restate: &Restate, args: &Args) -> Outcome<()> {
    let (figure, all) = warm_calls(args, async |payload| restate.bench("job/send", payload).await).await?;
    restate.settled(all).await?;
    figure.print("submit");
    Ok(())
}

/// Jobs that wait at the gate fill all slots. They are not counted, and the submissions behind them form the backlog.
async fn submit_and_drain(restate: &Restate, args: &Args) -> Outcome<()> {
    let send = async |payload: &Payload| restate.bench("job/send", payload).await;
    let warm = calls(args.warm_up(), WARM_CALLS_FOR, CALLERS, send).await?.finished;
    restate.settled(warm).await?;

    let closed = GATE.write().await;
    calls(SLOTS, Duration::MAX, CALLERS, send).await?;
    eventually(async || expect_started(warm + SLOTS).await).await?;
    let submitted = calls(args.count, CALLS_FOR, CALLERS, send).await?;
    expect_started(warm + SLOTS).await?;

    // Only a slow query shows the completions, so the clock stops at the last handler.
    let began = Instant::now();
    drop(closed);
    restate.settled(warm + SLOTS + submitted.finished).await?;
    let ended = ENTERED.lock().await.1.ok_or("no job has run")?;
    submitted.print("submit");
    Figure { time: ended - began, ..submitted }.print("drain");
    Ok(())
}

async fn counters(restate: &Restate, args: &Args) -> Outcome<()> {
    let (used, asked) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let new_key = async |_: &Payload| restate.add(&format!("key-{}", used.fetch_add(1, Ordering::Relaxed)), 1).await;
    let same_key = async |_: &Payload| restate.add("warm", asked.fetch_add(1, Ordering::Relaxed) + 1).await;
    calls(args.warm_up(), WARM_CALLS_FOR, CALLERS, new_key).await?;

    if args.wants("keys") {
        calls(args.count, CALLS_FOR, CALLERS, new_key).await?.print("keys");
    }
    if args.wants("ask") {
        calls(args.count, CALLS_FOR, 1, same_key).await?.print("ask");
    }
    if args.wants("hot") {
        let messages = args.count.min(HOT_MESSAGES);
        let closed = GATE.write().await;
        restate.counter("hot", "hold/send").await?;
        calls(messages - 1, Duration::MAX, CALLERS, async |_| restate.counter("hot", "add/send").await.map(drop))
            .await?;

        let began = Instant::now();
        drop(closed);
        restate.add("hot", messages).await?;
        Figure::since(began, messages).print("hot");
    }
    Ok(())
}

/// Measures updates of one key from several callers, and checks its count.
async fn updates(restate: &Restate, args: &Args, name: &str, callers: usize) -> Outcome<()> {
    let update = async |_: &Payload| restate.counter(name, "update").await.map(drop);
    let warm = calls(args.warm_up(), WARM_CALLS_FOR, callers, update).await?;
    let figure = calls(args.count, CALLS_FOR, callers, update).await?;
    let count = serde_json::from_slice(&restate.counter(name, "update").await?)?;
    expect(name, count, warm.finished + figure.finished + 1)?;
    figure.print(name);
    Ok(())
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let args = Args::read()?;
    let restate = Restate::connect(&args).await?;

    if args.wants("steps") {
        warm_calls(&args, async |payload| restate.bench("ten", payload).await).await?.0.print("steps");
    }
    if args.wants("submit") || args.wants("drain") {
        if args.fastest { submit_and_drain(&restate, &args).await? } else { submit_only(&restate, &args).await? }
    }
    if ["ask", "hot", "keys"].into_iter().any(|figure| args.wants(figure)) {
        counters(&restate, &args).await?;
    }
    for (name, callers) in [("update", 1), ("updates", 64)] {
        if args.wants(name) {
            updates(&restate, &args, name, callers).await?;
        }
    }
    Ok(())
}
