//! The tasks that a worker declares, those that it has no handler for, and those that may crash it.

use crate::engine::log::Log;
use crate::engine::races::undo;
use crate::engine::rig::{Rig, plain};
use crate::engine::stage::{Stage, held, stage};
use crate::engine::steps::{begin, entries, ok};
use leasehold_contract::{EntryKind, ListTasks, Reads, Work, Workers};
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Data, FleetOptions, HandlerError, Steps, TaskDef, TaskInfo, TaskOptions};
use std::time::Duration;

#[tokio::test]
async fn a_worker_declares_each_kind_for_each_of_its_lanes() {
    let rig = Rig::start().await;
    let options =
        || TaskOptions::new().description("Sends a mail.").payload_schema(serde_json::json!({"type": "string"}));
    let mail = TaskDef::<String>::new("mail").task_options(options);
    rig.worker().lanes(["a", "b"]).task(mail, async |_| {}).start().await.unwrap();
    rig.settle().await;
    let tasks = rig.engine.list_tasks(ListTasks::default()).await.unwrap().items;
    assert_eq!(tasks.iter().map(|task| task.lane_id.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(tasks[0].description.as_deref(), Some("Sends a mail."));
    assert_eq!(tasks[0].payload_schema.as_ref().unwrap().bytes(), r#"{"type":"string"}"#);
}

#[tokio::test]
async fn an_undo_waits_for_its_handler() {
    let (log, rig) = (Log::start(), Rig::start().await);
    let handler = |steps: Steps| async move {
        steps.run("charge", |_| ok(())).undo(undo).await?;
        Err::<(), _>(HandlerError::permanent("no"))
    };
    let old = rig.worker().on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(12)).await;
    log.has(1, &["has no handler in this worker", "default"]);
    old.pause();
    rig.worker().on("undo", || async {}).start().await.unwrap();
    let undo = entries(&rig, id, EntryKind::Spawn).await[0].child_id.unwrap();
    assert!(rig.outcome(undo).await.is_success());
    assert_eq!(rig.failures(undo).await, [None]);
}

#[tokio::test]
async fn delayed_work_survives_a_worker_without_handlers_and_one_that_waits_for_them() {
    let rig = Rig::start().await;
    rig.until(rig.worker().schedules("app", []).start()).await.unwrap();
    let id = rig.client.submit("remind", "").delay(Duration::from_secs(3)).await.unwrap().execution_id;
    rig.pass(Duration::from_secs(4)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Waiting));
    rig.worker().wait_for_handlers(Duration::from_secs(2)).on("other", || async {}).start().await.unwrap();
    rig.pass(Duration::from_millis(200)).await;
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Delayed));
}

#[tokio::test]
async fn tasks_with_several_reclaims_start_apart_and_keep_their_count() {
    let (rig, (stage, mut signals)) = (Rig::start().await, stage());
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.push(rig.submit("held", &plain()).await);
    }
    let mut dying = FleetOptions::new(WorkerId::new("w"), WorkerInstanceId::new("w-1"), vec![LaneId::new("default")]);
    dying.lease_ttl = Duration::from_secs(1);
    for _ in 0..12 {
        assert_eq!(rig.until(rig.engine.poll_tasks(dying.poll(1, Duration::from_secs(20)))).await.unwrap().len(), 1);
    }
    rig.pass(Duration::from_secs(5)).await;
    let handler = |task: TaskInfo, cancel, stage: Data<Stage>| {
        assert_eq!(task.lease_reclaim_count, 4);
        // The first one hangs. The second lets all end.
        stage.gate.add_permits(3 * stage.running.load(std::sync::atomic::Ordering::SeqCst) as usize);
        held(task, cancel, stage)
    };
    rig.worker().data(stage).on("held", handler).start().await.unwrap();
    let mut starts = Vec::new();
    for _ in &ids {
        rig.until(signals.began.recv()).await;
        starts.push(rig.clock_ms());
    }
    assert!((64_000..66_000).contains(&(starts[1] - starts[0])) && starts[2] - starts[1] < 1000, "{starts:?}");
}

#[tokio::test]
async fn a_worker_pauses_its_claims_after_the_start_of_a_task_near_its_reclaim_limit() {
    let rig = Rig::start().await;
    let (stage, mut signals) = stage();
    rig.submit("held", &plain()).await;
    let mut dying = FleetOptions::new(WorkerId::new("w"), WorkerInstanceId::new("w-1"), vec![LaneId::new("default")]);
    dying.lease_ttl = Duration::from_secs(1);
    for _ in 0..9 {
        assert_eq!(rig.until(rig.engine.poll_tasks(dying.poll(1, Duration::from_secs(20)))).await.unwrap().len(), 1);
    }
    rig.worker().data(stage).on("held", held).on("other", || async {}).start().await.unwrap();
    rig.until(signals.began.recv()).await;

    let other = rig.submit("other", &plain()).await;
    rig.pass(Duration::from_secs(14)).await;
    assert_eq!(rig.engine.read_execution_state(other).await.unwrap(), Some(PublicState::Waiting));
    assert!(rig.outcome(other).await.is_success());
}

#[tokio::test]
async fn suspected_poison_tasks_hold_back_no_other_task_and_at_first_not_even_each_other() {
    for (crashes, slots, suspects_running) in [(2, 3, 2), (5, 2, 1)] {
        let rig = Rig::start().await;
        let (stage, mut signals) = stage();
        rig.submit("held", &plain()).await;
        rig.submit("held", &plain()).await;
        let lanes = vec![LaneId::new("default")];
        let mut dying = FleetOptions::new(WorkerId::new("w"), WorkerInstanceId::new("w-1"), lanes);
        dying.lease_ttl = Duration::from_secs(1);
        for _ in 0..2 * crashes {
            let poll = dying.poll(1, Duration::from_secs(20));
            assert_eq!(rig.until(rig.engine.poll_tasks(poll)).await.unwrap().len(), 1);
        }
        rig.pass(Duration::from_secs(5)).await;
        rig.worker().slots(slots).data(stage).on("held", held).on("other", || async {}).start().await.unwrap();
        rig.until(signals.began.recv()).await;

        let other = rig.submit("other", &plain()).await;
        rig.pass(Duration::from_secs(3)).await;
        assert_eq!(rig.engine.read_execution_state(other).await.unwrap(), Some(PublicState::Completed));
        assert_eq!(1 + signals.began.len(), suspects_running, "after {crashes} crashes");
    }
}
