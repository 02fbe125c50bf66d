//! Relays the requests of one client or worker, and applies faults.
//!
//! While the server's clock stands, no poll would end there. So the proxy holds each poll, and asks the server
//! without waiting once in each round. The stage thereby knows when a worker has found no work.

use super::server::items;
use super::table::Fault;
use super::throttle::Throttler;
use super::world::{Phase, State, World};
use super::{Verdict, brief};
use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full};
use hyper::body::Incoming;
use hyper::header::{ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HOST, TRANSFER_ENCODING};
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo};
use leasehold_client::core::handle::BackendTag;
use leasehold_client::wire::exchange::{self, Completion};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

/// The path under which the proxy serves the API, so that every scenario checks that an SDK keeps its URL's prefix.
const PREFIX: &str = "/internal/jobs";

const POLL: &str = "POST poll-tasks";

/// The wait of a poll that names none.
const POLL_WAIT_MS: u64 = 30_000;

/// The reclaim limit of a task without terms.
const RECLAIMS_DEFAULT: u64 = 10;

type Reply = Response<Either<Full<Bytes>, Incoming>>;

/// Any error closes the connection without an answer.
type Relayed<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// A listening proxy. Dropping it closes all its connections.
pub struct Proxy {
    pub url: String,
    _serving: AbortOnDropHandle<std::io::Result<()>>,
}

/// The UUIDs of the executions whose next write or report loses its answer.
pub type Targets = Arc<Mutex<HashSet<String>>>;

/// The source of a proxy's faults. It holds polls only for a script.
pub enum Faults {
    Scripted,
    /// Breaks one request in ten.
    Chance(Box<Mutex<StdRng>>),
    Aimed(Targets),
    /// Responds to every request with a 429 while the flag is set.
    Overload(Arc<AtomicBool>),
}

impl Faults {
    pub fn by_chance(seed: u64) -> Self {
        Self::Chance(Box::new(Mutex::new(StdRng::seed_from_u64(seed))))
    }
}

struct Relay {
    world: Arc<World>,
    /// The name of the worker, or none for a client.
    worker: Option<String>,
    faults: Faults,
    upstream: Client<HttpConnector, Full<Bytes>>,
}

impl Proxy {
    pub async fn start(world: &Arc<World>, worker: Option<&str>, faults: Faults) -> Verdict<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(|error| error.to_string())?;
        let url = format!("http://{}{PREFIX}", listener.local_addr().map_err(|error| error.to_string())?);
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let relay = Arc::new(Relay {
            world: world.clone(),
            worker: worker.map(str::to_owned),
            faults,
            upstream: Client::builder(TokioExecutor::new()).build(connector),
        });
        Ok(Self { url, _serving: AbortOnDropHandle::new(tokio::spawn(serve(listener, relay))) })
    }
}

async fn serve(listener: TcpListener, relay: Arc<Relay>) -> std::io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (socket, relay) = (listener.accept().await?.0, relay.clone());
        socket.set_nodelay(true)?;
        let service = service_fn(move |request| relay.clone().serve(request));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
        while connections.try_join_next().is_some() {}
    }
}

/// A request that has been read.
struct Asked {
    head: Parts,
    bytes: Bytes,
    /// Its method and the last part of its path. A batch has one such route for each item.
    routes: Vec<String>,
    /// Those of an exchange.
    completions: Vec<Completion>,
}

impl Asked {
    async fn read(request: Request<Incoming>) -> Relayed<Self> {
        let (mut head, body) = request.into_parts();
        head.uri = head.uri.to_string().strip_prefix(PREFIX).ok_or("the request lacks the path prefix")?.parse()?;
        let bytes = body.collect().await?.to_bytes();
        for name in [HOST, CONTENT_LENGTH, TRANSFER_ENCODING, ACCEPT_ENCODING] {
            head.headers.remove(name);
        }
        let mut completions = Vec::new();
        let routes = match head.uri.path().rsplit('/').next().unwrap_or_default() {
            "batch" | "exchange" => {
                let batch: Value = serde_json::from_slice(exchange::split(&bytes).0)?;
                completions = serde_json::from_value::<Vec<Completion>>(json!(items(&batch["completions"])))?;
                let names = items(&batch["items"]).iter().filter_map(Value::as_object).flat_map(|item| item.keys());
                let names = completions.iter().map(|_| "complete").chain(names.map(String::as_str));
                names.map(|name| route(&Method::POST, name)).collect()
            }
            last => vec![route(&head.method, last)],
        };
        Ok(Self { head, bytes, routes, completions })
    }

    /// Removes the targets that it concerns. A poll is spared, because its tasks would wait for their leases to lapse.
    fn hits(&self, targets: &Targets) -> bool {
        let stores = [BackendTag::Memory, BackendTag::Sqlite, BackendTag::Postgres];
        let commands = self.completions.iter().flat_map(|one| stores.map(|store| one.clone().command(None, store)));
        let completed: Vec<_> = commands.flatten().map(|command| command.execution_id).collect();
        let text = format!("{} {completed:?} {}", self.head.uri, String::from_utf8_lossy(&self.bytes));
        let is_write = self.head.method == Method::POST && !self.has(POLL);
        is_write && targets.lock().unwrap().extract_if(|uuid| text.contains(uuid.as_str())).count() > 0
    }

