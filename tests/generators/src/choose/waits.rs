//! Suspensions, signals, and the keys of their tokens.

use super::Chooser;
use crate::call::Call;
use crate::model::KnownWaitpoint;
use crate::suspending;
use leasehold_contract::{
    CloseWaitpoint, DeliverApprovalSignal, DeliverSignal, GiveUp, ListPendingWaitpoints, ResumeExecution, SecretHex,
    SeedHmacSecret,
};
use leasehold_core::ids::{ExecutionId, SignalId};
use leasehold_core::record::ResumeTrigger;
use leasehold_core::token::WaitpointToken;

impl Chooser<'_> {
    /// Somebody waits, or is waited for.
    pub(super) fn waiting(&mut self) -> Vec<Call> {
        if self.dice.one_in(8)
            && let Some(calls) = self.early_signal()
        {
            return calls;
        }
        let roll = self.dice.below(110);
        if self.model.held.is_empty() && roll <= 34 && !self.dice.one_in(8) {
            // Only a lease holder can suspend.
            return vec![self.poll()];
        }
        let chosen = match roll {
            0..=11 => self.create_waitpoint(),
            12..=34 => self.suspend(),
            100..=105 => self.repeat(),
            35..=66 => self.signal(),
            67..=72 => self.approve(),
            73..=77 => Some(self.resume_by_hand()),
            78..=81 => self.close(),
            82..=88 | 106.. => Some(Call::ExpireSuspension(self.waiter())),
            89..=91 => Some(self.keys()),
            _ => Some(self.look_at_waits()),
        };
        vec![chosen.unwrap_or_else(|| self.holding())]
    }

    fn waitpoint(&self) -> Option<KnownWaitpoint> {
        // The latest are most likely open.
        let all = &self.model.waitpoints;
        let from = if self.dice.one_in(2) { all.len().saturating_sub(3) } else { 0 };
        self.dice.recent(&all[from..]).cloned()
    }

    /// Returns many signals to one waitpoint, to be sent at once.
    pub fn storm(&mut self) -> Vec<Call> {
        let Some(to) = self.waitpoint() else { return Vec::new() };
        let one = |_| suspending::signal(self.dice, to.execution_id, to.waitpoint_id, to.token.clone());
        let signals: Vec<_> = (0..6 + self.dice.below(14)).map(one).collect();
        self.model.sent.extend_from_slice(&signals);
        signals.into_iter().map(Call::from).collect()
    }

    fn waiter(&self) -> ExecutionId {
        let other = self.target();
        if self.dice.one_in(6) { other } else { self.waitpoint().map_or(other, |waitpoint| waitpoint.execution_id) }
    }

    fn create_waitpoint(&self) -> Option<Call> {
        let held = self.lease()?;
        let key = if self.dice.one_in(12) { self.text() } else { format!("key-{}", self.dice.below(3)) };
        Some(Call::CreateWaitpoint(
            held,
            key,
            self.dice.below(self.dice.pick(&[2, 200, 2000, 20_000, 20_000, 20_000, 20_000])),
        ))
    }

    fn suspend(&mut self) -> Option<Call> {
        let again = if self.dice.one_in(8) { self.dice.recent(&self.model.suspends).cloned() } else { None };
        let (held, args) = match again {
            Some(again) => again,
            None => {
                let held = self.lease()?;
                let made = self.model.waitpoints.iter().rev().find(|made| {
                    made.pending && (made.execution_id == held.lease.execution_id || self.dice.one_in(20))
                });
                let made = made.filter(|_| !self.dice.one_in(4)).map(|made| (made.waitpoint_id, made.key.as_str()));
                let mut args = suspending::suspend(self.dice, self.now, made);
                if self.dice.one_in(10) {
                    args.note.pointer = Some(self.text());
                }
                // At times the key of an earlier suspension is used again.
                let id = held.lease.execution_id;
                let before = self.model.suspends.iter().rev().filter(|(other, _)| other.lease.execution_id == id);
                if self.dice.one_in(4)
                    && let Some(key) = before.flat_map(|(_, args)| &args.idempotency_key).next()
                {
                    args.idempotency_key = Some(key.clone());
                }
                (held, args)
            }
        };
        self.model.suspends.push((held.clone(), args.clone()));
        if self.dice.one_in(4) {
            let fence = self.fence(&held);
            return Some(Call::SuspendByTriple(held.lease.execution_id, fence, args));
        }
        Some(Call::Suspend(held, args))
    }

    /// Returns a signal to a pending waitpoint, and the suspend that takes the waitpoint over.
    fn early_signal(&self) -> Option<Vec<Call>> {
        let to = self.model.waitpoints.iter().rfind(|waitpoint| waitpoint.pending)?;
        let held = self.model.held.iter().find(|held| held.lease.execution_id == to.execution_id)?;
        let signal = suspending::signal(self.dice, to.execution_id, to.waitpoint_id, to.token.clone());
        let args = suspending::suspend(self.dice, self.now, Some((to.waitpoint_id, &to.key)));
        Some(vec![signal.into(), Call::Suspend(held.clone(), args)])
    }

    /// Repeats the last suspend that had an idempotency key.
    fn repeat(&self) -> Option<Call> {
        let (held, args) = self.model.suspends.iter().rfind(|(_, args)| args.idempotency_key.is_some())?.clone();
        Some(Call::Suspend(held, args))
    }

    fn signal(&mut self) -> Option<Call> {
        let again = if self.dice.one_in(5) { self.dice.recent(&self.model.sent).cloned() } else { None };
        let mut args: DeliverSignal = match again {
            Some(again) => again,
            None => {
                let to = self.waitpoint()?;
                suspending::signal(self.dice, to.execution_id, to.waitpoint_id, to.token)
            }
        };
        self.model.sent.push(args.clone());
        match self.dice.below(30) {
            0..=3 => {
                let others: Vec<WaitpointToken> =
                    self.model.waitpoints.iter().map(|other| other.token.clone()).collect();
                args.waitpoint_token = suspending::forged(self.dice, &args.waitpoint_token, &others);
            }
            4 => args.execution_id = self.any(),
            5 => args.signal_name = self.text(),
            6 => args.payload = Some(self.bytes()),
            _ => {}
        }
        Some(Call::DeliverSignal(args))
    }

    fn approve(&self) -> Option<Call> {
        let to = self.waitpoint()?;
        Some(Call::DeliverApprovalSignal(DeliverApprovalSignal {
            execution_id: to.execution_id,
            lane_id: self.lane_of(to.execution_id),
            waitpoint_id: to.waitpoint_id,
            signal_id: SignalId::from_uuid(self.dice.uuid()),
            signal_name: if self.dice.one_in(3) {
                self.dice.pick(&["approved", "rejected"]).to_owned()
            } else {
                suspending::signal_name(self.dice)
            },
            idempotency_suffix: format!("by-{}", self.dice.below(3)),
            source_identity: self.dice.pick(&["", "ann", "ben"]).to_owned(),
            signal_dedup_ttl_ms: 4000 * self.dice.below(3),
            max_signals_per_execution: 5 * self.dice.below(2),
        }))
    }

    fn resume_by_hand(&self) -> Call {
        Call::ResumeExecution(ResumeExecution {
            execution_id: self.waiter(),
            trigger: self.dice.pick(&[ResumeTrigger::Operator, ResumeTrigger::Signal, ResumeTrigger::AutoResume]),
            resume_delay_ms: 400 * self.dice.below(3),
        })
    }

    fn close(&self) -> Option<Call> {
        let which = self.waitpoint()?;
        let because = self.dice.pick(&[GiveUp::Expiry, GiveUp::Abandonment]);
        let (execution_id, waitpoint_id) = (which.execution_id, which.waitpoint_id);
        Some(Call::CloseWaitpoint(CloseWaitpoint { execution_id, waitpoint_id, because }))
    }

    fn keys(&mut self) -> Call {
        let number = self.model.rotations;
        if self.dice.one_in(3) {
            let digits = if self.dice.one_in(4) { "abc" } else { "ab" };
            let secret_hex = SecretHex::new(digits.repeat(32));
            return Call::SeedHmacSecret(SeedHmacSecret { kid: format!("sim-{number}"), secret_hex });
        }
        // At times the key that is current, with another secret.
        self.model.rotations += u64::from(!self.dice.one_in(4));
        Call::RotateHmacSecret(suspending::rotation(self.dice, number))
    }

    fn look_at_waits(&self) -> Call {
        let dice = self.dice;
        let partition = self.partition();
        let id = self.waiter();
        match (dice.below(6), self.waitpoint(), self.lease()) {
            (0, Some(waitpoint), _) => {
                let home = if dice.one_in(8) { partition } else { waitpoint.execution_id.home() };
                Call::ReadWaitpointToken(home, waitpoint.waitpoint_id)
            }
            (1, _, Some(held)) => Call::ObserveSignals(held),
            (2, waitpoint, _) => Call::ListPendingWaitpoints(ListPendingWaitpoints {
                execution_id: id,
                after: waitpoint.filter(|_| dice.one_in(3)).map(|waitpoint| waitpoint.waitpoint_id),
                limit: dice.pick(&[None, Some(0), Some(1), Some(5000)]),
            }),
            (3, ..) => {
                let cursor = self.model.suspended.filter(|_| dice.one_in(2));
                Call::ListSuspended(partition, cursor, dice.pick(&[0, 1, 2, 5000]))
            }
            (1 | 4, ..) => Call::ReadSuspension(id),
            _ => Call::ListWaitpointHmacKids(partition),
        }
    }
}
