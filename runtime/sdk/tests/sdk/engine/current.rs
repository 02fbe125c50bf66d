//! Tests what a library sees of the handler that calls it.

use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, begin, entries, ok};
use leasehold_contract::{EntryKind, Reads};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Json, Step, Steps};

async fn library() -> Ended {
    let body = |step: Step| {
        assert_eq!(Step::current().unwrap().idempotency_key(), step.idempotency_key());
        assert!(Steps::current().is_none());
        ok(())
    };
    let steps = Steps::current().unwrap();
    steps.run("inner", body).await?;
    assert!(Step::current().is_none());
    Ok(Json(()))
}

#[tokio::test]
async fn a_library_finds_the_steps_and_the_step_of_its_caller() {
    let rig = Rig::start().await;
    let plain = || async { assert!(Steps::current().is_none()) };
    rig.worker().on("steps", |_: Steps| library()).on("plain", plain).start().await.unwrap();
    for (kind, results) in [("steps", 1), ("plain", 0)] {
        let id = begin(&rig, kind).await;
        assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Completed));
        assert_eq!(entries(&rig, id, EntryKind::Result).await.len(), results);
    }
}
