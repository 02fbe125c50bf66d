//! Tests handlers that misuse waits, and waits that are disturbed.

use crate::engine::rig::{Rig, plain};
use crate::engine::waits::Desk;
use leasehold_contract::{Leases, Reads, RevokeLease, SuspendArgs, SuspendOutcome, Suspension};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::SuspensionReason;
use leasehold_core::state::{AttemptType, PublicState};
use leasehold_core::suspension::{ResumeCondition, SignalMatcher, WaitpointBinding};
use leasehold_memory::CommitFault;
use leasehold_sdk::{Context, Data, HandlerError, HandlerOutcome, Issued, Steps, TaskInfo, Wait};
use std::time::Duration;
use tokio::sync::Notify;
use uuid::Uuid;

pub async fn revoke(rig: &Rig, id: ExecutionId) {
    let lease = rig.client.inspect(id).await.unwrap().unwrap().current_lease.unwrap();
    let revoke = RevokeLease {
        execution_id: id,
        expected_lease_id: Some(lease.lease_id),
        worker_instance_id: Some(lease.worker_instance_id),
        reason: "operator".to_owned(),
    };
    rig.until(rig.engine.revoke_lease(revoke)).await.unwrap();
}

#[tokio::test]
async fn nothing_behind_a_wait_happens_before_it_is_passed() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let swallows = |desk: Data<Desk>, steps: Steps| async move {
        let wait = Wait::signal().telling(|issued| desk.mail(issued));
        // Whatever comes of it: the suspension is no value to be dropped.
        drop(steps.wait("step", wait).await);
        desk.begin();
        "done"
    };
    rig.worker().data(desk).on("swallows", swallows).start().await.unwrap();
    let id = rig.submit("swallows", &plain()).await;
    let issued = rig.until(letters.recv()).await.unwrap();
    rig.pass(Duration::from_secs(60)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
    rig.until(rig.client.signal(&issued[0], "go").send()).await.unwrap();
    assert!(rig.outcome(id).await.is_success());
}

#[tokio::test]
async fn a_wait_that_the_engine_refuses_fails_under_its_own_category() {
    let rig = Rig::start().await;
    let none = |steps: Steps| async move { steps.wait("race", Wait::any_of(Vec::<String>::new())).await.map(drop) };
    rig.worker().on("none", none).start().await.unwrap();
    let id = rig.submit("none", &plain()).await;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert_eq!(rig.failures(id).await, [Some("wait_refused".to_owned())]);
}

#[tokio::test]
async fn an_execution_that_was_cancelled_begins_no_wait() {
    let rig = Rig::start().await;
    let (begun, gate) = (std::sync::Arc::new(Notify::new()), std::sync::Arc::new(Notify::new()));
    let slow = {
        let (begun, gate) = (begun.clone(), gate.clone());
        move |steps: Steps| {
            let (begun, gate) = (begun.clone(), gate.clone());
            async move {
                begun.notify_one();
                gate.notified().await;
                steps.wait("step", Wait::approval()).await.map(drop)
            }
        }
    };
    let worker = rig.worker().on("slow", slow).start().await.unwrap();

    let id = rig.submit("slow", &plain()).await;
    rig.until(begun.notified()).await;
    rig.until(rig.client.cancel(id, "changed its mind")).await.unwrap();
    gate.notify_one();
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(worker.status().running, 0);
    assert!(rig.engine.read_suspension(id).await.unwrap().is_none());
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Cancelled);
}

#[tokio::test]
async fn after_a_lost_lease_the_next_run_goes_on_behind_the_wait() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let (begun, gate) = (std::sync::Arc::new(Notify::new()), std::sync::Arc::new(Notify::new()));
    let dies = {
        let (begun, gate) = (begun.clone(), gate.clone());
        move |info: TaskInfo, desk: Data<Desk>, steps: Steps| {
            let (begun, gate) = (begun.clone(), gate.clone());
            async move {
                let resumed = steps.wait("answer", Wait::callback().telling(|issued| desk.mail(issued))).await?;
                if info.claimed.kind == HandleKind::Resumed {
                    begun.notify_one();
                    gate.notified().await;
                    steps.wait("more", Wait::approval()).await?;
                }
                Ok::<_, HandlerError>(format!("{:?} {}", info.claimed.attempt_type, resumed.signals[0].name))
            }
        }
    };
    rig.worker().data(desk).on("dies", dies).start().await.unwrap();
    let id = rig.submit("dies", &plain()).await;
    let issued = rig.until(letters.recv()).await.unwrap();
    rig.settle().await;
    rig.until(rig.client.signal(&issued[0], "yes").send()).await.unwrap();
    rig.until(begun.notified()).await;
    revoke(&rig, id).await;
    gate.notify_one();
    assert_eq!(rig.outcome(id).await.result.as_deref(), Some(&b"Reclaim yes"[..]));
    let attempts = rig.attempts(id).await;
    assert_eq!(attempts.last().unwrap().attempt_type, AttemptType::Reclaim);
    assert!(letters.try_recv().is_err(), "nobody was asked again");
}

