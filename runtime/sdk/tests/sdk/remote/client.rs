//! The remote client, beside the local one.

use crate::engine::log::Log;
use crate::remote::proxy::{LOSE, PASS, listen};
use crate::remote::{Desk, PATIENCE, Rig};
use leasehold_contract::Reads;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::state::PublicState;
use leasehold_sdk::{
    Data, Flow, HandlerError, Json, OnSatisfied, Payload, RemoteClient, Steps, Submission, Trace, TraceContext,
    Upstreams, Wait,
};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const HOUR: Duration = Duration::from_secs(3600);

async fn start() -> (Rig, RemoteClient) {
    let rig = Rig::start().await;
    let remote = RemoteClient::new(&rig.url, None).unwrap();
    (rig, remote)
}

async fn count(client: &RemoteClient) -> usize {
    client.search(leasehold_contract::SearchExecutions::default()).await.unwrap().items.len()
}

#[tokio::test]
async fn a_submission_runs_with_its_options_and_its_result_comes_back() {
    let (rig, remote) = start().await;
    let double = |Payload(number): Payload<u64>, Trace(trace): Trace| async move { Json((number * 2, trace)) };
    tokio::spawn(rig.worker().lanes(["math"]).on("double", double).run(CancellationToken::new()));
    let trace = TraceContext::new(&format!("00-{:032x}-{:016x}-01", 7, 8), None).unwrap();
    let submission = remote.submit_json("double", &21).lane("math").priority(7).tag("app.user", "ann");
    let submission = submission.policy(&ExecutionPolicy::default()).keep_for(HOUR).deadline(HOUR).trace(trace.clone());
    let id = submission.await.unwrap().execution_id;
    let outcome = remote.wait(id, Duration::MAX).await.unwrap();
    assert_eq!(outcome.json::<(u64, TraceContext)>().unwrap(), (42, trace));
    assert_eq!(outcome, rig.client.wait(id, PATIENCE).await.unwrap());
    assert_eq!(remote.inspect(id).await.unwrap().unwrap().tags["app.user"], "ann");
    assert_eq!(remote.status(id).await.unwrap().unwrap().info.priority, 7);
}

#[tokio::test]
async fn both_clients_find_the_same_execution_under_a_key_or_an_id() {
    let (rig, remote) = start().await;
    for key in ["a", "b", "c", "d", "e"] {
        let first = rig.client.submit("mail", "one").idempotency_key(key).await.unwrap();
        let (second, differs) = remote.submit("mail", "two").idempotency_key(key).send_compared().await.unwrap();
        assert_eq!((second.execution_id, second.duplicate, differs), (first.execution_id, true, vec!["payload"]));
    }
    let id = ExecutionId::from_parts(3, uuid::Uuid::from_u128(1));
    assert_eq!(remote.submit("mail", "").execution_id(id).await.unwrap().execution_id, id);
    assert!(rig.client.submit("mail", "").execution_id(id).await.unwrap().duplicate);
}

#[tokio::test]
async fn only_a_delay_costs_a_look_at_the_servers_clock() {
    let rig = Rig::start().await;
    let (url, looks) = listen(&rig, "/v1/time", PASS);
    let remote = RemoteClient::new(&url, None).unwrap();
    remote.submit("now", "").await.unwrap();
    assert_eq!(*looks.borrow(), 0);
    let now = || rig.engine.env().time.now().0;
    let before = now();
    let id = remote.submit("later", "").delay(HOUR).await.unwrap().execution_id;
    let due = remote.status(id).await.unwrap().unwrap().delay_until.unwrap();
    assert!((before - 1000..now() + 1000).contains(&(due.0 - 3_600_000)), "{due}");
    assert_eq!(*looks.borrow(), 1);

    assert_eq!(remote.wait(id, Duration::ZERO).await.unwrap_err().code(), "timeout");
    remote.cancel(id, "too late").await.unwrap();
    assert_eq!(remote.wait(id, Duration::ZERO).await.unwrap().public_state, PublicState::Cancelled);
}

#[tokio::test]
async fn a_lost_answer_is_repeated_only_where_that_creates_nothing_twice() {
    for (key, answer) in [(None, Err("outcome_unknown")), (Some("order 7"), Ok(true))] {
        let (rig, direct) = start().await;
        let remote = RemoteClient::new(&listen(&rig, "POST /v1/executions ", LOSE).0, None).unwrap();
        let sent = key.into_iter().fold(remote.submit("mail", ""), Submission::idempotency_key).await;
        assert_eq!(sent.map(|submitted| submitted.duplicate).map_err(|error| error.code()), answer);
        assert_eq!(count(&direct).await, 1);
    }
    let (rig, direct) = start().await;
    let remote = RemoteClient::new(&listen(&rig, "POST /v1/flows ", LOSE).0, None).unwrap();
    assert!(remote.flow("f").node("a", remote.submit("mail", "").delay(HOUR)).await.unwrap().duplicate);
    assert_eq!(count(&direct).await, 1);
}

