//! Tasks that are defined with `TaskDef`.

use super::log::Log;
use super::rig::{Rig, request, retries};
use leasehold_contract::{ListTasks, Workers};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::state::PublicState;
use leasehold_sdk::{Data, Failure, HandlerError, Schedule, Steps, TaskDef, TaskError, TaskHandle, TaskInfo};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::mpsc;

const MINUTE: Duration = Duration::from_secs(60);

pub const GREET: TaskDef<String, String> = TaskDef::new("greet").lane("mail");
const ALERT: TaskDef<Failure> = TaskDef::new("alert").lane("alerts");
const FLAKY: TaskDef<u8> = TaskDef::new("flaky").lane("billing").priority(7).retries(2).after_failure(&ALERT);

pub async fn greet(name: String) -> Result<String, HandlerError> {
    if name.is_empty() {
        return Err(HandlerError::permanent("the name is empty").with_category("no_name"));
    }
    Ok(format!("Hello, {name}"))
}

async fn output<O: DeserializeOwned>(rig: &Rig, task: &TaskHandle<O>) -> Result<O, TaskError> {
    rig.until(task.result(MINUTE)).await
}

/// Starts a worker in which `FLAKY` always fails, and returns the failures that `ALERT` receives.
async fn flaky_worker(rig: &Rig) -> mpsc::UnboundedReceiver<Failure> {
    async fn alert(failure: Failure, task: TaskInfo, alerts: Data<mpsc::UnboundedSender<Failure>>) {
        assert_eq!(task.claimed.lane_id.as_str(), "alerts");
        alerts.send(failure).unwrap();
    }
    async fn flaky(input: u8, task: TaskInfo) -> Result<(), HandlerError> {
        Err(HandlerError::transient(format!("input {input}, retry {}", task.retry_count)))
    }
    let (alerts, received) = mpsc::unbounded_channel::<Failure>();
    rig.worker().task(FLAKY, flaky).task(ALERT, alert).data(alerts).start().await.unwrap();
    received
}

#[tokio::test]
async fn a_handle_returns_the_output_or_the_reason() {
    let rig = Rig::start().await;
    let submit = |name: &str| rig.client.submit_task(GREET, &name.into()).idempotency_key(format!("key-{name}"));
    let task = submit("Ann").await.unwrap();
    assert!(matches!(rig.until(task.result(Duration::ZERO)).await, Err(TaskError::Timeout { .. })));

    let cancelled = submit("Ben").await.unwrap();
    rig.client.cancel(cancelled.id(), "not needed").await.unwrap();
    assert!(output(&rig, &cancelled).await.unwrap_err().to_string().ends_with("ended as cancelled: not needed"));

    rig.worker().task(GREET, greet).start().await.unwrap();
    assert_eq!(output(&rig, &rig.client.task_handle(GREET, task.id())).await.unwrap(), "Hello, Ann");
    assert!(!task.is_duplicate() && submit("Ann").await.unwrap().is_duplicate());

    let failed = output(&rig, &submit("").await.unwrap()).await;
    let Err(TaskError::Failed { state, reason, category, .. }) = failed else { panic!("{failed:?}") };
    assert_eq!((state, &*reason, &*category), (PublicState::Failed, "the name is empty", "no_name"));

    let mistyped = rig.client.task_handle(TaskDef::<String, u8>::new("greet"), task.id());
    assert!(output(&rig, &mistyped).await.unwrap_err().to_string().contains("is not a u8"));
}

