//! Draws suspensions, signals and keys.

use crate::dice::Dice;
use bytes::Bytes;
use leasehold_contract::{DeliverSignal, RotateHmacSecret, SecretHex, SuspendArgs};
use leasehold_core::ids::{ExecutionId, SignalId, SuspensionId, WaitpointId};
use leasehold_core::record::{ResumePolicy, SuspensionReason, TimeoutBehavior};
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher, WaitpointBinding};
use leasehold_core::time::TimestampMs;
use leasehold_core::token::WaitpointToken;

/// A day.
const DAY_MS: u64 = 86_400_000;

/// One of a few names of signals.
pub fn signal_name(dice: &Dice) -> String {
    dice.pick(&["go", "go", "stop", "other"]).to_owned()
}

fn matcher(dice: &Dice) -> SignalMatcher {
    if dice.below(2) == 0 { SignalMatcher::Wildcard } else { SignalMatcher::ByName(signal_name(dice)) }
}

fn single(dice: &Dice, key: &str) -> ResumeCondition {
    ResumeCondition::Single { waitpoint_key: key.to_owned(), matcher: matcher(dice) }
}

fn count(dice: &Dice, keys: &[String]) -> ResumeCondition {
    let kinds = [CountKind::DistinctWaitpoints, CountKind::DistinctSignals, CountKind::DistinctSources];
    let count_kind = dice.pick(&kinds);
    let most = if count_kind == CountKind::DistinctWaitpoints { keys.len() as u64 } else { 3 };
    let matcher = (dice.below(2) == 0).then(|| matcher(dice));
    let n = 1 + dice.below(most) as u32;
    ResumeCondition::Composite(CompositeBody::Count { n, count_kind, matcher, waitpoints: keys.to_vec() })
}

fn all_of(members: Vec<ResumeCondition>) -> ResumeCondition {
    ResumeCondition::Composite(CompositeBody::AllOf { members })
}

/// A condition that names exactly these keys.
pub fn condition(dice: &Dice, keys: &[String]) -> ResumeCondition {
    let (first, rest) = keys.split_first().expect("there is a key");
    match dice.below(5) {
        _ if rest.is_empty() && dice.below(3) > 0 => single(dice, first),
        0 => count(dice, keys),
        1 if !rest.is_empty() => all_of(vec![single(dice, first), all_of(vec![count(dice, rest)])]),
        2 => all_of(keys.iter().map(|key| single(dice, key)).chain([count(dice, keys)]).collect()),
        3 => ResumeCondition::all_of_waitpoints(keys),
        _ => all_of(keys.iter().map(|key| single(dice, key)).collect()),
    }
}

/// A suspension: at a waitpoint that was made before, if one is given, else at
/// one to three that are made with it.
pub fn suspend(dice: &Dice, now: TimestampMs, pending: Option<(WaitpointId, &str)>) -> SuspendArgs {
    let (bindings, keys) = match pending {
        Some((waitpoint_id, key)) => (vec![WaitpointBinding::UsePending { waitpoint_id }], vec![key.to_owned()]),
        None => {
            let keys: Vec<String> = (0..=dice.below(3)).map(|number| format!("key-{number}")).collect();
            let fresh =
                |key: &String| WaitpointBinding::Fresh { waitpoint_id: dice.uuid().into(), waitpoint_key: key.clone() };
            (keys.iter().map(fresh).collect(), keys)
        }
    };
    let timed = dice.below(3) > 0;
    let condition = match dice.below(12) {
        0 if keys.len() == 1 => ResumeCondition::OperatorOnly,
        1 if keys.len() == 1 && timed => ResumeCondition::TimeoutOnly,
        _ => condition(dice, &keys),
    };
    let reasons = [
        SuspensionReason::WaitingForSignal,
        SuspensionReason::WaitingForApproval,
        SuspensionReason::WaitingForCallback,
        SuspensionReason::ManualPause,
        SuspensionReason::PausedByBudget,
        SuspensionReason::Other("a reason of its own".to_owned()),
    ];
    let id = SuspensionId::from_uuid(dice.uuid());
    let mut args = SuspendArgs::new(id, bindings[0].clone(), condition, dice.pick(&reasons), now);
    args.waitpoints = bindings;
    if timed {
        let within = dice.pick(&[1, 1500, 1500, 12_500, 12_500, 12_500, 12_500, 12_500]);
        args = args.with_timeout(now.plus(dice.below(within)), dice.pick(TimeoutBehavior::ALL));
    }
    if dice.below(3) == 0 {
        args = args.with_idempotency_key(format!("once-{}", dice.below(4)));
    }
    if dice.below(4) == 0 {
        args = args.with_continuation_metadata_pointer("step-2");
    }
    let resume_delay_ms = (dice.below(4) == 0).then(|| dice.below(3000));
    args.resume_policy = ResumePolicy { resume_delay_ms, ..ResumePolicy::default() };
    args
}

