//! The handler context for durable actors: reads the actor's state, and completes messages with their state changes.
//!
//! With a claimed message, the engine also sends the messages behind it in the mailbox, its *followers*, so that one
//! run can handle several. The engine rejects a completion as *stale* if the state or one of the followers has changed.

use crate::context::HandlerContext;
use crate::lease::Returned;
use crate::retry::Until;
use crate::{Host, run, settle};
use leasehold_contract::{ActorTask, EngineResult, FinishMessages, FinishOutcome, MessagesFinished};

impl<H: Host + ?Sized> HandlerContext<H> {
    /// Returns the mailbox and the actor's state at the claim, if the task is a message.
    pub fn actor(&self) -> Option<&ActorTask> {
        self.lease.actor.as_deref()
    }

    /// Completes the message and its followers. Retries during an outage.
    ///
    /// It frees the handler's slot first, so that the same commit can claim the next task.
    /// [`FinishOutcome::Finished`] ends the run, and the fleet reports no other outcome, as after a park.
    ///
    /// # Errors
    ///
    /// The refusals of [`FinishMessages`].
    pub async fn finish_messages(&self, args: &FinishMessages) -> EngineResult<MessagesFinished> {
        // The method may have stopped halfway because of an outage or a shutdown. Discard its changes, and end the
        // run so that the message is given back.
        if matches!(self.lease.note_return(&*self.pool.host), Returned::Expired | Returned::Interrupted) {
            match self.leave().await {}
        }

        let args = args.clone();
        let finish = |this: HandlerContext| async move {
            // Free the slot, and start a waiting task in it.
            this.pool.ended([&this.lease]);
            run::advance(&this.pool);

            // Fail if the method returned after its time limit. Otherwise retry until the engine accepts or refuses.
            settle::check_in_time(&this.pool, &this.lease).await?;
            this.repeat_until(Until::Refused, || this.host.engine().finish_messages(args.clone())).await
        };
        let answer = self.in_background(finish).await?;

        if answer.outcome == FinishOutcome::Finished {
            // The engine has released the lease. End the run without a report, and stop renewing.
            self.lease.pausing.parked();
            self.lease.lose();
        }
        Ok(answer)
    }

    /// Takes a slot again to rerun a message whose completion was stale. Returns false if no slot is free or the lease
    /// has expired.
    pub fn retake_slot(&self) -> bool {
        self.lease.run_again() && self.pool.lock().retake(&self.lease)
    }
}