#[tokio::test]
async fn values_are_plain_json_and_a_missing_payload_is_null() {
    let rig = Rig::start().await;
    rig.worker().task(GREET, greet).task(TaskDef::<(), u8>::new("one"), async |()| 1_u8).start().await.unwrap();

    let create = request(rig.client.submit_task(GREET, &"Ann".into())).await;
    assert_eq!(create.input_payload, r#""Ann""#);
    assert_eq!(create.payload_encoding.as_deref(), Some("json"));

    let id = rig.client.submit("greet", r#""Ann""#).lane("mail").await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.result.unwrap(), r#""Hello, Ann""#);
    let id = rig.client.submit("one", "").await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.result.unwrap(), "1");
}

#[tokio::test]
async fn defaults_apply_to_a_submission_a_child_an_undo_a_flow_and_a_schedule() {
    const PARENT: TaskDef = TaskDef::new("parent");
    async fn parent((): (), steps: Steps) -> Result<(), HandlerError> {
        steps.run("reserve", |_| super::steps::ok(3_u8)).undo(|number| FLAKY.child(number)).await?;
        Ok(steps.call_task("charge", FLAKY, &2).await?)
    }
    let rig = Rig::start().await;
    let mut alerts = flaky_worker(&rig).await;
    rig.worker().task(PARENT, parent).start().await.unwrap();
    let mut expect_alert = async |input: u8| {
        let failure = rig.until(alerts.recv()).await.unwrap();
        assert_eq!(failure.reason, format!("input {input}, retry 2"));
        assert_eq!(failure.lane.as_str(), "billing");
    };

    rig.client.submit_task(FLAKY, &1).await.unwrap();
    expect_alert(1).await;
    rig.client.submit_task(PARENT, &()).await.unwrap();
    expect_alert(2).await;
    expect_alert(3).await;
    rig.client.flow("flow").node("only", rig.client.submit_task(FLAKY, &4).untyped()).await.unwrap();
    expect_alert(4).await;
    rig.until(rig.client.put_schedule(Schedule::every("tick", MINUTE).submit_task(FLAKY, &5))).await.unwrap();
    expect_alert(5).await;
}

#[tokio::test]
async fn the_options_of_a_submission_override_the_defaults() {
    let rig = Rig::start().await;
    let mut alerts = flaky_worker(&rig).await;
    let submit = || rig.client.submit_task(FLAKY, &1);

    assert_eq!(request(submit()).await.priority, 7);
    assert_eq!(request(submit().priority(0)).await.priority, 0);
    for submission in [submit().retries(1), submit().policy(&retries(1))] {
        submission.await.unwrap();
        assert_eq!(rig.until(alerts.recv()).await.unwrap().reason, "input 1, retry 1");
    }
}

#[tokio::test]
async fn the_options_of_a_schedule_override_the_defaults_in_any_order() {
    const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::from_u128(1));
    const LIMITED: TaskDef<u8> = FLAKY.quota(QUOTA).timeout(MINUTE);
    let rig = Rig::start().await;
    rig.quota(QUOTA).await;
    let options = |schedule: Schedule| schedule.lane("other").priority(0).quota_key("acme");
    let bare = Schedule::every("tick", MINUTE);

    for schedule in [options(bare.clone()).submit_task(LIMITED, &1), options(bare.submit_task(LIMITED, &1))] {
        rig.until(rig.client.put_schedule(schedule)).await.unwrap();
        let stored = rig.until(rig.client.schedule("tick").get()).await.unwrap();
        let execution = json!(stored.execution);
        assert_eq!(execution["lane_id"], "other");
        assert_eq!(execution["priority"].as_i64().unwrap_or(0), 0);
        assert_eq!(execution["policy"]["quota_key"], "acme");
        assert_eq!(execution["policy"]["quota_policy_id"], json!(QUOTA));
        assert_eq!(execution["policy"]["timeout_policy"]["attempt_timeout_ms"], 60_000);
    }
}

#[tokio::test]
async fn a_parent_collects_children_with_their_own_options() {
    const LANE: TaskDef<(), String> = TaskDef::new("lane");
    const PARENT: TaskDef<(), Vec<String>> = TaskDef::new("parent").lane("parents");
    async fn parent((): (), steps: Steps) -> Result<Vec<String>, HandlerError> {
        let inherited = steps.spawn_task("a", LANE, &()).await?;
        let moved = steps.spawn_task_with("b", LANE, &(), |child| child.lane("default"));
        Ok(steps.all_tasks([inherited, moved]).await?)
    }
    let rig = Rig::start().await;
    let lane = async |(), task: TaskInfo| task.claimed.lane_id.to_string();
    rig.worker().task(PARENT, parent).task(LANE, lane).start().await.unwrap();

    let task = rig.client.submit_task(PARENT, &()).await.unwrap();

    assert_eq!(output(&rig, &task).await.unwrap(), ["parents", "default"]);
}

#[tokio::test]
async fn a_worker_polls_the_lanes_of_its_tasks_unless_it_names_others() {
    let log = Log::start();
    let rig = Rig::start().await;
    let worker = || rig.worker().task(GREET, greet);

    for (worker, lanes, warnings) in [
        (worker(), vec!["mail"], 0),
        (worker().on("plain", async || ()), vec!["default", "mail"], 0),
        (worker().lanes(["default"]), vec!["default"], 1),
    ] {
        assert_eq!(json!(worker.start().await.unwrap().fleet().options().lanes), json!(lanes));
        log.has(warnings, &["does not poll", "greet", "mail"]);
    }
}

#[tokio::test]
async fn the_catalogue_lists_a_task_in_its_own_lane_with_its_defaults() {
    let rig = Rig::start().await;
    flaky_worker(&rig).await;
    rig.settle().await;

    let mut tasks = rig.engine.list_tasks(ListTasks::default()).await.unwrap().items;
    tasks.retain(|task| task.execution_kind == "flaky");

    let [task] = &tasks[..] else { panic!("{tasks:?}") };
    let policy: Value = serde_json::from_slice(task.policy.as_ref().unwrap().bytes()).unwrap();
    assert_eq!((task.lane_id.as_str(), task.priority), ("billing", Some(7)));
    assert_eq!(policy["retry_policy"]["max_retries"], 2);
    assert_eq!(policy["after_failure"]["execution_kind"], "alert");
}

