//! Asks an execution's budgets and quota whether it may start, for the grants and claims that name one execution.
//!
//! The permission of an execution's limits is its [admission](crate::write::limits).
//!
//! The command is first sent without admission, which is enough for an execution without limits. Otherwise the
//! partition responds with `NEEDS_ADMISSION`. This module then asks the limits, and sends the command again with the
//! quota's ticket, the proof that a slot is stored for it.

use crate::engine::EngineHandle;
use crate::write::limits::ask;
use leasehold_contract::EngineResult;
use leasehold_core::command::Operation;
use leasehold_core::command::limits::{Admitted, HoldBack, NEEDS_ADMISSION};
use leasehold_core::error::{BugKind, ContentionKind, EngineError};
use leasehold_core::ids::ExecutionId;

/// The most requests for admission. A ticket can become invalid before it is used, through a competing claim or an
/// *audit*, the quota's check for unused slots.
const TRIES: usize = 3;

impl EngineHandle {
    /// Submits a grant or a claim. If a limit refuses, the execution waits and the answer is `execution_not_eligible`.
    pub(crate) async fn submit_admitted<O: Operation + Clone>(
        &self,
        execution_id: ExecutionId,
        op: O,
    ) -> EngineResult<O::Outcome> {
        // An execution without limits needs only this call.
        let first = self.submit(execution_id, op.clone());
        match first.await {
            Err(error) if error == NEEDS_ADMISSION => {}
            answer => return answer,
        }

        let command = op.into_command();
        for _ in 0..TRIES {
            // Ask the limits. If one refuses, block the execution until that limit has room.
            let execution = self.get(O::NAME, execution_id).await?;
            let quota = execution.quota_id();
            let Some((_, admission)) = ask::admission_results(&self.env, &self.router, &[execution], None).await.pop()
            else {
                break;
            };
            let ticket = match admission? {
                Ok(ticket) => ticket,
                Err(refusal) => {
                    self.router.submit(HoldBack { execution_id, refusal }).await?;
                    break;
                }
            };

            // Send the command again with the ticket. `NEEDS_ADMISSION` now means that the ticket is no longer valid.
            let answer = self.router.submit(Admitted { execution_id, ticket, command: command.clone() }).await;
            // The slot was not used, so have the quota free it early.
            if let Some(quota) = ticket.and(quota).filter(|_| answer.is_err()) {
                ask::request_audit(&self.env, &self.router, quota, execution_id).await;
            }
            if answer.as_ref().err() != Some(&NEEDS_ADMISSION) {
                return O::outcome(*answer?).map_err(|_| EngineError::bug(BugKind::Panic, "unexpected reply type"));
            }
        }
        Err(ContentionKind::ExecutionNotEligible.into())
    }

    /// Waits until this node has no admission, intent or wake-up in flight. Only for tests, since a busy node always
    /// has some.
    #[doc(hidden)]
    pub async fn limits_settled(&self) {
        self.env.outbound.closed().await;
    }
}
