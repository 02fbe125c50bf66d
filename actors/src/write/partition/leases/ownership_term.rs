//! Issues the ownership term under which keyed actors run, and ends it before another epoch can begin.

use crate::apps::ownership_term::{Issued, OwnershipTerm};
use crate::write::partition::state::State;
use tokio::sync::oneshot;

impl State {
    fn may_issue_term(&self) -> bool {
        self.serves() && self.handover.port.is_none()
    }

    /// Replies with the current ownership term. Drops the reply channel if the partition cannot issue one.
    pub(crate) fn issue_term(&mut self, port: oneshot::Sender<OwnershipTerm>) {
        self.review_term();
        if self.may_issue_term() {
            let issued = self
                .leases
                .term
                .get_or_insert_with(|| Issued::new(self.partition, self.commit.slot.epoch(), self.node_lease.clone()));
            drop(port.send(issued.term.clone()));
        }
    }

    /// Ends the ownership term if the partition is leaving, is reloading or has a new epoch.
    pub(crate) fn review_term(&mut self) {
        if self
            .leases
            .term
            .as_ref()
            .is_some_and(|issued| !self.may_issue_term() || issued.term.epoch != self.commit.slot.epoch())
        {
            self.leases.term = None;
        }
    }
}