#[tokio::test]
async fn missing_data_fails_the_start_of_a_typed_task_and_warns_for_an_untyped_one() {
    let log = Log::start();
    let rig = Rig::start().await;
    let worker = || rig.worker().data(1_u8);

    let typed = worker().task(GREET, async |name: String, _: Data<u8>, _: Data<u16>| name);
    let error = typed.start().await.unwrap_err().to_string();
    assert!(error.contains(r#""greet" takes Data<u16>"#) && !error.contains("Data<u8>"), "{error}");

    worker().on("plain", async |_: Data<u8>, _: Data<u16>| ()).start().await.unwrap();
    log.has(1, &["plain", "Data<u16>"]);
    log.has(0, &["Data<u8>"]);
}

#[cfg(feature = "codecs")]
#[tokio::test]
async fn a_codec_covers_the_input_the_output_and_the_reason() {
    use leasehold_contract::Reads;
    let rig = Rig::start().await;
    let codec = super::codec::codec("new");
    let client = rig.client.clone().codec(codec.clone());
    rig.worker().codec(codec).task(GREET, greet).start().await.unwrap();

    let task = client.submit_task(GREET, &"Ann Lee".into()).await.unwrap();
    assert_eq!(output(&rig, &task).await.unwrap(), "Hello, Ann Lee");
    let input = rig.engine.read_execution_context(task.id()).await.unwrap().input_payload;
    let result = rig.engine.get_execution_result(task.id()).await.unwrap().unwrap();
    assert!(!String::from_utf8_lossy(&[input, result].concat()).contains("Ann Lee"));
    let without_key = output(&rig, &rig.client.task_handle(GREET, task.id())).await;
    assert!(matches!(without_key, Err(TaskError::Engine(_))), "{without_key:?}");

    let failed = client.submit_task(GREET, &String::new()).await.unwrap();
    assert!(output(&rig, &failed).await.unwrap_err().to_string().ends_with("the name is empty"));
}

#[tokio::test]
async fn a_typed_handler_delays_itself_without_a_retry() {
    const WAKE: TaskDef<i64, u32> = TaskDef::new("wake");
    async fn wake(at: i64, task: TaskInfo, context: leasehold_sdk::Context) -> Result<u32, HandlerError> {
        let at = leasehold_core::time::TimestampMs(at);
        if context.now() < at { Err(HandlerError::delay(at)) } else { Ok(task.retry_count) }
    }
    let rig = Rig::start().await;
    rig.worker().task(WAKE, wake).start().await.unwrap();
    let at = rig.engine.env().clock.now().plus(3000).0;

    let task = rig.client.submit_task(WAKE, &at).await.unwrap();
    assert_eq!(output(&rig, &task).await.unwrap(), 0);
    assert!(rig.clock_ms() >= 3000);

    let mistaken = rig.client.submit_task(WAKE, &1_700_000_000_000_000).await.unwrap();
    assert!(output(&rig, &mistaken).await.unwrap_err().to_string().contains("microseconds"));
}

#[tokio::test]
async fn a_constant_can_name_its_quota() {
    const NAMED: TaskDef = TaskDef::new("geocode").quota_named("maps");
    let rig = Rig::start().await;
    let policy = request(rig.client.submit_task(NAMED, &())).await.policy_json.unwrap();
    let policy: Value = serde_json::from_slice(&policy).unwrap();
    assert_eq!(policy["quota_policy_id"], json!(QuotaPolicyId::named("maps")));
}

#[tokio::test]
async fn two_tasks_of_one_kind_are_refused() {
    let rig = Rig::start().await;
    let worker = rig.worker().task(GREET, greet).task(TaskDef::<u8>::new("greet"), async |_| ());
    let refusal = worker.start().await.err().unwrap().to_string();
    assert!(refusal.contains("two tasks of this worker have the kind \"greet\""), "{refusal}");
}

#[tokio::test]
async fn a_step_named_after_a_generated_default_runs_once() {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
    static IDS: AtomicU32 = AtomicU32::new(1);
    static CHARGES: AtomicU32 = AtomicU32::new(0);
    fn new_id() -> u32 {
        IDS.fetch_add(1, Relaxed)
    }
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Order {
        #[serde(default = "new_id")]
        id: u32,
    }
    const PAY: TaskDef<Vec<Order>, Vec<u32>> = TaskDef::new("pay");

    let rig = Rig::start().await;
    let pay = async |orders: Vec<Order>, steps: leasehold_sdk::Steps| {
        for order in &orders {
            steps.run(("charge", order.id), |_| crate::engine::steps::ok(CHARGES.fetch_add(1, Relaxed))).await.unwrap();
        }
        // tidy: sleep because it is a step
        steps.sleep("pause", std::time::Duration::from_mins(1)).await.unwrap();
        orders.iter().map(|order| order.id).collect::<Vec<_>>()
    };
    rig.worker().task(PAY, pay).start().await.unwrap();
    let id = rig.client.submit("pay", r#"[{}, {"id": 0}]"#).await.unwrap().execution_id;

    rig.outcome(id).await;
    assert_eq!(CHARGES.load(Relaxed), 2);
}
