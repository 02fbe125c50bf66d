//! Tests waits whose worker is interrupted while it notifies the senders of signals.

use crate::engine::mistakes::revoke;
use crate::engine::rig::{Rig, limited, plain};
use crate::engine::waits::Desk;
use leasehold_contract::{CreateQuotaPolicy, ListApprovals, Quotas, Reads, Suspension};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::state::PublicState;
use leasehold_fleet::Host;
use leasehold_sdk::{
    Context, Data, HandlerError, Issued, Json, Payload, Resumed, Steps, TimeoutBehavior, Wait, WorkerBuilder,
};
use std::time::Duration;

/// Sends the waitpoints. The first call then hangs until its run is cancelled.
async fn hang_once(desk: &Desk, context: &Context, issued: Vec<Issued>) -> Result<(), HandlerError> {
    desk.mail(issued).await?;
    if desk.begin() > 0 {
        return Ok(());
    }
    context.token().cancelled().await;
    Err(HandlerError::transient("interrupted"))
}

async fn work_for(context: &Context, seconds: u64) {
    // tidy: sleep because the clock is the test's own
    context.engine().clock().sleep(Duration::from_secs(seconds)).await;
}

fn keys_of(resumed: Resumed) -> Json<Vec<String>> {
    Json(resumed.signals.into_iter().map(|signal| signal.key).collect())
}

/// Returns a worker whose workflow waits at the waitpoints that its payload lists.
fn worker(rig: &Rig, desk: Desk) -> WorkerBuilder {
    let steps = |Payload(keys): Payload<Vec<String>>, desk: Data<Desk>, context: Context, steps: Steps| async move {
        let wait = Wait::all_of(keys).telling(|issued| hang_once(&desk, &context, issued));
        Ok::<_, HandlerError>(keys_of(steps.wait("vote", wait).await?))
    };
    rig.worker().data(desk).on("steps", steps)
}

const CASES: [&[&str]; 2] = [&["ann"], &["ann", "ben"]];

#[tokio::test]
async fn the_next_worker_sends_the_same_waitpoints_and_keeps_earlier_signals() {
    for keys in CASES {
        for is_graceful in [false, true] {
            let rig = Rig::start().await;
            let (desk, mut letters) = Desk::new();
            let first_worker = worker(&rig, desk).start().await.unwrap();
            let id = rig.client.submit_json("steps", &keys).await.unwrap().execution_id;
            let issued = rig.until(letters.recv()).await.unwrap();
            let (last, earlier) = issued.split_last().unwrap();
            for waitpoint in earlier {
                rig.until(rig.client.signal(waitpoint, "done").send()).await.unwrap();
            }

            if is_graceful {
                rig.until(first_worker.drain(Duration::from_secs(1))).await;
                let (desk, next_letters) = Desk::new();
                desk.begin();
                letters = next_letters;
                worker(&rig, desk).start().await.unwrap();
            } else {
                revoke(&rig, id).await;
            }

            assert_eq!(rig.until(letters.recv()).await.unwrap(), issued, "{keys:?}");
            rig.settle().await;
            assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended));
            rig.until(rig.client.signal(last, "done").send()).await.unwrap();
            assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), keys);
        }
    }
}

#[tokio::test]
async fn a_wait_that_ends_before_the_reclaim_notifies_nobody_again() {
    for keys in CASES {
        let rig = Rig::start().await;
        let (desk, mut letters) = Desk::new();
        worker(&rig, desk).start().await.unwrap();
        let id = rig.client.submit_json("steps", &keys).await.unwrap().execution_id;
        for waitpoint in rig.until(letters.recv()).await.unwrap() {
            rig.until(rig.client.signal(&waitpoint, "done").send()).await.unwrap();
        }

        revoke(&rig, id).await;
        assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), keys);
        assert!(letters.try_recv().is_err());
    }
}

#[tokio::test]
async fn the_resume_delay_applies_to_a_wait_that_ends_during_the_notification() {
    let rig = Rig::start().await;
    let race = |client: Data<leasehold_sdk::Client>, steps: Steps| async move {
        let tell = |issued: Vec<Issued>| async move { client.signal(&issued[1], "done").send().await.map(drop) };
        let wait = Wait::any_of(["a", "b"]).resume_delay(Duration::from_secs(90)).telling(tell);
        Ok::<_, HandlerError>(keys_of(steps.wait("race", wait).await?))
    };
    rig.worker().data(rig.client.clone()).on("race", race).start().await.unwrap();
    let id = rig.submit("race", &plain()).await;
    assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["b"]);
    assert!(rig.clock_ms() >= 90_000);
}

