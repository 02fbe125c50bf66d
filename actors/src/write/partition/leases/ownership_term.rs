//! Issues the ownership term under which live actors run, and pauses it while the partition is not served.
//!
//! An [ownership term](crate::apps::ownership_term) ensures that no live actor runs on two nodes. The partition actor
//! holds a guard for the term in `leases.term`, and dropping that guard pauses the term.

use crate::apps::ownership_term::OwnershipTerm;
use crate::write::partition::state::State;
use leasehold_backend::Owner;
use tokio::sync::oneshot;

impl State {
    /// Returns true if the partition is loaded, and is not being handed over to another node.
    fn may_issue_term(&self) -> bool {
        self.serves() && self.handover.reply_to.is_none()
    }

    /// Replies with the current ownership term. Drops the reply channel if the partition cannot issue one.
    pub(crate) fn issue_term(&mut self, reply_to: oneshot::Sender<OwnershipTerm>) {
        if self.may_issue_term() {
            let owner = Owner { partition: self.partition, node: self.node, epoch: self.commit.slot.epoch() };
            self.leases.term = self.env.terms.issue(owner, &self.node_lease);
            drop(self.leases.term.as_ref().map(|issued| reply_to.send(issued.term.clone())));
        }
    }

    /// Pauses the ownership term during a reload, and resumes one that has survived a reload or an outage.
    pub(crate) fn review_term(&mut self) {
        let may_issue = self.may_issue_term();
        if may_issue != std::mem::replace(&mut self.leases.could_issue_term, may_issue) {
            self.leases.term = may_issue.then(|| self.env.terms.resume(self.partition, self.node)).flatten();
        }
    }
}
