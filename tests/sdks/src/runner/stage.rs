//! A server with a clock that stands, and the workers and the client of one scenario.
//!
//! The stage *rests* when each lease belongs to a handler at a gate or in a backoff, to a task that waits behind
//! gates, or to no live handler, and the open poll of each worker has found no work since. Only then may the clock
//! move. So no outcome depends on the speed of the machine.

use super::process::{Answer, Driver, Pool, Process};
use super::proxy::{Faults, Proxy};
use super::server::{Server, items};
use super::table::Members;
use super::world::{Phase, State, Worker, World};
use super::{Options, Verdict, waits, within};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::{Instant, timeout};

/// The time at which each scenario begins: 2023-11-14T22:13:20Z.
const START_MS: u64 = 1_700_000_000_000;

/// The most time that passes on the server's clock in one wait.
const UNTIL_MS: u64 = 120_000;

/// The time after which the stage looks again, since the server reports no change by itself.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// The time after which a round begins anew, although a worker has not polled in it.
const ROUND_MAX: Duration = Duration::from_secs(2);

/// Numbers the workers of all scenarios, because they share processes.
static WORKERS: AtomicU64 = AtomicU64::new(1);

/// A worker that has not been joined.
struct Started {
    name: String,
    driver: usize,
    slots: usize,
    prefetches: bool,
    /// A worker with actors has a second poll.
    polls: usize,
    _proxy: Proxy,
}

pub struct Stage<'a> {
    pub world: Arc<World>,
    pub server: Server,
    pub drivers: Vec<Process>,
    /// The driver of the client and of new workers.
    pub driver: usize,
    options: &'a Options,
    workers: Vec<Started>,
    killed: Vec<Started>,
    clients: Proxy,
    /// Holds a port on which nothing listens.
    dead: TcpSocket,
    now_ms: u64,
    /// The leases at the last look.
    leases: Vec<Value>,
    /// The ids of those whose runs wait out a backoff, each with its end.
    backoffs: Vec<(Value, u64)>,
}

/// The leases for which the server does not wait.
#[derive(Default, PartialEq)]
struct Spared {
    /// Their handlers wait at gates. The server renews them.
    keep: Vec<Value>,
    /// Their workers are dead or blocked, do not know of them, or have no slot for them. The server does not renew them.
    lapse: Vec<Value>,
}

impl<'a> Stage<'a> {
    pub async fn new(drivers: &[Driver], on_file: bool, pool: &Pool<'_>, options: &'a Options) -> Verdict<Self> {
        let world = World::new()?;
        let drivers = drivers.iter().map(|driver| pool.take(*driver, &world)).collect::<Verdict<_>>()?;
        let file = on_file.then(|| world.path("store.db"));
        let server = Server::start(options, file.as_deref(), Some(START_MS)).await?;
        world.change(|state| state.server = server.url());
        let dead = TcpSocket::new_v4().and_then(|dead| dead.bind(([127, 0, 0, 1], 0).into()).map(|()| dead));
        Ok(Self {
            clients: Proxy::start(&world, None, Faults::Scripted).await?,
            dead: dead.map_err(|error| error.to_string())?,
            world,
            server,
            drivers,
            driver: 0,
            options,
            workers: Vec::new(),
            killed: Vec::new(),
            now_ms: START_MS,
            leases: Vec::new(),
            backoffs: Vec::new(),
        })
    }

    /// Ends all workers, so that their processes can serve another scenario.
    pub async fn clear(&mut self) -> Verdict {
        while self.has_worker() {
            self.kill_worker().await?;
        }
        for worker in std::mem::take(&mut self.killed) {
            // It may have ended by the proxy's refusal.
            _ = self.tell(&worker, "join_worker").await?;
        }
        Ok(())
    }

    pub async fn kill_node(&mut self) -> Verdict {
        // Another scenario's server may get the old port.
        self.world.change(|state| state.server.clear());
        self.server.kill().await
    }

    /// Starts a server on the file of the killed one, with a clock that is this much later.
    pub async fn start_node(&mut self, after_ms: u64) -> Verdict {
        self.now_ms += after_ms;
        self.server = Server::start(self.options, Some(&self.world.path("store.db")), Some(self.now_ms)).await?;
        self.world.change(|state| state.server = self.server.url());
        Ok(())
    }

    /// Fills the addresses into a call, and sends it at once.
    fn send(&self, name: &str, mut members: Members, proxy: &Proxy) -> impl Future<Output = Verdict<Answer>> + use<> {
        let dead = format!("http://{}", self.dead.local_addr().expect("it is bound"));
        let url = members.get("url").and_then(Value::as_str).unwrap_or("{live}");
        let url = url.replace("{live}", &proxy.url).replace("{dead}", &dead);
        members.insert("url".to_owned(), url.into());
        self.drivers[self.driver].call(name, members.into())
    }

