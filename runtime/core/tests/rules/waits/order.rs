//! It makes no difference whether signals come before or after the suspension.

use crate::fixture::World;
use leasehold_core::suspension::{ResumeCondition, WaitpointBinding};
use leasehold_generators::{Dice, suspending};

/// Buffering then suspending and suspending then signalling agree on whether
/// the condition holds, on the closer and on the satisfiers.
#[test]
fn it_makes_no_difference_whether_signals_come_before_or_after() {
    let mut held = 0;
    for seed in 0..400 {
        let dice = &Dice::new(seed);
        let condition =
            if dice.one_in(8) { ResumeCondition::OperatorOnly } else { suspending::condition(dice, &["a".to_owned()]) };
        let signals: Vec<_> =
            (0..dice.below(6)).map(|_| (suspending::signal_name(dice), dice.pick(&["ann", "bob", "eve"]))).collect();

        let run = |first: bool| {
            let (mut w, id, _) = World::leased();
            let pending = w.create_waitpoint(id, "a");
            let mut args = w.suspend_args(id);
            args.waitpoints = vec![WaitpointBinding::UsePending { waitpoint_id: pending.waitpoint_id }];
            args.resume_condition = condition.clone();
            if !first {
                w.run(args.clone()).unwrap();
            }
            for (at, (name, source)) in signals.iter().enumerate() {
                let mut signal = w.signal_args(id, pending.waitpoint_id, &pending.hmac_token);
                signal.signal_id = uuid::Uuid::from_u128(1 << 64 | at as u128).into();
                signal.signal_name.clone_from(name);
                signal.source_identity = (*source).into();
                // Those behind the closer come too late when it is suspended.
                drop(w.run(signal.clone()));
            }
            if first {
                w.run(args.clone()).unwrap();
            }
            let suspension = w.suspension(id);
            let closer = suspension.closed.as_ref().and_then(|closed| closed.closer_signal_id);
            let satisfiers: Vec<_> = suspension.progress.satisfiers().iter().map(|s| s.signal_id).collect();
            (suspension.satisfied_at.is_some(), closer, satisfiers, w.waitpoint(pending.waitpoint_id).signal_count)
        };
        let (before, after) = (run(true), run(false));
        assert_eq!(before, after, "{condition:?} {signals:?}");
        held += usize::from(before.0);
    }
    assert!(held > 100 && held < 380, "{held} held");
}
