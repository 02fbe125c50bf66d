//! Simulates the network and the server's speed: each call takes time on the clock, so the store has a finite capacity.
//!
//! The connections are those of the PostgreSQL store. Commits, ownership and heartbeats have one each. Four more serve
//! the reads behind a [`ReadGate`], and further commits borrow those. A call that is cut off loses its connection.
//!
//! This lets a simulation test how a node behaves on a slow or distant store.

use crate::size::Size;
use leasehold_backend::{Clock, ReadGate, StoreError, StoreResult};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

/// The connections for reads.
pub const READERS: usize = 4;

/// The longest wait for a free connection.
const ACQUIRE: Duration = Duration::from_secs(5);

/// The times that a call takes on its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Costs {
    /// The time of an empty call.
    pub trip: Duration,
    /// The time for each row of a commit.
    pub row_written: Duration,
    /// The time for each row of an answer.
    pub row_read: Duration,
    /// The time for each mebibyte, in either direction.
    pub mebibyte: Duration,
    /// The time to open a connection.
    pub login: Duration,
    /// The time after which a call or a login fails.
    pub timeout: Duration,
    /// True if the server rolls back a commit that is too large for the timeout. Otherwise its outcome is unknown.
    pub rolls_back: bool,
}

impl Costs {
    /// Returns the costs of a store that is only far away. A login takes four trips, up to half the timeout of 5 s.
    pub fn of_trip(trip: Duration) -> Self {
        let timeout = Duration::from_secs(5);
        Self {
            trip,
            row_written: Duration::ZERO,
            row_read: Duration::ZERO,
            mebibyte: Duration::ZERO,
            login: (4 * trip).min(timeout / 2),
            timeout,
            rolls_back: false,
        }
    }

    /// Returns the time of a request or an answer, in whole milliseconds as clocks of tests count it.
    fn one_way(&self, size: Size, row: Duration) -> Duration {
        let time = self.trip / 2 + row * size.rows as u32 + self.mebibyte * size.bytes as u32 / (1 << 20);
        Duration::from_millis(time.as_micros().div_ceil(1000) as u64)
    }
}

/// The work that a node has caused, also with calls that failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Traffic {
    /// The rows of commits and answers.
    pub rows: usize,
    /// Their bytes.
    pub bytes: usize,
    /// The logins that were begun.
    pub logins: usize,
    /// The calls that were sent and ran into the timeout.
    pub timeouts: usize,
}

/// The purpose of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pool {
    Reads,
    Commits,
    Ownership,
    Heartbeats,
}

/// The connections of one node.
pub struct Wire {
    clock: Arc<dyn Clock>,
    gate: ReadGate,
    /// The permits of each pool.
    permits: [Semaphore; 4],
    state: Mutex<State>,
}

struct State {
    costs: Costs,
    /// The end of the current stall.
    silent_until: Duration,
    /// The open connections of each pool that carry no call.
    idle: [usize; 4],
    traffic: Traffic,
}

/// Signals that a request has reached the store. It carries the channel on which the response's size is sent back.
type Arrival = oneshot::Sender<oneshot::Sender<Size>>;

