//! `expire_execution`: ends a timed-out execution without a retry. A call that does not apply returns an outcome, not
//! an error.

use crate::case::Case;
use crate::states::{ended, ended_without};
use leasehold_contract::{
    AdmissionBlock, BlockExecution, ExpireExecution, ExpireOutcome, ExpirePhase, RescheduleExecution,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::state::{AttemptLifecycle, TerminalOutcome};
use leasehold_tests::harness::act::{failure, revocation};
use leasehold_tests::harness::{Harness, TTL_MS};

const DEADLINE: &str = r#"{"timeout_policy":{"execution_deadline_ms":60000},"retry_policy":{"max_retries":9}}"#;
const TIMEOUT: &str = r#"{"timeout_policy":{"attempt_timeout_ms":10000}}"#;

fn expiring(execution_id: ExecutionId, phase: ExpirePhase) -> ExpireExecution {
    ExpireExecution { execution_id, phase, attempt_index: None }
}

async fn expire(case: &Harness, id: ExecutionId, phase: ExpirePhase) -> ExpireOutcome {
    case.engine.expire_execution(expiring(id, phase)).await.expect("never refused")
}

async fn left_alone(case: &Case, args: ExpireExecution) -> ExpireOutcome {
    case.changes_nothing(args.execution_id, case.engine.expire_execution(args.clone())).await
}

pub async fn past_its_deadline_a_waiting_execution_ends(case: &mut Case) {
    let id = case.created_under(DEADLINE).await;
    case.advance(60_000);
    assert_eq!(expire(case, id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
    assert_eq!(case.vector(id).await, ended_without("expired", "pending_first_attempt"));
    assert_eq!(case.story(id).await, ["completed expired"]);
    let record = case.record(id).await;
    assert_eq!((record.failure_reason.as_deref(), record.completed_at), (Some("execution_deadline"), Some(case.now())));
    let entry = case.entry(id).await;
    assert_eq!((entry.queue.as_str(), entry.score, entry.due_at), ("terminal", case.now().0, None));
}

pub async fn past_its_deadline_it_ends_wherever_it_waits(case: &mut Case) {
    let until = case.now().plus(1_000_000);
    let delayed = case.created(|args| {
        args.delay_until = Some(until);
        args.policy_json = leasehold_tests::harness::act::policy(DEADLINE);
    });
    let delayed = delayed.await;
    let blocked = case.created_under(DEADLINE).await;
    let block = BlockExecution { execution_id: blocked, reason: AdmissionBlock::WaitingForQuota, detail: None };
    case.engine.block_execution_for_admission(block).await.unwrap();
    let granted = case.created_under(DEADLINE).await;
    let args = leasehold_contract::IssueClaimGrant { grant_ttl_ms: 1_000_000, ..case.grant(granted) };
    case.engine.issue_claim_grant(args).await.unwrap();
    case.advance(60_000);
    for id in [delayed, blocked, granted] {
        assert_eq!(expire(case, id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
        assert_eq!(case.vector(id).await, ended_without("expired", "pending_first_attempt"));
        assert_eq!(case.record(id).await.grant, None);
    }
}

pub async fn past_its_deadline_a_running_execution_ends_and_is_not_retried(case: &mut Case) {
    let id = case.created_under(DEADLINE).await;
    case.engine.issue_claim_grant(case.grant(id)).await.unwrap();
    let claim = leasehold_contract::ClaimExecution { lease_ttl_ms: 90_000, ..case.claim(id) };
    let held = case.engine.claim_execution(claim).await.unwrap().execution;
    case.advance(60_000);
    assert_eq!(expire(case, id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
    assert_eq!(case.vector(id).await, ended("expired"));
    let story = ["acquired 1", "released 1 expired:execution_deadline", "completed expired"];
    assert_eq!(case.story(id).await, story);
    let record = case.record(id).await;
    let attempt = record.attempt.as_ref().unwrap();
    assert_eq!((attempt.lifecycle, attempt.ended_at), (AttemptLifecycle::EndedFailure, Some(case.now())));
    assert_eq!((record.lease.as_ref(), record.retry_count), (None, 0));
    case.other_refused(id, case.engine.fail_execution(failure(&held)), "execution_not_active").await;
}

pub async fn an_attempt_over_its_time_ends_the_execution(case: &mut Case) {
    let held = case.leased_under(TIMEOUT).await.execution;
    let id = held.execution_id;
    case.advance(10_000);
    assert_eq!(expire(case, id, ExpirePhase::AttemptTimeout).await, ExpireOutcome::Expired);
    assert_eq!(case.vector(id).await, ended("expired"));
    assert_eq!(case.story(id).await, ["acquired 1", "released 1 expired:attempt_timeout", "completed expired"]);
    let record = case.record(id).await;
    assert_eq!(record.failure_reason.as_deref(), Some("attempt_timeout"));
    assert_eq!(record.attempt.as_ref().unwrap().failure_reason.as_deref(), Some("attempt_timeout"));
}

pub async fn a_lapsed_lease_does_not_stop_the_clocks(case: &mut Case) {
    let held = case.leased_under(r#"{"timeout_policy":{"attempt_timeout_ms":40000}}"#).await;
    let id = held.execution.execution_id;
    case.lapse(held).await;
    case.advance(40_000 - TTL_MS);
    assert_eq!(expire(case, id, ExpirePhase::AttemptTimeout).await, ExpireOutcome::Expired);
    let story = ["acquired 1", "expired 1", "released 1 expired:attempt_timeout", "completed expired"];
    assert_eq!(case.story(id).await, story);
}

pub async fn a_revocation_stops_the_attempts_clock_and_not_the_deadline(case: &mut Case) {
    const BOTH: &str = r#"{"timeout_policy":{"attempt_timeout_ms":100,"execution_deadline_ms":1000}}"#;
    let id = case.leased_under(BOTH).await.execution.execution_id;
    case.engine.revoke_lease(revocation(id)).await.unwrap();
    case.advance(1000);
    let args = expiring(id, ExpirePhase::AttemptTimeout);
    assert_eq!(left_alone(case, args).await, ExpireOutcome::NotArmed);
    assert_eq!(expire(case, id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
}

pub async fn a_clock_is_due_when_its_time_is_reached_and_not_before(case: &mut Case) {
    for (policy, phase, ms) in
        [(DEADLINE, ExpirePhase::ExecutionDeadline, 60_000), (TIMEOUT, ExpirePhase::AttemptTimeout, 10_000)]
    {
        let id = case.leased_under(policy).await.execution.execution_id;
        assert_eq!(left_alone(case, expiring(id, phase)).await, ExpireOutcome::NotYetDue);
        case.advance(ms - 1);
        assert_eq!(left_alone(case, expiring(id, phase)).await, ExpireOutcome::NotYetDue);
        case.advance(1);
        assert_eq!(expire(case, id, phase).await, ExpireOutcome::Expired);
    }
}

pub async fn a_clock_that_does_not_run_ends_nothing(case: &mut Case) {
    let waiting = case.created_under(TIMEOUT).await;
    let parked = case.leased_under(TIMEOUT).await;
    case.engine.delay(&parked.handle, case.now().plus(90_000)).await.unwrap();
    let leased = case.leased().await.execution.execution_id;
    case.advance(20_000);
    for args in [
        expiring(waiting, ExpirePhase::AttemptTimeout),
        expiring(waiting, ExpirePhase::ExecutionDeadline),
        expiring(parked.execution.execution_id, ExpirePhase::AttemptTimeout),
        expiring(leased, ExpirePhase::ExecutionDeadline),
    ] {
        assert_eq!(left_alone(case, args).await, ExpireOutcome::NotArmed);
    }
}

pub async fn a_timeout_ends_only_the_attempt_it_was_armed_for(case: &mut Case) {
    let held = case.leased_under(r#"{"timeout_policy":{"attempt_timeout_ms":20000}}"#).await;
    let id = held.execution.execution_id;
    case.engine.revoke_lease(revocation(id)).await.unwrap();
    case.reclaim_lost(id).await;
    case.advance(20_000);
    let of = |index| ExpireExecution {
        attempt_index: Some(AttemptIndex(index)),
        ..expiring(id, ExpirePhase::AttemptTimeout)
    };
    assert_eq!(left_alone(case, of(0)).await, ExpireOutcome::NotArmed);
    assert_eq!(case.engine.expire_execution(of(1)).await, Ok(ExpireOutcome::Expired));
}

pub async fn what_has_ended_stays_as_it_ended(case: &mut Case) {
    for outcome in [TerminalOutcome::Success, TerminalOutcome::Cancelled, TerminalOutcome::Expired] {
        let id = case.ended(outcome).await.execution.execution_id;
        for phase in [ExpirePhase::AttemptTimeout, ExpirePhase::ExecutionDeadline] {
            assert_eq!(left_alone(case, expiring(id, phase)).await, ExpireOutcome::AlreadyTerminal);
        }
    }
}

pub async fn an_unknown_execution_is_an_answer(case: &mut Case) {
    for id in [case.id(), case.id_in(case.partitions())] {
        let args = expiring(id, ExpirePhase::ExecutionDeadline);
        assert_eq!(left_alone(case, args).await, ExpireOutcome::NotFoundCleaned);
    }
}

pub async fn a_start_deadline_ends_only_what_has_not_started(case: &mut Case) {
    const SOON: &str = r#"{"start_within_ms":500}"#;
    let started = case.leased_under(SOON).await.execution.execution_id;
    let (expired, passed_over) = (case.created_under(SOON).await, case.created_under(SOON).await);
    assert_eq!(case.timer(expired).await, Some(case.now().plus(500)));
    case.pass(499).await;
    assert_eq!(expire(case, expired, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::NotYetDue);
    case.pass(1).await;
    assert_eq!(expire(case, started, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::NotArmed);
    assert_eq!(expire(case, expired, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
    let poll = leasehold_contract::PollTasks { max_wait: std::time::Duration::ZERO, ..case.poll() };
    assert!(case.engine.poll_tasks(poll).await.unwrap().is_empty(), "a claim may come before the timer");
    for id in [expired, passed_over] {
        assert_eq!(case.record(id).await.failure_reason.as_deref(), Some("start_deadline"));
    }
    case.engine.replay_execution(leasehold_tests::harness::act::replay(expired)).await.unwrap();
    assert_eq!(crate::journal::claim(case).await.id, expired);
}

pub async fn a_start_deadline_follows_a_reschedule(case: &mut Case) {
    let execution_id = case.created_under(r#"{"start_within_ms":500}"#).await;
    let delay_until = Some(case.now().plus(10_000));
    case.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until }).await.unwrap();
    assert_eq!(case.timer(execution_id).await, delay_until);

    case.pass(10_499).await;
    assert_eq!(expire(case, execution_id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::NotYetDue);
    case.pass(1).await;
    assert_eq!(expire(case, execution_id, ExpirePhase::ExecutionDeadline).await, ExpireOutcome::Expired);
}

crate::suite::cases! {
    past_its_deadline_a_waiting_execution_ends
    #[in_process] past_its_deadline_it_ends_wherever_it_waits // HTTP refuses this input at its edge.
    past_its_deadline_a_running_execution_ends_and_is_not_retried
    an_attempt_over_its_time_ends_the_execution
    a_lapsed_lease_does_not_stop_the_clocks
    a_revocation_stops_the_attempts_clock_and_not_the_deadline
    a_clock_is_due_when_its_time_is_reached_and_not_before
    a_clock_that_does_not_run_ends_nothing
    a_timeout_ends_only_the_attempt_it_was_armed_for
    what_has_ended_stays_as_it_ended
    an_unknown_execution_is_an_answer
    a_start_deadline_ends_only_what_has_not_started
    a_start_deadline_follows_a_reschedule
}
