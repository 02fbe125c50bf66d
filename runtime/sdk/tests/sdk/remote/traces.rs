//! Traces from a submission to local and remote handlers.

use crate::remote::{PATIENCE, Rig};
use leasehold_sdk::{Json, TaskInfo, Trace, TraceContext, WorkerBuilder};
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn a_handler_gets_the_trace_of_its_submit_and_only_its_own_tags() {
    let rig = Rig::start().await;
    let echo = |Trace(trace): Trace, TaskInfo(task): TaskInfo| async move { Json((trace, task.tags.len())) };
    WorkerBuilder::embedded(rig.engine.clone()).lanes(["local"]).on("echo", echo).start().await.unwrap();
    tokio::spawn(rig.worker().on("echo", echo).run(CancellationToken::new()));
    let given = TraceContext::new(&format!("00-{:032x}-{:016x}-01", 7, 8), Some("a=1")).ok();
    assert!(given.is_some());
    for (lane, trace) in [("local", given.clone()), ("default", given), ("default", None)] {
        let submission = rig.client.submit("echo", "").lane(lane).trace(trace.clone()).tag("a.b", "c");
        let id = submission.policy_json(r#"{"max_retries": 1}"#).await.unwrap().execution_id;
        let result = rig.client.wait(id, PATIENCE).await.unwrap().result.unwrap();
        assert_eq!(result, serde_json::to_vec(&(trace, 1)).unwrap(), "{lane}");
    }
}
