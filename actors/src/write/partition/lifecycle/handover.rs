//! Hands a partition over to another node without failing any command.
//!
//! The actor removes its route, stops deciding and returns undecided commands to the router. Once all staged changes
//! are durable, it consents to the move by replying with its epoch.

use super::phase::Phase;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;

impl State {
    /// Advances a requested handover as far as it can without waiting.
    pub(crate) fn hand_over(&mut self) {
        let is_requested = self.handover.reply_to.is_some() || self.phase == Phase::Given;
        if self.is_lost() || !is_requested {
            return;
        }

        // Only a serving partition starts to leave. One that is loading may still be taking a new epoch.
        if self.serves() {
            self.phase = Phase::Leaving;
            // Remove the route and the offers of work, so that no new command or claim comes here.
            self.handover.is_withdrawn = true;
            self.router.routes().set(self.partition, None);
            self.dispatcher.gone(self.partition);
            self.generation.ready.withdrawn();
            self.stop_background_work();
        }

        if !self.handover.is_withdrawn {
            return;
        }
        self.return_undecided();

        if self.phase == Phase::Leaving
            && self.commit.last_staged <= self.commit.durable
            && let Some(reply_to) = self.handover.reply_to.take()
        {
            self.phase = Phase::Given;
            // If the requester is gone, the rebalancer takes the partition again.
            reply_to.send(self.commit.slot.epoch()).unwrap_or_default();
            // Messages already in the mailbox are still handled. Later sends fail and return their commands.
            drop(self.myself.drain());
        }
    }

    /// Returns waiting commands to the router, and fails waiting claims.
    fn return_undecided(&mut self) {
        let mut submits = Vec::new();
        let error = self.unavailable();
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) => submits.push(*submit),
                Parked::Claim(_, sink, _) => drop(sink(Err(error.clone()))),
                // The next owner finds the timers in the store, and these callers ask it again.
                Parked::Due(_) | Parked::Internal(_) | Parked::Watch(..) | Parked::ClaimedBefore(..) => {}
            }
        }
        // Include the commands that were queued to run one by one after a failed commit.
        submits.extend(self.commit.isolation.take_all());
        // Workers must no longer wait for this partition's first scan of their lanes.
        self.scanners.tickets.clear();

        if !submits.is_empty() {
            self.router.pass_on(submits);
        }
    }
}
