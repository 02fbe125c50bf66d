//! Makes a person vote on an approval under their own name. The partition counts each name only once.
//!
//! This applies to personal API keys, to people behind a proxy and to all dashboard users who are logged in. Any other
//! caller with the scope `approve` is trusted with the voters' names that it sends.

use super::Checked;
use crate::denial::Denial;
use leasehold_contract::{
    DeliverApproval, DeliverSignal, EngineResult, ExplainExecution, ListPendingWaitpoints, SignalOutcome, WaitpointName,
};
use leasehold_core::approval::{personal_key, voted_already};

impl Checked {
    /// Returns true if the caller may vote only under its own name.
    fn votes_in_person(&self) -> bool {
        (self.is_for_pages || self.caller.is_personal()) && !self.caller.is_anonymous()
    }

    pub(super) async fn deliver_approval_signal(&self, args: DeliverApproval) -> EngineResult<SignalOutcome> {
        if self.votes_in_person() { self.vote(args).await } else { self.engine().deliver_approval_signal(args).await }
    }

    /// Rejects a personal API key's signal to an approval. With the waitpoint's token, it could vote under any name.
    pub(super) async fn deliver_signal(&self, args: DeliverSignal) -> EngineResult<SignalOutcome> {
        if self.caller.is_personal()
            && self.caller.credential().is_some()
            && self.engine().explain_execution(ExplainExecution::new(args.execution_id)).await?.approval.is_some()
        {
            return Err(Denial::VoteRefused.error(
                "a personal API key cannot send a signal to an execution that is waiting for approval; \
                 use `approve` or `reject`",
            ));
        }
        self.engine().deliver_signal(args).await
    }

    /// Checks that the caller may vote at the chosen waitpoint, and delivers the vote under the caller's name.
    async fn vote(&self, mut args: DeliverApproval) -> EngineResult<SignalOutcome> {
        let execution_id = args.execution_id;
        let name = self.caller.name();
        let refuse = |detail: String| Err(Denial::VoteRefused.error(detail));

        // The request names its waitpoint by id or by key.
        let list = ListPendingWaitpoints { execution_id, after: None, limit: Some(1000) };
        let mut open = self.engine().list_pending_waitpoints(list).await?.entries;
        open.retain(|waitpoint| waitpoint.activated_at.is_some());
        let chosen = open.iter().find(|one| {
            args.waitpoint.id() == Some(one.waitpoint_id) || args.waitpoint.key() == Some(one.waitpoint_key.as_str())
        });
        let approval = self.engine().explain_execution(ExplainExecution::new(execution_id)).await?.approval;
        let (Some(chosen), Some(approval)) = (chosen, approval) else {
            return refuse(
                "the execution is not waiting for a vote at this waitpoint; the approval may already have been decided"
                    .to_owned(),
            );
        };

        let key = &chosen.waitpoint_key;
        // The second argument says whether this is the only waitpoint at which the execution waits.
        if !self.caller.may_vote_at(key, open.len() == 1) {
            return refuse(format!(
                "this vote is for {key}, and {name} is neither that person nor a member of that group"
            ));
        }
        // Reject a second vote here. The partition would accept one with the same signal id as a harmless duplicate.
        if approval.votes.iter().any(|vote| vote.counted && vote.by == name) {
            return Err(voted_already(name));
        }

        args.waitpoint = WaitpointName::Id(chosen.waitpoint_id);
        args.source_identity = name.to_owned();
        // The key is derived from the name, which lets the partition count each person once.
        args.idempotency_key = personal_key(name);
        self.engine().deliver_approval_signal(args).await
    }
}
