//! Lets a handler read and write the journal of its execution.
//!
//! The SDK's workflows are built on these calls. Each write has a sequence number, by which the engine recognises a
//! retry. A `seq` is a position in the journal.
//!
//! `Until::Refused` retries a call until the engine rejects the lease, even after it has expired on this worker's
//! clock. Writes run `in_background`, on a runtime where no other handler can delay them.

use crate::context::{HandlerContext, unless_full};
use crate::retry::Until;
use crate::{Host, dropped_wait, linger};
use futures::FutureExt;
use leasehold_contract::{
    EngineResult, ListSteps, NewEntry, StepPage, StepPark, StepsWritten, TaskSteps, WriteOutcome, WriteSteps,
};
use std::sync::atomic::Ordering;

impl<H: Host + ?Sized> HandlerContext<H> {
    /// Returns the journal as it was at the claim.
    ///
    /// It is `None` if the fleet does not [offer steps](crate::FleetOptions::offer_steps), or the engine sent none.
    pub fn steps(&self) -> Option<&TaskSteps> {
        self.lease.steps.as_ref()
    }

    /// Returns false once the token is cancelled, or the worker is shutting down and leaves further steps to others.
    pub fn may_begin_step(&self) -> bool {
        !self.lease.token.is_cancelled() && !self.pool.is_handing_over.load(Ordering::Acquire)
    }

    /// Appends entries to the journal, durably and exactly once. Retries during an outage.
    ///
    /// `seen` is the `seq` up to which the caller knows the journal. A call that is dropped may still take effect.
    ///
    /// The outcome [`WriteOutcome::Parked`] ends the run without a report. The lease is gone, and the handler's
    /// future is dropped when it next waits. Another run of the execution may have begun already.
    ///
    /// # Errors
    ///
    /// The errors of [`WriteSteps`]. A full store is not retried, so that the handler can still finish.
    pub async fn write_steps(
        &self,
        seen: u64,
        entries: Vec<NewEntry>,
        park: Option<StepPark>,
    ) -> EngineResult<StepsWritten> {
        // The handler may have dropped a wait, as in a timeout, while it was still announcing it, for example by an
        // email to an approver (`dropped_wait.rs`):
        // - A wait with several waitpoints has already freed its quota slot. So the run ends here, and the execution is
        //   suspended.
        // - A wait with one waitpoint is only closed. That needs the lease, so it must precede a park.
        dropped_wait::leave_if_needed(&self.lease).await;
        if park.is_some() {
            dropped_wait::close(&self.pool, &self.lease).await;
        }

        let mut sequence = self.lease.writes.lock().await;
        *sequence += 1;
        let mut args = WriteSteps::new(self.execution_id(), self.fence(), *sequence, seen);
        args.entries = entries;
        args.park = park;

        let write = |this: HandlerContext| async move {
            this.repeat_until(Until::Refused, || this.host.engine().write_steps(args.clone()).map(unless_full)).await
        };
        let written = self.in_background(write).await?;
        // The inner error is a full store. An earlier try may still have been stored, so reuse the sequence number: the
        // engine then recognises the caller's retry as a duplicate.
        let written = written.inspect_err(|_| *sequence -= 1)?;

        if written.outcome == WriteOutcome::Parked {
            // Record that the run has ended in a park, so that no outcome is reported for it.
            self.lease.pausing.parked();
            self.lease.lose();
        }
        Ok(written)
    }

    /// Appends the results of steps that finished after the execution [ended](Self::has_ended) or timed out. Its undos
    /// or its retry then wait for up to one more lease duration.
    ///
    /// # Errors
    ///
    /// The refusals of [`WriteSteps`].
    pub async fn linger(&self, seen: u64, entries: Vec<NewEntry>) -> EngineResult<()> {
        let mut sequence = self.lease.writes.lock().await;
        *sequence += 1;
        let sent = self.host.steady_now();
        let args = linger::write(&self.lease, *sequence, seen, entries);

        let write = |this: HandlerContext| async move {
            this.repeat_until(Until::Refused, || this.host.engine().write_steps(args.clone())).await
        };
        self.in_background(write).await?;
        self.lease.lingers(sent.plus(linger::duration_ms(&self.lease)));
        Ok(())
    }

    /// Reads a page of the journal after a `seq`. Retries during an outage.
    ///
    /// # Errors
    ///
    /// The refusals of [`ListSteps`].
    pub async fn list_steps(&self, after: u64) -> EngineResult<StepPage> {
        let mut args = ListSteps::new(self.execution_id());
        args.after = Some(after);
        self.repeat_until(Until::Refused, || self.host.engine().list_steps(args)).await
    }
}