#[tokio::test]
async fn a_replacement_or_a_singleton_whose_answer_is_lost_is_sent_again_only_with_a_token() {
    let (rig, direct) = start().await;
    let lossy = || RemoteClient::new(&listen(&rig, "POST /v1/executions ", LOSE).0, None).unwrap();
    assert!(lossy().submit("sync", "").replacing("7").await.unwrap().duplicate);
    for policy in [r#"{"on_duplicate":"replace"}"#, r#"{"dedup_window_ms":1}"#] {
        let bare = lossy().submit("sync", "").idempotency_key(policy).policy_json(policy);
        assert_eq!(bare.await.unwrap_err().code(), "outcome_unknown");
    }
    assert_eq!(count(&direct).await, 3);
}

#[tokio::test]
async fn a_duplicate_that_differs_is_logged_or_refused_from_the_answer() {
    let (log, (_rig, remote)) = (Log::start(), start().await);
    let keyed = |kind: &str, payload: &'static str| remote.submit(kind, payload).idempotency_key("A-1");
    for payload in ["1", "1", "2"] {
        keyed("order", payload).await.unwrap();
    }
    log.has(1, &["although it differs", "payload"]);
    assert!(keyed("order", "2").refuse_different().await.unwrap_err().to_string().contains("differs (payload)"));
    assert_eq!(keyed("refund", "1").await.unwrap_err().code(), "idempotency_conflict");
}

#[tokio::test]
async fn a_key_with_any_characters_is_the_same_in_a_submission_and_in_a_path() {
    use leasehold_contract::{CreateQuotaPolicy, ReadQuotaKey, SetQuotaKey, UnsetQuotaKey};
    let ((rig, remote), quota, key) = (start().await, uuid::Uuid::nil().into(), "a/b ?,+%ä");
    remote.engine().create_quota_policy(CreateQuotaPolicy::new(quota)).await.unwrap();
    let mut own = SetQuotaKey::new(quota, key);
    own.max_requests_per_window = Some(5);
    remote.engine().set_quota_key(own).await.unwrap();
    let worker = rig.worker().on("send", || async {});
    tokio::spawn(worker.run(CancellationToken::new()));
    let submission = remote.submit("send", "").quota(quota).quota_key(key);
    remote.wait(submission.await.unwrap().execution_id, PATIENCE).await.unwrap();
    let status = remote.engine().read_quota_key(ReadQuotaKey::new(quota, key)).await.unwrap();
    assert_eq!((&*status.key, status.in_window), (key, 1));
    let status = remote.engine().unset_quota_key(UnsetQuotaKey::new(quota, key)).await.unwrap();
    assert_eq!(status.max_requests_per_window, 0);
}

#[tokio::test]
async fn many_submissions_keep_their_order_and_fail_alone() {
    let rig = Rig::start().await;
    let (url, requests) = listen(&rig, "POST /v1/executions", PASS);
    let remote = RemoteClient::new(&url, None).unwrap();
    let elsewhere = ExecutionId::from_parts(99, uuid::Uuid::from_u128(1));
    let sized = |kib: usize| remote.submit("mail", vec![0; kib << 10]);
    let all = [sized(300), sized(0).priority(-1), sized(0).execution_id(elsewhere), sized(1), sized(1025), sized(1024)];
    let mut found = Vec::new();
    for answer in remote.submit_many(all).await {
        found.push(match answer {
            Ok(one) => Ok(rig.engine.read_execution_context(one.execution_id).await.unwrap().input_payload.len() >> 10),
            Err(error) => Err(error.code()),
        });
    }
    let invalid = Err("invalid_input");
    assert_eq!(found, [Ok(300), invalid, invalid, Ok(1), Err("payload_too_large"), Ok(1024)]);
    assert_eq!(*requests.borrow(), 2);
}

fn purchase(flow: Flow, submit: impl Fn(&'static str, &'static str) -> Submission) -> Flow {
    let flow = flow.node("north", submit("echo", "1")).node("south", submit("echo", "2"));
    let flow = flow.node("sum", submit("sum", "")).after(["north", "south"]).with_results();
    flow.node("last", submit("echo", "")).takes(["sum"]).any_of(OnSatisfied::LetRun)
}