#[tokio::test]
async fn a_panic_in_the_notification_closes_the_waitpoints_and_the_wait_starts_again() {
    for keys in [&["b"][..], &["a", "b"]] {
        let rig = Rig::start().await;
        let (desk, mut letters) = Desk::new();
        let vote = move |desk: Data<Desk>, steps: Steps| async move {
            let tell = |issued| async move {
                desk.mail(issued).await?;
                assert_ne!(desk.begin(), 0, "the first notification panics");
                Ok::<_, HandlerError>(())
            };
            Ok::<_, HandlerError>(keys_of(steps.wait("vote", Wait::any_of(keys.iter().copied()).telling(tell)).await?))
        };
        rig.worker().data(desk).on("vote", vote).start().await.unwrap();
        let id = rig.submit("vote", &plain()).await;
        let stale = rig.until(letters.recv()).await.unwrap();
        rig.settle().await;
        assert!(rig.engine.read_suspension(id).await.unwrap().unwrap().closed.is_some());
        let refused = rig.until(rig.client.signal(&stale[0], "done").send()).await.unwrap_err();
        // With one waitpoint, the run waits out the short backoff of its step instead.
        if keys.len() > 1 {
            assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Delayed));
            assert_eq!(refused.code(), "target_not_signalable");
        }

        let issued = rig.until(letters.recv()).await.unwrap();
        rig.until(rig.client.signal(issued.last().unwrap(), "done").send()).await.unwrap();
        assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["b"]);
    }
}

#[tokio::test]
async fn a_slow_notification_counts_toward_the_timeout_only_with_one_waitpoint() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let vote = |Payload(keys): Payload<Vec<String>>, desk: Data<Desk>, context: Context, steps: Steps| async move {
        let tell = |issued| async {
            // This is longer than the timeout and its allowance of 30 s.
            work_for(&context, 50).await;
            desk.mail(issued).await
        };
        let resumed = steps.wait("vote", Wait::any_of(keys).telling(tell)).await?;
        work_for(&context, 8).await;
        Ok::<_, HandlerError>(keys_of(resumed))
    };
    rig.worker().data(desk).on("vote", vote).start().await.unwrap();
    let submit = |keys: &[&str]| rig.client.submit_json("vote", &keys).timeout(Duration::from_secs(10)).retries(0);

    let id = submit(&["ann", "ben"]).await.unwrap().execution_id;
    let issued = rig.until(letters.recv()).await.unwrap();
    rig.until(rig.client.signal(&issued[1], "done").send()).await.unwrap();
    assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["ben"]);

    let id = submit(&["ann"]).await.unwrap().execution_id;
    rig.outcome(id).await;
    assert_eq!(rig.failures(id).await, [Some("timeout".to_owned())]);
}

#[tokio::test]
async fn a_hung_notification_does_not_hold_up_a_wait_that_has_ended() {
    for expected in [&["ann"][..], &[]] {
        let rig = Rig::start().await;
        let (desk, mut letters) = Desk::new();
        let vote = |desk: Data<Desk>, steps: Steps| async move {
            let hang = |issued| async {
                desk.mail(issued).await?;
                std::future::pending::<Result<(), HandlerError>>().await
            };
            let wait = Wait::any_of(["ann", "ben"])
                .timeout(Duration::from_secs(20), TimeoutBehavior::AutoResumeWithTimeoutSignal)
                .telling(hang);
            Ok::<_, HandlerError>(keys_of(steps.wait("vote", wait).await?))
        };
        rig.worker().data(desk).on("vote", vote).start().await.unwrap();
        let id = rig.client.submit("vote", "").ordered_by("customer").await.unwrap().execution_id;

        for waitpoint in &rig.until(letters.recv()).await.unwrap()[..expected.len()] {
            rig.until(rig.client.signal(waitpoint, "done").send()).await.unwrap();
        }
        assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), expected);
        assert!(letters.try_recv().is_err());
    }
}

#[tokio::test]
async fn a_wait_with_one_waitpoint_closes_if_it_is_dropped_during_its_notification() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let vote = |desk: Data<Desk>, context: Context, steps: Steps| async move {
        let wait = Wait::any_of(["ann"]).telling(|issued| hang_once(&desk, &context, issued));
        tokio::select! {
            _ = steps.wait("vote", wait) => {}
            () = work_for(&context, 1) => {}
        }
        work_for(&context, 20).await;
        Ok::<_, HandlerError>(())
    };
    rig.worker().data(desk).on("vote", vote).start().await.unwrap();
    let id = rig.submit("vote", &limited(10_000)).await;
    rig.until(letters.recv()).await.unwrap();

    rig.pass(Duration::from_secs(2)).await;
    assert!(rig.engine.read_suspension(id).await.unwrap().unwrap().closed.is_some());
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Active));
    rig.outcome(id).await;
    assert_eq!(rig.failures(id).await, [Some("timeout".to_owned())]);
}