/// A signal to a waitpoint.
pub fn signal(
    dice: &Dice,
    execution_id: ExecutionId,
    waitpoint_id: WaitpointId,
    waitpoint_token: WaitpointToken,
) -> DeliverSignal {
    // The larger one lies beside its record.
    let payload = match dice.below(4) {
        0 => Some(Bytes::from(vec![b'7'; 40])),
        1 => Some(Bytes::from(vec![b'8'; 600])),
        _ => None,
    };
    DeliverSignal {
        execution_id,
        waitpoint_id,
        signal_id: SignalId::from_uuid(dice.uuid()),
        signal_name: signal_name(dice),
        signal_category: "sim".to_owned(),
        source_type: "service".to_owned(),
        source_identity: format!("sender-{}", dice.below(3)),
        payload,
        payload_encoding: "json".to_owned(),
        correlation_id: (dice.below(3) == 0).then(|| "reference".to_owned()),
        idempotency_key: (dice.below(3) == 0).then(|| format!("signal-{}", dice.below(5))),
        target_scope: "execution".to_owned(),
        created_at: None,
        dedup_ttl_ms: dice.pick(&[0, 2000, DAY_MS, DAY_MS]),
        resume_delay_ms: dice.pick(&[0, 0, 0, 700]),
        max_signals_per_execution: dice.pick(&[0, 0, 0, 0, 0, 4]),
        waitpoint_token,
    }
}

/// A token that proves nothing: cut short, zeroed, in capitals, or made for another
/// waitpoint.
pub fn forged(dice: &Dice, right: &WaitpointToken, others: &[WaitpointToken]) -> WaitpointToken {
    let text = right.reveal();
    let other = others.iter().find(|other| *other != right);
    match (dice.below(4), other) {
        (0, Some(other)) => other.clone(),
        (1, _) => WaitpointToken::new(&text[..text.len() - 1]),
        (2, _) => WaitpointToken::new(format!("{}:{}", right.kid(), "0".repeat(dice.pick(&[2, 40])))),
        // The digits of a digest are lower-case letters too.
        _ if text.to_uppercase() != text => WaitpointToken::new(text.to_uppercase()),
        _ => WaitpointToken::new(""),
    }
}

/// The next key of the key ring.
pub fn rotation(dice: &Dice, number: u64) -> RotateHmacSecret {
    RotateHmacSecret {
        new_kid: format!("sim-{number}"),
        new_secret_hex: SecretHex::new(format!("{:016x}", dice.number()).repeat(4)),
        grace_ms: dice.pick(&[0, 4000, 20_000, DAY_MS]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::suspension::validate;

    #[test]
    fn every_suspension_is_one_that_is_accepted() {
        let now = TimestampMs(1_700_000_000_000);
        let pending: WaitpointId = uuid::Uuid::from_u128(7).into();
        for seed in 0..500 {
            let dice = Dice::new(seed);
            let pending = seed.is_multiple_of(2).then_some((pending, "made-before"));
            let args = suspend(&dice, now, pending);
            let checked = validate(&args.waitpoints, &args.resume_condition, args.timeout_at, args.now);
            assert!(checked.is_ok(), "{seed}: {:?} of {args:?}", checked.err());
        }
    }

    #[test]
    fn a_forged_token_is_another_one() {
        let right = WaitpointToken::new(format!("k1:{}", "ab".repeat(20)));
        let other = WaitpointToken::new(format!("k1:{}", "cd".repeat(20)));
        for seed in 0..50 {
            assert_ne!(forged(&Dice::new(seed), &right, &[right.clone(), other.clone()]), right);
        }
    }
}