    /// Sends a call of the client at once, and returns the wait for its answer.
    pub fn call(&self, name: &str, members: Members) -> impl Future<Output = Verdict<Answer>> + use<> {
        self.send(name, members, &self.clients)
    }

    /// Waits for something that needs no time on the server's clock.
    pub async fn wait<T>(&self, what: &str, work: impl Future<Output = Verdict<T>>) -> Verdict<T> {
        within(self.options.patience(), what, work).await?
    }

    async fn tell(&self, worker: &Started, call: &str) -> Verdict<Answer> {
        self.wait(call, self.drivers[worker.driver].call(call, json!({"worker": worker.name}))).await
    }

    pub async fn start_worker(&mut self, mut members: Members) -> Verdict {
        let name = format!("w{}", WORKERS.fetch_add(1, Ordering::Relaxed));
        self.world.change(|state| state.workers.insert(name.clone(), Worker::default()));
        let proxy = Proxy::start(&self.world, Some(&name), Faults::Scripted).await?;
        let slots = members["slots"].as_u64().unwrap_or_default() as usize;
        let prefetches = members.get("prefetch").is_some_and(|count| *count != 0);
        let polls = 1 + usize::from(members.contains_key("actors"));
        members.insert("worker".to_owned(), name.clone().into());
        self.wait("start_worker", self.send("start_worker", members, &proxy))
            .await?
            .map_err(|error| error.to_string())?;
        self.workers.push(Started { name, driver: self.driver, slots, prefetches, polls, _proxy: proxy });
        Ok(())
    }

    pub fn has_worker(&self) -> bool {
        !self.workers.is_empty()
    }

    fn newest(&self) -> Verdict<&Started> {
        self.workers.last().ok_or_else(|| "no worker runs".to_owned())
    }

    /// Sets the phase of the newest worker.
    pub fn set_phase(&self, phase: Phase) -> Verdict {
        let name = &self.newest()?.name;
        self.world.change(|state| state.worker(name).phase = phase);
        Ok(())
    }

    /// Tells the newest worker to stop, unless it knows.
    pub async fn begin_stop(&self) -> Verdict {
        let worker = self.newest()?;
        if self.world.state.borrow().workers[&worker.name].phase != Phase::Stopping {
            self.tell(worker, "stop_worker").await?.map_err(|error| error.to_string())?;
        }
        self.set_phase(Phase::Stopping)
    }

    /// Waits for the end of the newest worker.
    pub async fn join_worker(&mut self) -> Verdict<Answer> {
        let answer = self.tell(self.newest()?, "join_worker").await?;
        self.set_phase(Phase::Killed)?;
        self.workers.pop();
        Ok(answer)
    }

    /// Cuts the newest worker off. For the server and the world that is the same as the death of its process.
    pub async fn kill_worker(&mut self) -> Verdict {
        self.set_phase(Phase::Killed)?;
        self.tell(self.newest()?, "stop_worker").await?.map_err(|error| error.to_string())?;
        self.killed.extend(self.workers.pop());
        Ok(())
    }

    /// Opens a gate permanently, or ends a block.
    pub async fn open(&self, name: &str) -> Verdict {
        self.wait("the end of the block", self.world.open(name)).await
    }

    /// Returns true if a worker prefetches, and each of its slots has a handler at a gate.
    fn is_jammed(&self, state: &State, name: &str) -> bool {
        let is_at_a_gate = |lease: &&Value| {
            let execution = lease["execution_id"].as_str().unwrap_or_default();
            lease["worker_id"] == name && state.is_at_a_gate(&state.workers[name], execution)
        };
        let worker = self.workers.iter().find(|started| started.prefetches && started.name == name);
        worker.is_some_and(|started| self.leases.iter().filter(is_at_a_gate).count() >= started.slots)
    }

    fn spared(&self) -> Spared {
        let (state, mut spared) = (self.world.state.borrow(), Spared::default());
        for lease in &self.leases {
            let text = |name| lease[name].as_str().unwrap_or_default();
            let worker = state.workers.get(text("worker_id"));
            match worker.filter(|worker| worker.phase != Phase::Killed && worker.block.is_none()) {
                Some(worker) if state.is_at_a_gate(worker, text("execution_id")) => &mut spared.keep,
                Some(_) if self.is_jammed(&state, text("worker_id")) => &mut spared.lapse,
                Some(_) if !state.unknown_leases.contains(text("lease_id")) => continue,
                _ => &mut spared.lapse,
            }
            .push(lease["lease_id"].clone());
        }
        spared
    }

    async fn find_backoffs(&mut self) -> Verdict {
        let (lapse, has_errors) = (self.spared().lapse, self.world.state.borrow().has_errors);
        self.backoffs.clear();
        for lease in self.leases.iter().filter(|lease| has_errors && !lapse.contains(&lease["lease_id"])) {
            let end = waits::backoff_end(&self.server, lease["execution_id"].as_str().unwrap_or_default()).await?;
            self.backoffs.extend(end.filter(|end| *end > self.now_ms).map(|end| (lease["lease_id"].clone(), end)));
        }
        Ok(())
    }

