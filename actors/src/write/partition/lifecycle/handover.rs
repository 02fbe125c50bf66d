//! Ends a partition's actor so that another node can take the partition. No caller fails for it.
//!
//! The actor removes its route, stops deciding and returns undecided commands to the router. Once all staged
//! changes are durable it names its epoch, which is its consent.

use super::phase::Phase;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;

impl State {
    /// Takes the handover as far as it can go.
    pub(crate) fn hand_over(&mut self) {
        if self.is_lost() || self.handover.port.is_none() && self.phase != Phase::Given {
            return;
        }
        // Until it is loaded, the partition may still be taking a new epoch.
        if self.serves() {
            self.phase = Phase::Leaving;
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
            && let Some(port) = self.handover.port.take()
        {
            self.phase = Phase::Given;
            // Without a giver the steward takes the partition again.
            port.send(self.commit.slot.epoch()).unwrap_or_default();
            // The mailbox is worked off, and later senders get their commands back.
            drop(self.myself.drain());
        }
    }

    fn return_undecided(&mut self) {
        let (mut submits, error) = (Vec::new(), self.unavailable());
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) => submits.push(*submit),
                Parked::Claim(_, sink, _) => drop(sink(Err(error.clone()))),
                // The next owner finds its timers, and whoever asked asks there.
                Parked::Due(_) | Parked::Internal(_) | Parked::Watch(..) | Parked::ClaimedBefore(..) => {}
            }
        }
        submits.extend(self.commit.isolation.take_all());
        self.scanners.tickets.clear();
        if !submits.is_empty() {
            self.router.pass_on(submits);
        }
    }
}
