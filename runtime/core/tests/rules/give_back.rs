//! A task that is given back is as if it had not been claimed, and a run that is cut off starts over.

use crate::fixture::{TTL_MS, World, holder, instance, refused, worker};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::limits::StopLease;
use leasehold_core::command::{
    AppendFrame, AppendSteps, ApplyDueTimers, CancelExecution, Claim, ClaimOutcome, ClaimedExecution, CommandSource,
    Delay, FailExecution, FenceTriple, GiveBack, ReplayExecution, RevokeLease, SettleDelivery, UnblockExecution,
};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Holder;
use leasehold_core::record::limits::Stop;
use leasehold_core::stream::{Closure, Frame};

const POLICY: &str = r#"{"timeout_policy":{"attempt_timeout_ms":60000},"retry_policy":{"max_retries":3}}"#;

fn claim(w: &mut World, execution_id: ExecutionId) -> ClaimedExecution {
    w.run(ApplyDueTimers { execution_id, holder_gone: None }).unwrap();
    let args = Claim {
        execution_id,
        worker_id: worker(),
        worker_instance_id: instance(),
        holder: Holder::Remote,
        capabilities: CapabilitySet::EMPTY,
        request_id: None,
        lease_id: w.lease_id(),
        attempt_id: w.attempt_id(),
        lease_ttl_ms: TTL_MS,
    };
    match w.run(args) {
        Ok(ClaimOutcome::Claimed(claimed)) => *claimed,
        other => panic!("{other:?}"),
    }
}

fn write(w: &mut World, held: &ClaimedExecution) {
    w.run(AppendFrame::new(held.execution_id, held.fence(), [Frame::new("The total is 4")])).unwrap();
}

fn delay(w: &mut World, held: &ClaimedExecution, ms: u64) {
    let (execution_id, fence) = (held.execution_id, held.fence().into());
    w.run(Delay { execution_id, fence, source: holder(), delay_until: w.now.plus(ms) }).unwrap();
    w.pass(ms);
}

fn stop(w: &mut World, held: &ClaimedExecution) {
    let mut args = GiveBack::new(held.execution_id, held.fence());
    args.started = true;
    w.run(args).unwrap();
}

fn breach(w: &mut World, held: &ClaimedExecution) {
    let execution_id = held.execution_id;
    let stop: Stop = serde_json::from_value(serde_json::json!({
        "execution_id": execution_id, "budget_id": w.mint(), "lease_epoch": held.lease_epoch, "at": w.now,
        "fails": false, "detail": "tokens",
    }))
    .unwrap();
    w.run(StopLease(stop)).unwrap();
    w.run(UnblockExecution { execution_id, expected_reason: None }).unwrap();
}

type Prelude = fn(&mut World, ExecutionId);

/// Every way in which an execution comes to be claimable.
const PRELUDES: &[(&str, Prelude)] = &[
    ("new", |_, _| {}),
    ("retry", |w, execution_id| {
        let fence = claim(w, execution_id).fence().into();
        let (failure_reason, failure_category) = ("no".to_owned(), "transient".to_owned());
        w.run(FailExecution {
            execution_id,
            fence,
            attempt_index: None,
            failure_reason,
            failure_category,
            failure_class: None,
            retry_policy_json: None,
            source: holder(),
        })
        .unwrap();
        w.pass(3_600_000);
    }),
    ("replay without an attempt", |w, id| replay(w, id)),
    ("replay", |w, id| {
        claim(w, id);
        replay(w, id);
    }),
    ("second lapse", |w, id| {
        for _ in 0..2 {
            claim(w, id);
            w.pass(TTL_MS);
        }
    }),
    ("revocation", |w, execution_id| {
        claim(w, execution_id);
        let reason = "gone".to_owned();
        w.run(RevokeLease { execution_id, expected_lease_id: None, worker_instance_id: None, reason }).unwrap();
    }),
    ("delay", |w, id| {
        let held = claim(w, id);
        w.pass(500);
        delay(w, &held, 100);
    }),
    ("stop", |w, id| {
        let held = claim(w, id);
        stop(w, &held);
    }),
    ("stop after output", |w, id| {
        let held = claim(w, id);
        write(w, &held);
        stop(w, &held);
    }),
];

fn replay(w: &mut World, execution_id: ExecutionId) {
    let (reason, source) = ("over".to_owned(), CommandSource::OperatorOverride);
    w.run(CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE, if_replays: None }).unwrap();
    w.run(ReplayExecution { requested_by: Some("ann".to_owned()), ..ReplayExecution::new(execution_id) }).unwrap();
}