    fn is_exchange(&self) -> bool {
        self.head.uri.path() == exchange::PATH
    }

    fn has(&self, route: &str) -> bool {
        self.routes.iter().any(|own| own == route)
    }
}

/// Gives one name to the routes among which an SDK may choose.
fn route(method: &Method, name: &str) -> String {
    let name = match name {
        "poll_tasks" | "claim" => "poll-tasks",
        "write_steps" => "steps",
        "finish_messages" => "finish",
        "bulk" => "executions",
        "spend" => "usage",
        other => other,
    };
    format!("{method} {name}")
}

fn reply(status: u16, body: &Value) -> Relayed<Reply> {
    let body = Either::Left(Full::from(body.to_string()));
    Ok(Response::builder().status(status).header(CONTENT_TYPE, "application/json").body(body)?)
}

fn refusal(status: u16) -> Relayed<Reply> {
    let code = if status == 401 { "unauthorized" } else { "transport" };
    reply(status, &json!({"error": "the proxy refuses this", "code": code, "retryable": status != 401}))
}

/// Returns the tasks in the answer to a poll, a batch or an exchange. Each has the members that [`claimed`] reads.
fn tasks(body: &[u8]) -> Relayed<Vec<Value>> {
    let (head, payloads) = exchange::split(body);
    let answer: Value = serde_json::from_slice(head)?;
    let polled = items(&answer["items"]).iter().find(|item| item["outcome"] == "polled");
    let poll = polled.map_or(&answer, |item| &item["answer"]);
    if !poll.is_array() {
        return Ok(items(&poll["tasks"]).to_vec());
    }
    let (tasks, _) = exchange::unpack(serde_json::from_str(&poll.to_string())?, payloads)?;
    let tasks = tasks.iter().map(|task| {
        json!({
            "execution_id": task.claimed.execution_id, "lease_id": task.claimed.lease_id,
            "lease_reclaim_count": task.lease_reclaim_count, "terms": task.terms,
        })
    });
    Ok(tasks.collect())
}

impl Relay {
    fn phase(&self, state: &State) -> Phase {
        self.worker.as_ref().map_or(Phase::Working, |name| state.workers[name].phase)
    }

    fn note(&self, asked: &Asked, outcome: impl std::fmt::Display) {
        let (party, routes) = (self.worker.as_deref().unwrap_or("client"), asked.routes.join(", "));
        self.world.traffic.push(format!("{party}: {routes}: {outcome}"));
    }

    async fn serve(self: Arc<Self>, request: Request<Incoming>) -> Relayed<Reply> {
        let asked = Asked::read(request).await?;
        if self.phase(&self.world.state.borrow()) == Phase::Killed {
            return refusal(401);
        }
        if let Faults::Aimed(targets) = &self.faults {
            let reply = self.send(&asked, asked.bytes.clone()).await?.map(Either::Right);
            return if asked.hits(targets) { Err("the answer is lost".into()) } else { Ok(reply) };
        }
        if let Faults::Overload(is_overloaded) = &self.faults {
            if is_overloaded.load(Ordering::Relaxed) {
                self.note(&asked, "429");
                return Ok(Throttler::Proxy.response()?.map(Either::Left));
            }
            self.note(&asked, "relayed");
            return Ok(self.send(&asked, asked.bytes.clone()).await?.map(Either::Right));
        }
        if let Faults::Chance(chance) = &self.faults {
            let roll = chance.lock().unwrap().random_range(0..20);
            self.world.change(|state| state.broken = (state.broken.0 + usize::from(roll < 2), state.broken.1 + 1));
            if roll == 0 {
                return Err("the request is lost".into());
            }
            let reply = self.send(&asked, asked.bytes.clone()).await?.map(Either::Right);
            return if roll == 1 { Err("the answer is lost".into()) } else { Ok(reply) };
        }
        if let Some(throttler) = self.throttler(&asked) {
            self.note(&asked, format!("429 from the {throttler:?}"));
            return Ok(throttler.response()?.map(Either::Left));
        }
        match self.take_fault(&asked, false) {
            Some(Fault::Refuse(_, status)) => refusal(status),
            Some(_) => Err("the request is lost".into()),
            None if asked.routes == [POLL] => self.poll(&asked).await,
            None => Ok(self.forward(&asked, asked.bytes.clone()).await?.0),
        }
    }

    /// Returns the source of the 429 that this request gets, if any.
    fn throttler(&self, asked: &Asked) -> Option<Throttler> {
        self.world.state.borrow().throttle.as_ref()?.refuses(&asked.routes)
    }