#[tokio::test]
async fn the_resume_delay_applies_after_an_interrupted_notification() {
    let race = |desk: Data<Desk>, context: Context, steps: Steps| async move {
        let wait = Wait::any_of(["a", "b"]).resume_delay(Duration::from_secs(90));
        let resumed = steps.wait("race", wait.telling(|issued| hang_once(&desk, &context, issued))).await?;
        Ok::<_, HandlerError>(keys_of(resumed))
    };
    for is_graceful in [false, true] {
        let rig = Rig::start().await;
        let (desk, mut letters) = Desk::new();
        let first_worker = rig.worker().data(desk).on("race", race).start().await.unwrap();
        let id = rig.submit("race", &limited(10_000)).await;
        let issued = rig.until(letters.recv()).await.unwrap();
        rig.until(rig.client.signal(&issued[1], "done").send()).await.unwrap();

        if is_graceful {
            rig.until(first_worker.drain(Duration::from_secs(1))).await;
            rig.worker().data(Desk::new().0).on("race", race).start().await.unwrap();
        } else {
            revoke(&rig, id).await;
        }
        assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["b"]);
        assert!(rig.clock_ms() >= 90_000);
    }
}

#[tokio::test]
async fn a_notification_of_several_waitpoints_can_wait_for_a_task_with_the_same_quota() {
    let (rig, quota) = (Rig::start().await, QuotaPolicyId::from_uuid(uuid::Uuid::nil()));
    let policy = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) };
    rig.engine.create_quota_policy(policy).await.unwrap();
    let (desk, mut letters) = Desk::new();
    let vote = move |client: Data<leasehold_sdk::Client>, desk: Data<Desk>, steps: Steps| async move {
        let tell = |issued| async {
            let mail = client.submit("mail", "").quota(quota).await?.execution_id;
            client.wait(mail, Duration::from_hours(1)).await?;
            desk.mail(issued).await
        };
        Ok::<_, HandlerError>(keys_of(steps.wait("vote", Wait::any_of(["ann", "ben"]).telling(tell)).await?))
    };
    rig.worker().data(rig.client.clone()).data(desk).on("vote", vote).on("mail", || async {}).start().await.unwrap();
    let id = rig.client.submit("vote", "").quota(quota).await.unwrap().execution_id;

    let issued = rig.until(letters.recv()).await.unwrap();
    rig.until(rig.client.signal(&issued[1], "done").send()).await.unwrap();
    assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["ben"]);
}

#[tokio::test]
async fn a_wait_escalates_during_a_hung_notification_and_the_next_worker_still_notifies() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let vote = |desk: Data<Desk>, context: Context, steps: Steps| async move {
        let wait = Wait::any_of(["ann", "ben"]).timeout(Duration::from_secs(20), TimeoutBehavior::Escalate);
        let resumed = steps.wait("vote", wait.telling(|issued| hang_once(&desk, &context, issued))).await?;
        Ok::<_, HandlerError>(keys_of(resumed))
    };
    rig.worker().data(desk).on("vote", vote).start().await.unwrap();
    let id = rig.submit("vote", &plain()).await;
    let issued = rig.until(letters.recv()).await.unwrap();

    rig.pass(Duration::from_secs(21)).await;
    let listed = rig.until(rig.client.approvals(ListApprovals::default())).await.unwrap();
    assert_eq!(listed.items.iter().map(|approval| approval.needs_review).collect::<Vec<_>>(), [true]);
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Active));

    revoke(&rig, id).await;
    assert_eq!(rig.until(letters.recv()).await.unwrap(), issued);
    rig.until(rig.client.signal(&issued[0], "done").send()).await.unwrap();
    assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["ann"]);
}

