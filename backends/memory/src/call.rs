//! Passes each call of a node to the memory store's data, and applies the faults that a test has injected.
//!
//! A call passes through up to three layers: `send` adds the simulated network, `call` injects a fault, and `visit`
//! runs it on the data.
//!
//! A fault can [delay a commit](crate#faults), so that it arrives after its sender has got an unknown outcome.

use crate::backend::MemoryBackend;
use crate::connection::Pool;
use crate::data::Data;
use crate::fault::{CallFault, CommitFault, Crash, CrashPoint, HeartbeatFault, PartFault};
use crate::size::{Measured, Size};
use leasehold_backend::{Batch, Part, PartOutcome, Prerequisite, StoreError, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl MemoryBackend {
    /// Waits while a test has frozen this node's connection. Never returns once the node has crashed.
    async fn unless_crashed(&self) {
        while self.frozen.load(Ordering::SeqCst) {
            // Subscribe before checking again, so that a thaw in between is not missed.
            let thawed = self.thawed.notified();
            if self.frozen.load(Ordering::SeqCst) {
                thawed.await;
            }
        }
        if self.crashed.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
    }

    /// Runs `f` under the store's lock, after applying the late commits that are due.
    async fn visit<T>(&self, f: impl FnOnce(&mut Data) -> T + Send) -> T {
        self.unless_crashed().await;
        self.faults.panic_if_due();
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.store.with(|data| {
            data.arrive(self.clock.as_ref());
            f(data)
        })
    }

    async fn wait(&self, ms: u64) {
        self.clock.sleep(Duration::from_millis(ms)).await;
    }

    /// Runs `f` on the data, unless the given fault prevents that. A fault can also delay it or lose its result.
    async fn call<T>(
        &self,
        fault: Option<CallFault>,
        f: impl FnOnce(&mut Data) -> StoreResult<T> + Send,
    ) -> StoreResult<T> {
        match fault {
            Some(CallFault::Busy) => return Err(StoreError::busy("injected")),
            Some(CallFault::Delay(ms)) => self.wait(ms).await,
            Some(CallFault::Lost) => {
                self.visit(|data| f(data).map(drop)).await?;
                return Err(StoreError::unknown("injected"));
            }
            None => {}
        }
        self.visit(f).await
    }

    /// Makes a call over the simulated network, if the node has one. `measure` returns the size of the response.
    async fn send<T>(
        &self,
        pool: Pool,
        request: Size,
        measure: fn(&T) -> Size,
        call: impl Future<Output = StoreResult<T>>,
    ) -> StoreResult<T> {
        let Some(wire) = self.wire.get() else { return call.await };
        let answer = Box::pin(wire.carry(pool, request, measure, call)).await;
        self.unless_crashed().await;
        answer
    }

    /// Makes a call whose size does not matter.
    async fn send_small<T>(&self, pool: Pool, call: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        self.send(pool, Size::default(), |_| Size::default(), call).await
    }

    /// Makes a load or a scan.
    pub(crate) async fn read<T: Measured>(&self, f: impl FnOnce(&mut Data) -> StoreResult<T> + Send) -> StoreResult<T> {
        self.unless_crashed().await;
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.send(Pool::Reads, Size::default(), T::size, self.call(self.faults.on_read(), f)).await
    }

    /// Makes a call about nodes or ownership.
    pub(crate) async fn ownership<T>(&self, f: impl FnOnce(&mut Data) -> StoreResult<T> + Send) -> StoreResult<T> {
        self.unless_crashed().await;
        self.send_small(Pool::Ownership, self.call(self.faults.on_ownership(), f)).await
    }

    /// Makes a call about nodes or ownership that uses the connections of reads, but gets the faults of ownership
    /// calls.
    pub(crate) async fn read_ownership<T>(&self, f: impl FnOnce(&mut Data) -> StoreResult<T> + Send) -> StoreResult<T> {
        self.unless_crashed().await;
        self.send_small(Pool::Reads, self.call(self.faults.on_ownership(), f)).await
    }

    /// Renews a node's lease. If that succeeds, returns what `read` makes of the store and its time.
    pub(crate) async fn heartbeat<T>(
        &self,
        node: NodeId,
        ttl_ms: u64,
        read: impl FnOnce(&Data, TimestampMs) -> T + Send,
    ) -> StoreResult<Option<T>> {
        self.unless_crashed().await;
        let fault = self.faults.on_heartbeat();
        if fault.is_some() {
            *self.heartbeat_failed_at.lock() = Some(self.clock.monotonic());
        }
        match fault {
            Some(HeartbeatFault::Busy) => return Err(StoreError::busy("injected")),
            Some(HeartbeatFault::Delay(ms)) => self.wait(ms).await,
            Some(HeartbeatFault::Lost) => {
                let now = self.clock.now();
                // Mark the node as dead, as another node would after its lease has expired. `true` skips the check of
                // that expiry.
                self.visit(|data| data.nodes.bury(node, now, true)).await;
                return Ok(None);
            }
            None => {}
        }
        // The time is that of the arrival, not that of the sending.
        let renew = self.visit(|data| {
            let now = self.clock.now();
            Ok(data.nodes.heartbeat(node, now, ttl_ms).then(|| read(data, now)))
        });
        self.send_small(Pool::Heartbeats, renew).await
    }

    /// Sends a batch to the store, and returns the outcome of each [`Part`], which is one partition's share of it.
    pub(crate) async fn apply(&self, batch: &Batch, prerequisites: &[Prerequisite]) -> StoreResult<Vec<PartOutcome>> {
        self.send(Pool::Commits, batch.size(), |_| Size::default(), self.apply_on_arrival(batch, prerequisites)).await
    }

    /// Applies a batch that has reached the store, with the next planned fault.
    async fn apply_on_arrival(&self, batch: &Batch, prerequisites: &[Prerequisite]) -> StoreResult<Vec<PartOutcome>> {
        self.unless_crashed().await;
        let Some(fault) = self.faults.on_commit(batch) else {
            return self.visit(|data| data.commit_if(batch, prerequisites)).await;
        };

        match fault {
            CommitFault::Busy => Err(StoreError::busy("injected")),
            CommitFault::Permanent => Err(StoreError::permanent("injected")),
            CommitFault::Full => Err(StoreError::full("injected")),
            CommitFault::Part { partition, fault } => {
                self.visit(|data| commit_with_failed_part(data, batch, prerequisites, partition, fault)).await
            }
            CommitFault::Lost => {
                // The response is lost, whatever it was.
                drop(self.visit(|data| data.commit_if(batch, prerequisites)).await);
                Err(StoreError::unknown("injected"))
            }
            CommitFault::Late(after) => {
                self.visit(|data| data.delay(batch.clone(), after, self.clock.as_ref())).await;
                Err(StoreError::unknown("injected"))
            }
            CommitFault::DelayBefore(ms) => {
                self.wait(ms).await;
                self.visit(|data| data.commit_if(batch, prerequisites)).await
            }
            CommitFault::DelayAfter(ms) => {
                let outcome = self.visit(|data| data.commit_if(batch, prerequisites)).await;
                self.wait(ms).await;
                self.unless_crashed().await;
                outcome
            }
            CommitFault::Crash(point) => {
                if point == CrashPoint::AfterCommit {
                    drop(self.visit(|data| data.commit_if(batch, prerequisites)).await);
                }
                self.crashed.store(true, Ordering::SeqCst);
                self.faults.report(Crash { node: batch.node, point });
                std::future::pending().await
            }
        }
    }
}

/// Applies a batch, but reports the part of `partition` as failed.
fn commit_with_failed_part(
    data: &mut Data,
    batch: &Batch,
    prerequisites: &[Prerequisite],
    partition: Partition,
    fault: PartFault,
) -> StoreResult<Vec<PartOutcome>> {
    let fails = |part: &Part| part.expected.partition == partition;
    // With `Lost`, the part is written although it is reported as failed. With any other fault it is left out.
    let is_written = fault == PartFault::Lost;
    let mut sent = batch.clone();
    sent.parts.retain(|part| !fails(part) || is_written);
    let mut answers = data.commit_if(&sent, prerequisites)?.into_iter().peekable();

    let mut answer = |part: &Part| {
        if fails(part) {
            // Discard the part's real outcome, if it has one.
            answers.next_if(|_| is_written);
            return Ok(PartOutcome::Failed(fault.error()));
        }
        answers.next().ok_or_else(|| StoreError::permanent("a response is missing"))
    };
    batch.parts.iter().map(&mut answer).collect()
}
