//! Frames from a task that a step has spawned belong to that step's try.

use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, begin};
use futures::TryStreamExt;
use leasehold_contract::Transcript;
use leasehold_sdk::{Frames, HandlerError, Json, Steps};
use std::sync::Mutex;

#[tokio::test]
async fn a_retry_withdraws_the_frames_of_a_spawned_task_and_refuses_its_later_ones() {
    async fn greet(frames: Frames, steps: Steps) -> Ended<bool> {
        let clones = Mutex::new(Vec::new());
        let body = steps.run("greet", |step| {
            let frames = frames.clone();
            clones.lock().unwrap().push(frames.clone());
            async move {
                tokio::spawn(async move { frames.send("Hello. ".to_owned()).await }).await??;
                if step.retry_count() == 0 { Err(HandlerError::transient("cut off")) } else { Ok(()) }
            }
        });
        body.await?;

        let of_failed_try = clones.lock().unwrap().remove(0);
        Ok(Json(tokio::spawn(async move { of_failed_try.send("late".to_owned()).await.is_err() }).await?))
    }
    let rig = Rig::start().await;
    rig.worker().on("greet", greet).start().await.unwrap();
    let id = begin(&rig, "greet").await;
    assert!(rig.outcome(id).await.json::<bool>().unwrap());

    let items: Vec<_> = rig.until(rig.client.follow(id).await.unwrap().try_collect()).await.unwrap();
    let mut transcript = Transcript::default();
    for item in &items {
        transcript.add(item).unwrap();
    }
    assert_eq!(transcript.text(), "Hello. ");
}