    /// Asks the server once, and returns true if it had nothing to wait for. With a goal, the clock makes one jump.
    async fn advance(&mut self, to_ms: Option<u64>) -> Verdict<bool> {
        loop {
            let (spared, backoffs) = (self.spared(), self.backoffs.clone());
            let keep: Vec<_> = spared.keep.iter().chain(backoffs.iter().map(|(lease, _)| lease)).collect();
            let mut body = json!({"wait_ms": 0, "lanes": [], "keep": keep, "lapse": spared.lapse});
            if let Some(to_ms) = to_ms {
                let to_ms = backoffs.iter().map(|(_, end)| *end).fold(to_ms, u64::min);
                (body["to_ms"], body["max_jumps"]) = (to_ms.into(), 1.into());
            }
            let answer = self.server.post("/v1/test/advance", &body).await?;
            self.now_ms = answer["now_ms"].as_u64().ok_or("the server names no time")?;
            self.leases = items(&answer["leases"]).to_vec();
            self.find_backoffs().await?;
            if to_ms.is_some() || (self.spared() == spared && self.backoffs == backoffs) {
                return Ok(answer["outcome"] != "busy");
            }
        }
    }

    /// Returns the workers that could take work, and have not looked for it in this round.
    fn laggards(&self, state: &State) -> Vec<&str> {
        let lags = |started: &&Started| {
            let worker = &state.workers[&started.name];
            let held = self.leases.iter().filter(|lease| lease["worker_id"] == started.name);
            let mut ids = held.clone().filter_map(|lease| lease["lease_id"].as_str());
            let has_room = held.count() < started.slots && !ids.any(|id| state.suspect_leases.contains(id));
            let could = worker.phase == Phase::Working && worker.block.is_none() && has_room;
            could && worker.idle_in[..started.polls].iter().any(|round| *round < state.round)
        };
        self.workers.iter().filter(lags).map(|started| started.name.as_str()).collect()
    }

    /// Waits until the stage rests. A round begins whenever no handler runs.
    pub async fn settle(&mut self) -> Verdict {
        let end = Instant::now() + self.options.patience();
        loop {
            let mut changes = self.world.state.subscribe();
            let claims = changes.borrow().claims;
            if !waits::is_lingering(&self.server, &self.world).await? && self.advance(None).await? {
                self.world.change(|state| state.round += 1);
                let answered = self.world.when(|state| state.claims != claims || self.laggards(state).is_empty());
                if timeout(ROUND_MAX, answered).await.is_ok() && changes.borrow().claims == claims {
                    return Ok(());
                }
            } else {
                _ = timeout(LOOK_AGAIN, changes.changed()).await;
            }
            if Instant::now() > end {
                let (leases, laggards) = (json!(self.leases), self.laggards(&changes.borrow()));
                return Err(format!("the workers do not rest; leases: {leases}; without a poll: {laggards:?}"));
            }
        }
    }

    /// Lets time pass.
    pub async fn pass(&mut self, ms: u64) -> Verdict {
        let to_ms = self.now_ms + ms;
        while self.now_ms < to_ms {
            self.advance(Some(to_ms)).await?;
            self.settle().await?;
        }
        Ok(())
    }

    /// Waits until the newest worker has made as many further renewals as it has leases, and at least one.
    pub async fn renewal(&self) -> Verdict {
        let name = &self.newest()?.name;
        let held = self.leases.iter().filter(|lease| lease["worker_id"] == *name).count();
        let goal = self.world.state.borrow().workers[name].renewals + held.max(1);
        let renewed = self.world.when(|state| state.workers[name].renewals >= goal);
        within(self.options.patience(), "a renewal", renewed).await
    }

    /// Waits until the server has refused a renewal of the newest worker, which is how a worker learns of a cancel.
    pub async fn refused_renewal(&self) -> Verdict {
        let name = &self.newest()?.name;
        let refused = self.world.when(|state| state.workers[name].has_refused_renewal);
        within(self.options.patience(), "a refused renewal", refused).await
    }

    /// Waits until a check passes while the stage rests.
    ///
    /// If time may move, it does so only while no handler waits at a gate. Its other branches may still be working.
    pub async fn until(&mut self, may_move: bool, check: impl AsyncFn(&Self) -> Verdict) -> Verdict {
        let (end, to_ms) = (Instant::now() + self.options.patience(), self.now_ms + UNTIL_MS);
        loop {
            let verdict = check(self).await;
            if verdict.is_ok() || Instant::now() > end {
                return verdict;
            }
            if may_move && self.now_ms < to_ms && self.spared().keep.is_empty() {
                self.advance(Some(to_ms)).await?;
            } else {
                _ = timeout(LOOK_AGAIN, self.world.state.subscribe().changed()).await;
            }
            self.settle().await?;
        }
    }
}
