//! Causes a fault at an exact step of a move.

use super::Cluster;
use super::process::Process;
use leasehold_actors::env::observer::MoveStep;
use std::sync::Arc;

/// Each step, with the names of a crash of the giver and of the receiver there.
const STEPS: [(MoveStep, [&str; 2]); 6] = [
    (MoveStep::Offering, ["giver_dies_offering", "receiver_dies_offering"]),
    (MoveStep::Accepted, ["giver_dies_accepted", "receiver_dies_accepted"]),
    (MoveStep::Released, ["giver_dies_released", "receiver_dies_released"]),
    (MoveStep::Consented, ["giver_dies_consented", "receiver_dies_consented"]),
    (MoveStep::Taken, ["giver_dies_taken", "receiver_dies_taken"]),
    (MoveStep::Loaded, ["giver_dies_loaded", "receiver_dies_loaded"]),
];

/// A fault that waits for a step.
#[derive(Clone, Copy)]
pub(super) enum Trap {
    /// The giver (0) or the receiver (1) dies.
    Crash(usize, &'static str),
    /// The receiver's store hangs for longer than the giver waits.
    Stall,
    /// The connections between the two break.
    Sever,
}

impl Cluster {
    /// Sets a trap that kills either side at any step, and causes a move.
    pub(super) fn crash_in_move(self: &Arc<Self>) {
        let ((step, names), side) = (STEPS[self.below(6) as usize], self.below(2) as usize);
        self.set_trap(step, Trap::Crash(side, names[side]));
    }

    /// Sets a trap that both sides survive, and causes a move.
    pub(super) fn disturb_move(self: &Arc<Self>) {
        let (any_step, _) = STEPS[self.below(6) as usize];
        if self.below(2) == 0 {
            self.set_trap(MoveStep::Consented, Trap::Stall);
        } else {
            self.set_trap(any_step, Trap::Sever);
        }
    }

    fn set_trap(self: &Arc<Self>, step: MoveStep, trap: Trap) {
        self.weather.lock().trap = Some((step, trap));
        self.drain();
    }

    pub(super) fn spring(self: &Arc<Self>, step: MoveStep, ends: &[Option<Arc<Process>>; 2]) {
        let [Some(giver), Some(receiver)] = ends else { return };
        let Some((_, trap)) = self.weather.lock().trap.take_if(|(awaited, _)| *awaited == step) else { return };
        match trap {
            Trap::Crash(side, name) => {
                let victim = [giver, receiver][side];
                self.note(name, &victim.address);
                self.crash(victim);
            }
            Trap::Stall => self.hang_store("move_stalls", receiver.clone(), 1200 + self.below(600)),
            Trap::Sever => self.sever("move_severed", giver, receiver),
        }
    }
}