#[tokio::test]
async fn a_flow_runs_and_is_the_same_flow_for_both_clients() {
    let (rig, remote) = start().await;
    let echo = |Payload(number): Payload<u64>| async move { Json(number) };
    let sum = |all: Upstreams| async move {
        Ok::<_, HandlerError>(Json(all.result::<u64>("north")? + all.result::<u64>("south")?))
    };
    tokio::spawn(rig.worker().on("echo", echo).on("sum", sum).run(CancellationToken::new()));
    for number in 1..=4 {
        let id = FlowId::from(uuid::Uuid::from_u128(number));
        let first = purchase(remote.flow("buy").flow_id(id), |kind, json| remote.submit(kind, json)).await.unwrap();
        assert_eq!(remote.wait(first.members["last"], PATIENCE).await.unwrap().json::<u64>().unwrap(), 3);
        let again = purchase(rig.client.flow("buy").flow_id(id), |kind, json| rig.client.submit(kind, json));
        let again = again.await.unwrap();
        assert_eq!((first.duplicate, again.duplicate, again.members), (false, true, first.members));
    }
}

#[tokio::test]
async fn what_a_request_cannot_carry_is_refused_and_not_dropped() {
    let (_rig, remote) = start().await;
    let node = || remote.submit("mail", "");
    for (odd, field) in [(node().idempotency_key("k"), "idempotency_key"), (node().namespace("other"), "namespace")] {
        let error = remote.flow("f").node("a", node()).node("b", odd).await.unwrap_err();
        assert!(error.to_string().contains(&format!("nodes[1]: {field}")), "{error}");
    }
    assert_eq!(remote.flow("f").node("a", node()).into_spec().unwrap_err().code(), "unavailable");
    assert_eq!(count(&remote).await, 0);
}

#[tokio::test]
async fn a_signal_resumes_a_wait() {
    let (rig, remote) = start().await;
    let (desk, mut letters) = tokio::sync::mpsc::unbounded_channel();
    let ask = |desk: Data<Desk>, steps: Steps| async move {
        let resumed = steps.wait("build", Wait::callback().telling(|issued| desk.mail(issued))).await?;
        Ok::<_, HandlerError>(resumed.signals[0].name.clone())
    };
    tokio::spawn(rig.worker().data(Desk(desk)).on("ask", ask).run(CancellationToken::new()));
    let id = remote.submit("ask", "").await.unwrap().execution_id;
    remote.signal(&letters.recv().await.unwrap()[0], "built").await.unwrap();
    assert_eq!(remote.wait(id, PATIENCE).await.unwrap().result.as_deref(), Some(&b"built"[..]));
}

#[tokio::test]
async fn a_dead_address_is_passed_over_and_the_token_is_never_shown() {
    let (rig, dead) = (Rig::start().await, tokio::net::TcpSocket::new_v4().unwrap());
    dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let remote = RemoteClient::new(&format!("http://{}", dead.local_addr().unwrap()), Some("hunter2")).unwrap();
    assert_eq!(remote.submit("mail", "").await.unwrap_err().code(), "transport");
    let remote = remote.or(&rig.url).unwrap();
    assert!(!format!("{remote:?} {:?}", remote.submit("mail", "")).contains("hunter2"));
    assert!(!remote.submit("mail", "").await.unwrap().duplicate);
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_does_not_stretch_a_wait() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let remote = RemoteClient::new(&format!("http://{}", silent.local_addr().unwrap()), None).unwrap();
    let wait = remote.wait(ExecutionId::from_parts(0, uuid::Uuid::nil()), Duration::from_secs(1));
    assert_eq!(tokio::time::timeout(Duration::from_secs(4), wait).await.unwrap().unwrap_err().code(), "timeout");
}

#[tokio::test]
async fn submissions_of_one_key_arrive_in_the_order_of_their_calls() {
    let (rig, remote) = start().await;
    // Only the first has to ask for the server's time.
    let first = remote.submit("sync", "1").replacing("k").delay(HOUR).send();
    let (_, last) = futures::join!(first, remote.submit("sync", "2").replacing("k").send());
    assert_eq!(rig.engine.read_execution_state(last.unwrap().execution_id).await.unwrap(), Some(PublicState::Waiting));
    let calls = (1..=9).map(|number| remote.submit_json("index", &number).debounce("k", HOUR).send());
    let id = futures::future::try_join_all(calls).await.unwrap()[0].execution_id;
    assert_eq!(rig.engine.read_execution_context(id).await.unwrap().input_payload, "9");
}
