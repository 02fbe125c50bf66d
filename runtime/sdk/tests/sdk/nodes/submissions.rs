//! Submissions whose owner is unreachable, or whose response is lost between two nodes.

use crate::nodes::rig::{Rig, pass};
use futures::future::{join, join_all, join3};
use leasehold_contract::{Retention, SetRetention};
use leasehold_sdk::{TaskDef, WorkerBuilder};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

const COUNT: TaskDef<u32> = TaskDef::new("count");

#[tokio::test(start_paused = true)]
async fn a_submission_runs_once_when_its_owner_stalls_or_crashes_before_responding() {
    for crashes in [false, true] {
        let rig = Rig::start(2).await;
        let node = &rig.nodes[0];
        let submission = |number: u32| match number % 2 {
            0 => node.client.submit_task(COUNT, &number).untyped(),
            _ => node.client.submit_task(COUNT, &number).idempotency_key(number.to_string()).untyped(),
        };

        // The first submissions open the connection, so that the later ones arrive.
        for number in 0..20 {
            submission(number).await.unwrap();
        }
        rig.pipes.cut(&rig.nodes[1].address, &node.address);
        let singles = join_all((20..40).map(|number| submission(number).send()));
        // A debounced submission is never resent, which must not keep the others of its batch from it.
        let debounced = node.client.submit("other", "").debounce("key", Duration::from_secs(1));
        let batch = node.client.submit_many((40..60).map(submission).chain([debounced]));
        let outage = async {
            pass(Duration::from_secs(3)).await;
            if crashes {
                rig.crash(1).await;
            }
            rig.pipes.heal();
        };
        let (singles, batch, ()) = join3(singles, batch, outage).await;
        for submitted in singles.into_iter().chain(batch.into_iter().take(20)) {
            assert!(!submitted.unwrap().duplicate);
        }

        let runs = Arc::new(Mutex::new(Vec::new()));
        let recorded = runs.clone();
        let count = move |number: u32| {
            recorded.lock().unwrap().push(number);
            std::future::ready(())
        };
        WorkerBuilder::embedded(node.engine.clone()).task(COUNT, count).start().await.unwrap();
        pass(Duration::from_secs(10)).await;
        runs.lock().unwrap().sort_unstable();
        assert_eq!(*runs.lock().unwrap(), (0..60).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn a_submission_is_not_resent_if_retention_may_have_removed_its_first_copy() {
    let rig = Rig::start(2).await;
    let node = &rig.nodes[0];
    node.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    let submit = |number: u32| node.client.submit_task(COUNT, &number).idempotency_key(number.to_string()).send();
    for number in 0..20 {
        submit(number).await.unwrap();
    }

    rig.pipes.cut(&rig.nodes[1].address, &node.address);
    let outage = async {
        pass(Duration::from_secs(3)).await;
        rig.pipes.heal();
    };
    let (results, ()) = join(join_all((20..40).map(submit)), outage).await;
    assert!(results.iter().any(|result| result.as_ref().is_err_and(|error| error.code() == "outcome_unknown")));
}

#[tokio::test(start_paused = true)]
async fn the_value_of_a_policys_own_retention_decides_about_a_resend() {
    for (policy, is_resent) in [(r#"{"retention_ms":86400000}"#, true), (r#"{"retention_ms":1000}"#, false)] {
        let rig = Rig::start(2).await;
        let node = &rig.nodes[0];
        let submit = |number: u32| {
            node.client.submit("count", "").policy_json(policy).idempotency_key(number.to_string()).send()
        };
        for number in 0..20 {
            submit(number).await.unwrap();
        }

        rig.pipes.cut(&rig.nodes[1].address, &node.address);
        let outage = async {
            pass(Duration::from_secs(3)).await;
            rig.pipes.heal();
        };
        let (results, ()) = join(join_all((20..40).map(submit)), outage).await;
        assert_eq!(results.iter().all(Result::is_ok), is_resent, "{policy}");
    }
}

#[tokio::test(start_paused = true)]
async fn submissions_wait_for_the_takeover_of_a_crashed_node() {
    let rig = Rig::start(2).await;
    let client = &rig.nodes[0].client;
    rig.crash(1).await;
    pass(Duration::from_millis(200)).await;

    let keys: Vec<_> = (0..40).map(|number: u32| number.to_string()).collect();
    let submission = |key: &String| client.submit_task(COUNT, &0).idempotency_key(key).untyped();
    let singles = join_all(keys[..20].iter().map(|key| submission(key).send()));
    let (singles, batch) = join(singles, client.submit_many(keys[20..].iter().map(submission))).await;
    for submitted in singles.into_iter().chain(batch) {
        assert!(!submitted.unwrap().duplicate);
    }
}

#[tokio::test(start_paused = true)]
async fn a_submission_across_a_cut_waits_for_30_seconds_or_a_shutdown_and_names_the_owner() {
    for (stops, seconds) in [(false, 28..37), (true, 5..10)] {
        let rig = Rig::start(2).await;
        let node = &rig.nodes[0];
        rig.pipes.cut(&node.address, &rig.nodes[1].address);
        pass(Duration::from_secs(3)).await;

        let began = Instant::now();
        let submit = |number: u32| node.client.submit_task(COUNT, &number).idempotency_key(number.to_string()).send();
        let stop = async {
            pass(Duration::from_secs(5)).await;
            if stops {
                node.engine.router().drain(Duration::from_secs(5)).await.unwrap();
            }
        };
        let (results, ()) = join(join_all((0..20).map(submit)), stop).await;
        assert!(seconds.contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());

        let error = results.into_iter().find_map(Result::err).unwrap();
        assert_eq!(error.code(), "partition_unavailable");
        assert!(error.to_string().contains(r#"the node "node-1" at node-1, which this node cannot reach"#), "{error}");
    }
}