    /// Removes the first fault that concerns this request, or its answer.
    fn take_fault(&self, asked: &Asked, of_answer: bool) -> Option<Fault> {
        let fits = |fault: &Fault| {
            asked.has(fault.route()) && matches!(fault, Fault::LoseAnswer(_) | Fault::HoldAnswer(..)) == of_answer
        };
        let mut taken = None;
        self.world.state.send_if_modified(|state| {
            taken = state.faults.iter().position(fits).map(|place| state.faults.remove(place));
            taken.is_some()
        });
        taken.inspect(|fault| self.note(asked, format!("{fault:?}")))
    }

    /// Holds a poll until it gets work, its time is over or its worker ends.
    async fn poll(&self, asked: &Asked) -> Relayed<Reply> {
        let mut poll: Value = serde_json::from_slice(exchange::split(&asked.bytes).0)?;
        let request = if asked.is_exchange() { &mut poll["items"][0]["poll_tasks"]["request"] } else { &mut poll };
        let wait = Duration::from_millis(request["max_wait_ms"].as_u64().unwrap_or(POLL_WAIT_MS));
        let (end, name) = (Instant::now() + wait, self.worker.as_deref().ok_or("a client polls")?);
        request["max_wait_ms"] = 0.into();
        let is_of_actors = poll.to_string().contains("leasehold.actors");
        loop {
            let look = |state: &State| (state.round, self.phase(state));
            let (round, phase) = look(&self.world.state.borrow());
            match phase {
                Phase::Killed => return refusal(401),
                Phase::Stopping => break,
                Phase::Paused => {}
                Phase::Working => {
                    let (reply, is_empty) = self.forward(asked, poll.to_string().into()).await?;
                    if !is_empty {
                        return Ok(reply);
                    }
                    self.world.change(|state| state.worker(name).idle_in[usize::from(is_of_actors)] = round);
                }
            }
            if timeout_at(end, self.world.when(|state| look(state) != (round, phase))).await.is_err() {
                break;
            }
        }
        if asked.is_exchange() {
            return reply(200, &json!({"items": [{"outcome": "polled", "answer": []}]}));
        }
        reply(200, &json!({"tasks": []}))
    }

    async fn send(&self, asked: &Asked, body: Bytes) -> Relayed<Response<Incoming>> {
        let mut head = asked.head.clone();
        head.uri = format!("{}{}", self.world.state.borrow().server, head.uri).parse()?;
        Ok(self.upstream.request(Request::from_parts(head, Full::new(body))).await?)
    }

    /// Returns the server's answer, and true if that is a poll's without work.
    async fn forward(&self, asked: &Asked, body: Bytes) -> Relayed<(Reply, bool)> {
        let response = self.send(asked, body).await?;
        let is_stream = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/"));
        let (head, body) = response.into_parts();
        let (body, bytes) = if is_stream {
            (Either::Right(body), Bytes::new())
        } else {
            let bytes = body.collect().await?.to_bytes();
            (Either::Left(Full::new(bytes.clone())), bytes)
        };
        let is_good = head.status.is_success();
        let tasks = if asked.has(POLL) { tasks(&bytes)? } else { Vec::new() };
        if is_good && tasks.is_empty() && asked.routes == [POLL] {
            return Ok((Response::from_parts(head, body), true));
        }
        self.note(asked, format!("{} {}", head.status.as_u16(), brief(String::from_utf8_lossy(&bytes))));
        let fault = self.take_fault(asked, true);
        if let Some(Fault::HoldAnswer(_, gate)) = &fault {
            self.world.when(|state| state.open.contains(gate)).await;
        }
        let is_lost = fault.is_some();
        if let Some(name) = &self.worker {
            self.world.change(|state| {
                let renewals = asked.routes.iter().filter(|route| *route == "POST renew").count();
                if is_good && !is_lost {
                    state.worker(name).renewals += renewals;
                }
                state.worker(name).has_refused_renewal |=
                    renewals > 0 && String::from_utf8_lossy(&bytes).contains(r#""code":"#);
                state.has_errors |= String::from_utf8_lossy(&bytes).contains(r#""kind":"error""#);
                for task in &tasks {
                    claimed(state, name, task, is_lost);
                }
            });
        }
        if is_lost { Err("the answer is lost".into()) } else { Ok((Response::from_parts(head, body), false)) }
    }
}

fn claimed(state: &mut State, worker: &str, task: &Value, is_lost: bool) {
    let lease = task["lease_id"].as_str().unwrap_or_default().to_owned();
    state.claims += 1;
    // A new run has come to no gate yet.
    state.worker(worker).gates.retain(|(execution, _)| task["execution_id"] != *execution);
    if !is_lost && is_suspect(task) {
        state.suspect_leases.insert(lease.clone());
    }
    if is_lost {
        state.unknown_leases.insert(lease);
    } else {
        state.unknown_leases.remove(&lease);
    }
}

/// Returns true if workers isolate a task: after two reclaims, or after one if it allows no more than two.
fn is_suspect(task: &Value) -> bool {
    let used = task["lease_reclaim_count"].as_u64().unwrap_or_default();
    used >= 2 || (used == 1 && task["terms"]["max_reclaim_count"].as_u64().unwrap_or(RECLAIMS_DEFAULT) <= 2)
}