#[test]
fn a_task_that_is_given_back_is_claimed_again_as_the_first_time() {
    for (name, prelude) in PRELUDES {
        let mut w = World::new();
        let execution_id = w.create_with_policy(POLICY);
        prelude(&mut w, execution_id);
        w.run(ApplyDueTimers { execution_id, holder_gone: None }).unwrap();
        let standing = |w: &World| {
            let it = w.execution(execution_id);
            let attempt = it.attempt.as_ref().map(|attempt| (attempt.attempt_id, attempt.lifecycle));
            (*it.vector(), it.total_attempt_count, attempt, it.pending.clone(), it.started_at, it.lease_reclaim_count)
        };
        let task = |w: &World, held: &ClaimedExecution| {
            let it = w.execution(execution_id);
            let time = it.attempt_timeout_at().map(|at| at.since(w.now));
            (
                held.kind,
                held.attempt_index,
                it.attempt.as_deref().cloned().unwrap().lineage,
                it.lease_reclaim_count,
                time,
            )
        };
        let (before, records) = (standing(&w), w.records.len());
        let mut held = claim(&mut w, execution_id);
        let first = task(&w, &held);
        for by_worker in [false, true] {
            w.pass(700);
            let fence = held.fence();
            if by_worker {
                w.run(GiveBack::new(execution_id, fence)).unwrap();
            } else {
                assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: false }), Ok(true));
            }
            assert_eq!(w.told(), ["released: unclaimed"]);
            assert_eq!((standing(&w), w.records.len()), (before.clone(), records), "{name}");
            held = claim(&mut w, execution_id);
            assert_eq!((task(&w, &held), held.lease_epoch), (first.clone(), fence.lease_epoch.next()), "{name}");
            refused(w.run(GiveBack::new(execution_id, fence)), "stale_lease");
        }
    }
}

#[test]
fn of_a_repeat_and_a_give_back_the_first_wins() {
    for is_delivered in [true, false] {
        let mut w = World::new();
        let execution_id = w.create();
        let fence = claim(&mut w, execution_id).fence();
        assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered }), Ok(true));
        assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: !is_delivered }), Ok(false));
        assert_eq!(w.execution(execution_id).lease.is_some(), is_delivered);
        assert_eq!(w.run(GiveBack::new(execution_id, fence)).is_ok(), is_delivered, "its worker may give it back");
        let fence = claim(&mut w, execution_id).fence();
        assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: false }), Ok(true), "the next lease");
    }
}

#[test]
fn a_give_back_that_comes_after_the_lapse_is_no_error() {
    let mut w = World::new();
    let execution_id = w.create();
    let fence = claim(&mut w, execution_id).fence();
    w.pass(TTL_MS);
    assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: false }), Ok(false));
}

type Cut = fn(&mut World, &ClaimedExecution);

/// Cuts a run off after two seconds. Returns the next task's attempt, kind and time, and the marker of the first stream.
fn rerun(mut w: World, writes: bool, cut: Cut) -> (u32, HandleKind, u64, Option<&'static str>) {
    let id = w.create_with_policy(POLICY);
    let held = claim(&mut w, id);
    if writes {
        write(&mut w, &held);
    }
    w.pass(2000);
    cut(&mut w, &held);
    let (next, execution) = (claim(&mut w, id), w.execution(id));
    assert_eq!((execution.lease_reclaim_count, execution.retry_count), (0, 0));
    let marker = (next.attempt_index.0 > 0).then(|| Closure::of_ended(&w.attempt(id, 0)).unwrap().reason.as_str());
    (next.attempt_index.0, next.kind, execution.attempt_timeout_at().unwrap().since(w.now), marker)
}

#[test]
fn a_run_from_the_top_has_its_full_time_and_starts_its_output_over() {
    let anew = (1, HandleKind::Reclaimed, 60_000, Some("reclaimed"));
    let cuts: [(Cut, _); 3] =
        [(|w, held| delay(w, held, 0), HandleKind::Resumed), (stop, HandleKind::Fresh), (breach, HandleKind::Fresh)];
    for (cut, kind) in cuts {
        assert_eq!(rerun(World::new(), true, cut), anew);
        assert_eq!(rerun(World::new(), false, cut), (0, kind, 60_000, None));
    }
    let as_unstarted: Cut = |w, held| _ = w.run(GiveBack::new(held.execution_id, held.fence())).unwrap();
    assert_eq!(rerun(World::new(), true, as_unstarted), anew, "frames prove that it has started");
}

#[test]
fn a_real_wait_keeps_its_stream_and_its_time() {
    let goes_on = (0, HandleKind::Resumed, 58_000, None);
    assert_eq!(rerun(World::new(), true, |w, held| delay(w, held, 1)), goes_on);
}

#[test]
fn a_cancelled_task_that_nobody_took_does_not_linger() {
    for is_handed_out in [false, true] {
        let mut w = World::new();
        let execution_id = w.create();
        let fence = w.claim(execution_id).fence();
        w.run(AppendSteps::new(leasehold_core::steps::WriteSteps::new(execution_id, fence, 1, 0), Vec::new())).unwrap();
        if is_handed_out {
            assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: true }), Ok(true));
        }
        w.cancel(execution_id);
        assert_eq!(w.run(SettleDelivery { execution_id, fence, is_delivered: false }), Ok(false));
        assert_eq!(w.execution(execution_id).lingers_until().unwrap().is_some(), is_handed_out);
    }
}
