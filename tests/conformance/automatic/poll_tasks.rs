//! Tasks that could not be delivered.

use crate::case::Case;
use crate::limited::{ID, plain, quota, with};
use crate::signals::soon;
use leasehold_contract::{ExplainExecution, PollTasks, Task};
use leasehold_tests::harness::act::completion;
use serde_json::json;
use std::time::Duration;

pub async fn what_a_poll_that_hung_up_was_to_get_goes_to_the_next(case: &mut Case) {
    let done = async |task: &Task| {
        let handle = task.claimed.handle(case.backend.tag());
        case.engine.complete(&handle, None).await.expect("whoever gets it holds it");
    };
    for turns in 0..20 {
        let id = case.waiting().await;
        // It hangs up before, while or after its task is claimed.
        let poll = case.engine.poll_tasks(case.poll());
        let hang_up = async {
            for _ in 0..turns {
                tokio::task::yield_now().await;
            }
        };
        let answered = tokio::select! {
            biased;
            () = hang_up => None,
            tasks = poll => Some(tasks.unwrap()),
        };
        if let Some(tasks) = answered {
            done(&tasks[0]).await;
            continue;
        }
        let tasks = soon(case, case.engine.poll_tasks(case.poll())).await;
        let task = tasks.unwrap().remove(0);
        assert_eq!((task.claimed.execution_id, task.lease_reclaim_count), (id, 0), "after {turns} turns");
        done(&task).await;
    }
}

pub async fn credits_are_not_lost_with_a_partition(case: &mut Case) {
    let items: Vec<_> = (0..40).map(|number| case.create(case.id_in(number % 4))).collect();
    case.engine.create_executions(items).await.unwrap();
    let mut taken = 0;
    while taken < 40 {
        let poll = PollTasks { credits: 7, ..case.poll() };
        let tasks = soon(case, case.engine.poll_tasks(poll)).await.unwrap();
        assert!((1..=7).contains(&tasks.len()));
        taken += tasks.len();
        // What came too late for the poll is given back before the end.
        case.pass(5).await;
        case.kill().await;
    }
}

async fn of_key(case: &Case, key: &str) -> leasehold_core::ids::ExecutionId {
    let policy = json!({"quota_policy_id": ID, "quota_key": key}).to_string();
    case.created(|args| args.policy_json = Some(policy.into())).await
}

/// Takes all that may start. A poll that meets only refusals is empty.
async fn drain(case: &Case) -> Vec<Task> {
    let mut tasks = Vec::new();
    for _ in 0..4 {
        tasks.extend(case.engine.poll_tasks(PollTasks { max_wait: Duration::ZERO, ..case.poll() }).await.unwrap());
        case.pass(5).await;
    }
    tasks
}

pub async fn a_full_key_delays_no_other_and_its_waiter_follows_new_terms(case: &mut Case) {
    quota(case, 0, 1).await;
    let [first, waiter, other] = [of_key(case, "flood").await, of_key(case, "flood").await, of_key(case, "b").await];
    let mut tasks = drain(case).await;
    assert_eq!(tasks.iter().map(|task| task.claimed.execution_id).collect::<Vec<_>>(), [first, other]);
    let blockers = case.engine.explain_execution(ExplainExecution::new(waiter)).await.unwrap().blockers;
    assert!(blockers[0].detail.contains("\"flood\""), "{blockers:?}");
    case.engine.update_quota_policy(with(json!({"max_concurrent": 2}))).await.unwrap();
    tasks.extend(drain(case).await);
    assert_eq!(tasks[2].claimed.execution_id, waiter);
    for task in tasks {
        case.engine.complete_execution(completion(&task.claimed)).await.unwrap();
    }
    case.pass(1000).await;
    assert_eq!(case.engine.list_quota_keys(plain()).await.unwrap().items, [], "an idle key has no record");
}

crate::suite::cases! {
    #[in_process] what_a_poll_that_hung_up_was_to_get_goes_to_the_next // A socket delays the hang-up.
    credits_are_not_lost_with_a_partition
    a_full_key_delays_no_other_and_its_waiter_follows_new_terms
}