impl Wire {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        // One number for each variant of `Pool`, in its order.
        let idle = [READERS, 1, 1, 1];
        let costs = Costs::of_trip(Duration::ZERO);
        Self {
            gate: ReadGate::of_pool(READERS, ACQUIRE, clock.clone()),
            clock,
            permits: idle.map(Semaphore::new),
            state: Mutex::new(State { costs, silent_until: Duration::ZERO, idle, traffic: Traffic::default() }),
        }
    }

    /// Sets the costs of later calls.
    pub fn set_costs(&self, costs: Costs) {
        self.state.lock().costs = costs;
    }

    /// Holds back all requests, answers and logins for a time. Their timeouts keep running.
    pub fn stall(&self, length: Duration) {
        self.state.lock().silent_until = self.clock.monotonic() + length;
    }

    /// Returns the work so far.
    pub fn traffic(&self) -> Traffic {
        self.state.lock().traffic
    }

    /// Carries a request to the store, runs `visit` there, and carries its answer back.
    ///
    /// The timing is a separate future from the visit, because the read gate needs a future that it can own and finish
    /// after the caller has left.
    pub(crate) async fn carry<T>(
        self: &Arc<Self>,
        pool: Pool,
        request: Size,
        measure: fn(&T) -> Size,
        visit: impl Future<Output = StoreResult<T>>,
    ) -> StoreResult<T> {
        let (arrival, arrived) = oneshot::channel();
        let call = self.clone().call(pool, request, arrival);
        let call = async { if pool == Pool::Reads { self.gate.pass(call).await? } else { call.await } };

        let serve = async {
            let size_reply = arrived.await.ok()?;
            let answer = visit.await;
            _ = size_reply.send(answer.as_ref().map_or_default(measure));
            Some(answer)
        };

        let (carried, answer) = tokio::join!(call, serve);
        carried?;
        answer.expect("a call that succeeds has arrived")
    }

    /// Simulates the timing of one call: waits for a connection, and then for the request and the response to travel.
    async fn call(self: Arc<Self>, wanted: Pool, request: Size, arrival: Arrival) -> StoreResult<()> {
        let (pool, _permit) = self.connect(wanted).await.map_err(StoreError::unsent)?;
        let costs = self.state.lock().costs;
        let deadline = self.clock.monotonic() + costs.timeout;
        let way_there = costs.one_way(request, costs.row_written);

        if self.travel(request, way_there, deadline).await {
            let (size_reply, answer) = oneshot::channel();
            drop(arrival.send(size_reply));
            let answer = answer.await.unwrap_or_default();
            if self.travel(answer, costs.one_way(answer, costs.row_read), deadline).await {
                self.state.lock().idle[pool as usize] += 1;
                return Ok(());
            }
        }

        // The call has timed out. Its connection is lost, unless the server itself has cancelled the statement.
        self.state.lock().traffic.timeouts += 1;
        if costs.rolls_back && way_there > costs.timeout {
            self.state.lock().idle[pool as usize] += 1;
            return Err(StoreError::busy("canceling statement due to statement timeout"));
        }
        // A commit that has timed out may have been applied. Other calls can simply be retried.
        let error = if wanted == Pool::Commits { StoreError::unknown } else { StoreError::busy };
        Err(error("the call timed out"))
    }

    /// Takes an idle connection, or opens one. Returns the pool that it belongs to.
    async fn connect(&self, wanted: Pool) -> StoreResult<(Pool, SemaphorePermit<'_>)> {
        let (pool, permit) = tokio::select! {
            biased;
            Ok(permit) = self.permits[wanted as usize].acquire() => (wanted, permit),
            Ok(permit) = self.permits[Pool::Reads as usize].acquire(), if wanted == Pool::Commits => {
                (Pool::Reads, permit)
            }
            () = async { self.clock.sleep(ACQUIRE).await } => {
                return Err(StoreError::busy("every connection is in use"));
            }
        };

        let costs = {
            let mut state = self.state.lock();
            if state.idle[pool as usize] > 0 {
                state.idle[pool as usize] -= 1;
                return Ok((pool, permit));
            }
            state.traffic.logins += 1;
            state.costs
        };
        let is_open = self.travel(Size::default(), costs.login, self.clock.monotonic() + costs.timeout).await;
        if is_open { Ok((pool, permit)) } else { Err(StoreError::busy("connecting timed out")) }
    }

    /// Counts a message, and waits for its time and for the end of a stall. Returns false if the deadline comes first.
    async fn travel(&self, size: Size, time: Duration, deadline: Duration) -> bool {
        self.state.lock().traffic.rows += size.rows;
        self.state.lock().traffic.bytes += size.bytes;
        let earliest = self.clock.monotonic() + time;
        loop {
            let end = earliest.max(self.state.lock().silent_until);
            if self.clock.monotonic() >= end.min(deadline) {
                return end <= deadline;
            }
            self.clock.sleep_until(end.min(deadline)).await;
        }
    }
}
