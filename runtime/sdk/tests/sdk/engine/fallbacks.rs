//! A step stays failed or abandoned once its fallback has started, wherever the fallback's future was created.

use crate::engine::races::World;
use crate::engine::steps::{begin, misuse};
use leasehold_core::state::PublicState;
use leasehold_sdk::steps::Run;
use leasehold_sdk::{Data, HandlerError, Steps};
use std::time::Duration;

/// Returns a charge that is declined only the first time.
fn card<'a>(world: &'a World, steps: &Steps) -> Run<'a, ()> {
    steps.run("card", move |_| async move {
        let is_first = world.effects().is_empty();
        world.note(if is_first { "declined" } else { "charged" });
        if is_first { Err(HandlerError::permanent("declined")) } else { Ok(()) }
    })
}

/// Returns a step that has its effect and never returns.
fn hanging_invoice<'a>(world: &'a World, steps: &Steps) -> Run<'a, ()> {
    steps.run("invoice", move |_| async move {
        world.note("invoice");
        std::future::pending::<Result<(), HandlerError>>().await
    })
}

#[tokio::test]
async fn a_replay_keeps_a_failure_whose_fallback_was_created_before_it() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let is_first = world.effects().is_empty();
        let invoice = world.act(&steps, "invoice", 0);
        if card(&world, &steps).await.is_err() {
            invoice.await?;
        }
        if is_first { Err(HandlerError::permanent("a bug")) } else { Ok(()) }
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);

    rig.client.replay(id, "fixed").await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(world.effects(), ["declined", "invoice"]);
}

#[tokio::test]
async fn new_code_that_creates_an_interrupted_fallback_and_then_fails_keeps_the_first_failure() {
    let (rig, world, worker) = World::start().await;
    let old = |world: Data<World>, steps: Steps| async move {
        let invoice = hanging_invoice(&world, &steps);
        if card(&world, &steps).await.is_err() { invoice.await } else { Ok(()) }
    };
    let worker = worker.on("job", old).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(1)).await;
    rig.until(worker.drain(Duration::ZERO)).await;

    let new = |world: Data<World>, steps: Steps| async move {
        let _invoice = hanging_invoice(&world, &steps);
        card(&world, &steps).await
    };
    rig.worker().data(world.clone()).on("job", new).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    rig.client.replay(id, "again").await.unwrap();
    rig.outcome(id).await;
    assert_eq!(world.effects(), ["declined", "invoice"]);
}

#[tokio::test]
async fn new_code_that_only_creates_an_interrupted_fallback_keeps_the_first_step_abandoned() {
    let (rig, world, worker) = World::start().await;
    let old = |world: Data<World>, steps: Steps| async move {
        let invoice = hanging_invoice(&world, &steps);
        tokio::select! {
            charged = world.act(&steps, "card", 900) => charged.map(drop),
            () = world.timer(300) => invoice.await,
        }
    };
    let worker = worker.on("job", old).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_secs(1)).await;
    rig.until(worker.drain(Duration::ZERO)).await;

    let new = |world: Data<World>, steps: Steps| async move {
        let invoice = hanging_invoice(&world, &steps);
        if world.act(&steps, "card", 0).await.is_err() { invoice.await } else { Ok(()) }
    };
    rig.worker().data(world.clone()).on("job", new).start().await.unwrap();
    rig.pass(Duration::from_secs(10)).await;
    assert_eq!(world.effects(), ["invoice"]);
    assert!(misuse(&rig, id).await.contains("an earlier run abandoned"));
}

#[tokio::test]
async fn the_client_lists_a_fallback_without_its_marker() {
    let (rig, _, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        card(&world, &steps).await.unwrap_err();
        world.act(&steps, "invoice", 0).await.map(drop)
    };
    worker.on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert!(rig.outcome(id).await.is_success());

    let entries = rig.client.steps(id).await.unwrap();
    let listed: Vec<_> = entries.iter().map(|entry| (entry.seq, entry.name.as_deref().unwrap())).collect();
    assert_eq!(listed, [(1, "card"), (3, "invoice")]);
}
