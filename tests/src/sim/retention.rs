//! The act after all work has ended: retention removes it under faults, while replays race with it.
//!
//! Exactly the flows and single executions with a replayed or protected part must stay. Then everything must go.

use super::kept;
use super::world::{PARTITION_CONFIG, PARTITIONS, World, settle};
use crate::checker::{self, Assumptions};
use crate::harness::act::{cancellation, replay};
use leasehold_contract::{SetFlowRetention, SetRetention, TrimRetention};
use leasehold_core::record::{Execution, Named, Record, RecordKey, RecordKind};
use leasehold_core::retention::{CleanupMarker, Reminded, RemovedFlow};
use leasehold_generators::{Call, Dice, Reply};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Allows for chains of undos, each of which starts when the one before has ended.
const CANCEL_ROUNDS: usize = 8;

/// Makes a call. Returns `None` for a refusal, and if the node dies or takes long.
async fn call(world: &mut World, call: impl Into<Call>) -> Option<Reply> {
    world.revive().await;
    let (engine, call) = (world.engine()?, call.into());
    let task = tokio::spawn(async move { call.run(&engine).await });
    settle().await;
    for _ in 0..20 {
        if task.is_finished() {
            return task.await.expect("a call does not panic").ok();
        }
        world.advance(100).await;
    }
    task.abort();
    None
}

async fn must(world: &mut World, args: impl Into<Call>) -> Result<Reply, String> {
    let args: Call = args.into();
    call(world, args.clone()).await.ok_or_else(|| format!("retention: {args:?} failed without a fault"))
}

/// Lets everything that has ended become due, even after a step back of the clock, and removes it.
async fn sweep(world: &mut World) -> Result<(), String> {
    world.advance(if world.audit().has_stepped_back() { 90_000 } else { 2000 }).await;
    while matches!(must(world, TrimRetention::default()).await?, Reply::TrimRetention(trimmed) if trimmed.has_more) {}
    Ok(())
}

/// Names the flow of an execution, or else the execution.
fn unit(execution: &Execution) -> Uuid {
    execution.flow_id.map_or(execution.id.uuid(), |flow| flow.as_uuid())
}

/// Plays the act, and returns its first violation.
pub async fn play(world: &mut World, seed: u64, assumptions: Assumptions) -> Result<(), String> {
    let (dice, backend, rule) = (Dice::new(seed ^ 0x7e7e), world.inspector(), SetRetention::default());
    let before: Vec<_> = kept::executions(&backend, PARTITIONS).await.into_values().collect();
    let Some(lane) = dice.any(&before).map(|execution| execution.lane_id.clone()) else { return Ok(()) };
    for flow_id in before.iter().filter_map(|execution| execution.flow_id).collect::<BTreeSet<_>>() {
        must(world, SetFlowRetention::new(flow_id, None)).await?;
    }
    let (protects, short) = (dice.one_in(2), SetRetention { max_age_ms: Some(1000), ..rule.clone() });
    let of_lane = |forever| SetRetention { lane_id: Some(lane.clone()), forever, inherit: !forever, ..rule.clone() };
    must(world, of_lane(protects)).await?;

    world.disturb(seed);
    let mut replayed = BTreeSet::new();
    for _ in 0..12 {
        // Setting the rule ends the wait of a node that has just started.
        call(world, short.clone()).await;
        let execution = dice.pick(&before);
        if execution.deadline_at.is_none() && call(world, replay(execution.id)).await.is_some() {
            replayed.insert(execution.id);
        }
        world.advance(dice.below(300)).await;
        if dice.one_in(8) || world.engine().is_none() {
            world.kill().await;
            world.advance(world.outage_ms()).await;
        }
    }
    world.calm().await;
    must(world, short).await?;
    sweep(world).await?;

    let after = kept::executions(&backend, PARTITIONS).await;
    let live = after.values().filter(|execution| !execution.vector().is_terminal());
    let protected = before.iter().filter(|old| replayed.contains(&old.id) || (protects && old.lane_id == lane));
    let stay: BTreeSet<_> = protected.chain(live).map(|execution| unit(execution)).collect();
    if let Some(wrong) = before.iter().find(|old| stay.contains(&unit(old)) != after.contains_key(&old.id)) {
        return Err(format!("retention: stored is {} for {wrong:?}", after.contains_key(&wrong.id)));
    }
    if let Some(violation) = checker::check_store_assuming(&backend, PARTITIONS, assumptions).await.violations.first() {
        return Err(format!("retention: {violation}"));
    }

    // A cancel may start an undo, or try a failed one again.
    for _ in 0..CANCEL_ROUNDS {
        let all = kept::executions(&backend, PARTITIONS).await;
        for execution in all.values().filter(|execution| !execution.vector().is_terminal()) {
            // The end of one may have ended another.
            call(world, cancellation(execution.id)).await;
        }
    }
    must(world, of_lane(false)).await?;
    sweep(world).await?;
    remains(world, &before.iter().flat_map(|old| [unit(old), old.id.uuid()]).collect()).await
}

/// Looks at every key of the store for one that belongs to a removed execution or flow.
async fn remains(world: &World, removed: &BTreeSet<Uuid>) -> Result<(), String> {
    for partition in PARTITION_CONFIG.flows() {
        let reminders = kept::scan(&world.inspector(), partition.index, RecordKind::Reminder).await;
        let reminded: Vec<_> =
            reminders.iter().filter_map(|record| Some(record.named::<CleanupMarker>()?.of.clone())).collect();
        let (mut keys, blobs) = world.store().keys(partition);
        // The id of a removed flow stays reserved, together with the reminder that frees it.
        let mut reserved = Vec::new();
        for reminder in reminders.iter().filter_map(Record::named::<CleanupMarker>) {
            if let Reminded::FlowAgain(flow_id) = reminder.of
                && keys.contains(&RemovedFlow::key_of(flow_id))
            {
                reserved.extend([RemovedFlow::key_of(flow_id), reminder.key()]);
            }
        }
        keys.retain(|key| match (key, key.kept()) {
            (RecordKey::Idempotency(key), _) => !reminded.contains(&Reminded::Key(key.clone())),
            (RecordKey::Lane(_), _) => false,
            (_, Some((RecordKind::RemovedFlow | RecordKind::Reminder, _))) if reserved.contains(key) => false,
            (_, None | Some((RecordKind::WaitpointOwner, _))) => true,
            (_, Some((_, name))) => name.array_windows().any(|id| removed.contains(&Uuid::from_bytes(*id))),
        });
        if !keys.is_empty() || !blobs.is_empty() {
            return Err(format!("retention: {partition} still has {:?} {:?}", keys.first(), blobs.first()));
        }
    }
    Ok(())
}