#[tokio::test]
async fn a_suspension_whose_outcome_is_unknown_is_asked_for_again() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let faults = rig.faults.clone();
    let one = move |desk: Data<Desk>, steps: Steps| {
        let faults = faults.clone();
        async move {
            let before = desk.begin();
            let tell = |issued: Vec<Issued>| async move {
                if before == 0 {
                    faults.next_commit(CommitFault::Lost);
                }
                desk.mail(issued).await
            };
            steps.wait("answer", Wait::callback().telling(tell)).await?;
            Ok::<_, HandlerError>(())
        }
    };
    rig.worker().data(desk).on("one", one).start().await.unwrap();
    let id = rig.submit("one", &plain()).await;
    let issued = rig.until(letters.recv()).await.unwrap();
    rig.pass(Duration::from_secs(5)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
    rig.until(rig.client.signal(&issued[0], "go").send()).await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(rig.attempts(id).await.len(), 1);
}

#[tokio::test]
async fn a_suspension_that_is_dropped_halfway_suspends_all_the_same() {
    let rig = Rig::start().await;
    let hasty = |Context(context): Context| async move {
        tokio::select! {
            biased;
            suspended = context.suspend(args(&context, 60)) => { suspended?; }
            // Enough turns to send the call, too few for an answer.
            () = tokio::task::yield_now() => { tokio::task::yield_now().await; }
        }
        Ok::<_, HandlerError>(())
    };
    rig.worker().on("hasty", hasty).start().await.unwrap();
    let id = rig.submit("hasty", &plain()).await;
    rig.settle().await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
}

/// Returns a suspension with one waitpoint, whose ids are made from `number`.
pub fn args(context: &leasehold_actors::apps::fleet::HandlerContext, number: u128) -> SuspendArgs {
    let condition = ResumeCondition::Single { waitpoint_key: "k".to_owned(), matcher: SignalMatcher::Wildcard };
    let waitpoint =
        WaitpointBinding::Fresh { waitpoint_id: Uuid::from_u128(number).into(), waitpoint_key: "k".to_owned() };
    let reason = SuspensionReason::WaitingForSignal;
    SuspendArgs::new(Uuid::from_u128(number + 1).into(), waitpoint, condition, reason, context.now())
}

#[tokio::test]
async fn a_handler_may_return_its_suspension_as_an_actor_does() {
    let rig = Rig::start().await;
    let returns = |info: TaskInfo, Context(context): Context| async move {
        if info.claimed.kind == HandleKind::Resumed {
            return HandlerOutcome::Complete(None);
        }
        HandlerOutcome::Suspend(Box::new(args(&context, 10)))
    };
    let refused = |Context(context): Context| async move {
        let mut args = args(&context, 20);
        args.waitpoints.clear();
        HandlerOutcome::Suspend(Box::new(args))
    };
    rig.worker().on("returns", returns).on("refused", refused).start().await.unwrap();
    let id = rig.submit("returns", &plain()).await;
    rig.settle().await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
    let resume = leasehold_contract::ResumeExecution {
        execution_id: id,
        trigger: leasehold_core::record::ResumeTrigger::Operator,
        resume_delay_ms: 0,
    };
    rig.until(rig.engine.resume_execution(resume)).await.unwrap();
    assert!(rig.outcome(id).await.is_success());

    let id = rig.submit("refused", &plain()).await;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert_eq!(rig.failures(id).await, [Some("handler_suspend".to_owned())]);
}

#[tokio::test]
async fn a_returned_suspension_that_is_satisfied_already_runs_the_handler_again_on_its_lease() {
    use leasehold_contract::Suspension;
    let rig = Rig::start().await;
    let client = rig.client.clone();
    let early = move |info: TaskInfo, Context(context): Context| {
        let client = client.clone();
        async move {
            if info.claimed.kind == HandleKind::Resumed {
                return HandlerOutcome::Complete(Some(info.claimed.lease_epoch.to_string().into()));
            }
            let pending = context.engine().create_waitpoint(&context.handle(), "k".to_owned(), 60_000).await.unwrap();
            let issued = Issued {
                execution_id: context.execution_id(),
                waitpoint_id: pending.waitpoint_id,
                waitpoint_key: "k".to_owned(),
                token: pending.hmac_token,
            };
            client.signal(&issued, "early").send().await.unwrap();
            let pending = WaitpointBinding::UsePending { waitpoint_id: pending.waitpoint_id };
            HandlerOutcome::Suspend(Box::new(SuspendArgs { waitpoints: vec![pending], ..args(&context, 30) }))
        }
    };
    rig.worker().on("early", early).start().await.unwrap();
    let id = rig.submit("early", &plain()).await;
    assert_eq!(rig.outcome(id).await.result.as_deref(), Some(&b"1"[..]));
}

#[tokio::test]
async fn what_a_handler_says_after_it_was_suspended_is_dropped() {
    let rig = Rig::start().await;
    let goes_on = |Context(context): Context| async move {
        let outcome = context.suspend(args(&context, 40)).await.unwrap();
        assert!(matches!(outcome, SuspendOutcome::Suspended { .. }));
        assert!(context.token().is_cancelled());
        context.suspend(args(&context, 50)).await.unwrap_err();
        "done"
    };
    rig.worker().on("goes on", goes_on).start().await.unwrap();
    let id = rig.submit("goes on", &plain()).await;
    rig.pass(Duration::from_secs(5)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
}
