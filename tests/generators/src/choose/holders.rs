//! Chooses calls of lease holders.

use super::Chooser;
use crate::call::Call;
use crate::held::Held;
use leasehold_contract::{CommandSource, CompleteExecution, FailExecution, FailureReason, FenceTriple, RenewLease};
use leasehold_core::backoff::FailureClass;
use leasehold_core::ids::LeaseEpoch;

const CLASSES: &[FailureClass] = &[
    FailureClass::Transient,
    FailureClass::Permanent,
    FailureClass::InfraCrash,
    FailureClass::Timeout,
    FailureClass::Cancelled,
];

const RETRIES: &[&str] =
    &["", r#"{"max_retries":2,"backoff":{"type":"fixed","delay_ms":300}}"#, r#"{"max_retries":"many"}"#];

impl Chooser<'_> {
    /// Chooses a live lease, or at times one that has ended or a spoilt handle.
    pub(super) fn lease(&self) -> Option<Held> {
        let stale = || self.dice.recent(&self.model.stale).cloned();
        let held = self.dice.recent(&self.model.held).cloned().or_else(stale);
        match self.dice.below(50) {
            0 => held.map(Held::truncated),
            1 => held.map(Held::of_another_store),
            2..=8 => stale().or(held),
            _ => held,
        }
    }

    /// Chooses the fence of a lease, or at times one that is absent, partial or forged.
    pub fn fence(&self, held: &Held) -> FenceTriple {
        let right: FenceTriple = held.lease.fence().into();
        match self.dice.below(36) {
            0..=2 => FenceTriple::NONE,
            3 => FenceTriple { lease_epoch: None, ..right },
            4 => FenceTriple { lease_id: None, ..right },
            5 => FenceTriple { lease_id: Some(self.dice.uuid().into()), ..right },
            6 => FenceTriple { lease_epoch: Some(LeaseEpoch(self.dice.below(9))), ..right },
            7 => FenceTriple { attempt_id: Some(self.dice.uuid().into()), ..right },
            _ => right,
        }
    }

    /// Chooses the source of a command, most likely the lease holder.
    pub fn source(&self) -> CommandSource {
        match self.dice.below(12) {
            0 | 1 => CommandSource::OperatorOverride,
            2 if self.profile.overrules => CommandSource::FlowCascade,
            _ => CommandSource::LeaseHolder,
        }
    }

    /// A holder acts, or someone who was one.
    pub(super) fn holding(&self) -> Call {
        let dice = self.dice;
        let Some(held) = self.lease() else {
            return self.reading();
        };
        let lease = &held.lease;
        if dice.one_in(16) {
            let mut args = leasehold_contract::GiveBack::new(lease.execution_id, lease.fence());
            args.started = dice.one_in(3);
            return args.into();
        }
        if dice.one_in(24) {
            let mut args = leasehold_contract::DeclineTask::new(lease.execution_id, lease.fence());
            args.patience_ms = dice.pick(&[None, Some(0), Some(500), Some(u64::MAX)]);
            return args.into();
        }
        let (fence, source) = (self.fence(&held), self.source());
        let attempt_index = (!dice.one_in(3)).then_some(lease.attempt_index);
        let result = (!dice.one_in(4)).then(|| self.bytes());
        match dice.below(37) {
            0..=6 => Call::Renew(held),
            7..=10 => Call::RenewLease(RenewLease {
                execution_id: lease.execution_id,
                attempt_index: lease.attempt_index,
                fence,
                lease_ttl_ms: if self.profile.overrules { self.ttl_ms() } else { lease.lease_ttl_ms },
            }),
            11..=13 => {
                let percent = (!dice.one_in(4)).then(|| dice.below(110) as u8);
                Call::Progress(held, percent, self.maybe_text())
            }
            14..=17 | 34.. => Call::Complete(held, result),
            18..=20 => Call::CompleteExecution(CompleteExecution {
                execution_id: lease.execution_id,
                fence,
                attempt_index,
                result_payload: result,
                result_encoding: self.maybe_text(),
                source,
            }),
            21..=23 => {
                let detail = dice.one_in(2).then(|| self.bytes());
                Call::Fail(held, FailureReason { message: self.text(), detail }, dice.pick(CLASSES))
            }
            24 | 25 => Call::FailExecution(FailExecution {
                execution_id: lease.execution_id,
                fence,
                attempt_index,
                failure_reason: self.text(),
                failure_category: self.text(),
                failure_class: dice.one_in(2).then(|| dice.pick(CLASSES)),
                retry_policy_json: (self.profile.overrules && dice.one_in(3)).then(|| dice.pick(RETRIES).to_owned()),
                source,
            }),
            26..=29 => Call::Delay(held, self.now.plus(dice.below(if dice.one_in(2) { 100 } else { 3000 })).minus(5)),
            30 | 31 => Call::WaitChildren(held),
            _ => Call::Cancel(held, self.text()),
        }
    }
}