#[tokio::test]
async fn a_wait_with_several_waitpoints_suspends_even_if_it_is_dropped() {
    for afterwards in ["step", "sleep", "work", "return"] {
        let rig = Rig::start().await;
        let (desk, mut letters) = Desk::new();
        let vote = move |desk: Data<Desk>, context: Context, steps: Steps| async move {
            let wait = Wait::any_of(["ann", "ben"]).telling(|issued| hang_once(&desk, &context, issued));
            tokio::select! {
                resumed = steps.wait("vote", wait) => return Ok(keys_of(resumed?)),
                () = work_for(&context, 1) => {}
            }
            // The run has no quota slot from here on.
            match afterwards {
                "step" => steps.run("fallback", |_| desk.mail(Vec::new())).await?,
                // tidy: sleep because the clock is the test's own
                "sleep" => steps.sleep("later", Duration::from_secs(60)).await?,
                "work" => work_for(&context, 20).await,
                _ => {}
            }
            Ok::<_, HandlerError>(Json(Vec::new()))
        };
        rig.worker().data(desk).on("vote", vote).start().await.unwrap();
        let id = rig.submit("vote", &plain()).await;
        let issued = rig.until(letters.recv()).await.unwrap();

        rig.pass(Duration::from_secs(2)).await;
        assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Suspended), "{afterwards}");
        rig.until(rig.client.signal(&issued[1], "done").send()).await.unwrap();
        assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), ["ben"]);
        assert!(letters.try_recv().is_err(), "{afterwards}");
    }
}

/// Returns the next version of [`worker`], which has another wait before the vote.
fn worker_with_added_wait(rig: &Rig, desk: Desk) -> WorkerBuilder {
    let steps = |Payload(keys): Payload<Vec<String>>, desk: Data<Desk>, steps: Steps| async move {
        steps.wait("added", Wait::all_of(["ann"]).telling(|issued| desk.mail(issued))).await?;
        let wait = Wait::all_of(keys).telling(|issued| desk.mail(issued));
        Ok::<_, HandlerError>(keys_of(steps.wait("vote", wait).await?))
    };
    rig.worker().data(desk).on("steps", steps)
}

#[tokio::test]
async fn signals_survive_a_deploy_that_adds_an_earlier_wait() {
    for keys in CASES {
        for last_signal in ["before the added wait", "during it", "after it"] {
            let rig = Rig::start().await;
            let signal = async |to: &Issued| rig.until(rig.client.signal(to, "done").send()).await.unwrap();
            let (desk, mut letters) = Desk::new();
            let old_worker = worker(&rig, desk).start().await.unwrap();
            let id = rig.client.submit_json("steps", &keys).await.unwrap().execution_id;
            let issued = rig.until(letters.recv()).await.unwrap();
            let (last, earlier) = issued.split_last().unwrap();
            for waitpoint in earlier {
                signal(waitpoint).await;
            }
            rig.until(old_worker.drain(Duration::from_secs(1))).await;

            if last_signal == "before the added wait" {
                signal(last).await;
                rig.pass(Duration::from_secs(1)).await;
            }
            let (desk, mut letters) = Desk::new();
            worker_with_added_wait(&rig, desk).start().await.unwrap();
            let added = rig.until(letters.recv()).await.unwrap();
            rig.settle().await;
            if last_signal == "during it" {
                signal(last).await;
            }
            signal(&added[0]).await;
            if last_signal == "after it" {
                assert_eq!(rig.until(letters.recv()).await.unwrap(), issued);
                signal(last).await;
            }
            assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), keys, "{keys:?}, {last_signal}");
        }
    }
}

#[tokio::test]
async fn signals_survive_an_older_worker_that_cannot_decode_the_payload() {
    for keys in CASES {
        for last_signal in ["before the failure", "during the backoff", "after the retry"] {
            let rig = Rig::start().await;
            let signal = async |to: &Issued| rig.until(rig.client.signal(to, "done").send()).await.unwrap();
            let (desk, mut letters) = Desk::new();
            let new_worker = worker(&rig, desk).start().await.unwrap();
            let id = rig.client.submit_json("steps", &keys).retries(1).await.unwrap().execution_id;
            let issued = rig.until(letters.recv()).await.unwrap();
            let (last, earlier) = issued.split_last().unwrap();
            for waitpoint in earlier {
                signal(waitpoint).await;
            }
            rig.until(new_worker.drain(Duration::from_secs(1))).await;

            if last_signal == "before the failure" {
                signal(last).await;
            }
            let old_worker = rig.worker().on("steps", |_: Payload<u8>| async {}).start().await.unwrap();
            rig.settle().await;
            rig.until(old_worker.drain(Duration::ZERO)).await;
            assert_eq!(rig.failures(id).await, [Some("extractor_payload_decode".to_owned())]);
            if last_signal == "during the backoff" {
                signal(last).await;
            }

            let (desk, mut letters) = Desk::new();
            desk.begin();
            worker(&rig, desk).start().await.unwrap();
            if last_signal == "after the retry" {
                assert_eq!(rig.until(letters.recv()).await.unwrap(), issued);
                signal(last).await;
            }
            assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), keys, "{keys:?}, {last_signal}");
            assert!(letters.try_recv().is_err());
        }
    }
}
