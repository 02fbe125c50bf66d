//! Judges priorities in a calm world: no poll leaves more urgent work behind than it takes.
//!
//! One worker polls one lane through any node. It rests between polls, so that every node knows what is ready.
//! No execution waits long enough to age.

use super::account::Account;
use super::operator::creation;
use super::workers::poll;
use crate::harness::act::completion;
use crate::sim::world::{PARTITIONS, World};
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, Executions, Leases, Quotas, Work};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_generators::Dice;
use serde_json::json;
use std::collections::BTreeMap;
use uuid::Uuid;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(3));

/// The time in which news of ready work reaches every node.
const REST_MS: u64 = 1200;

const CALM: &str = "nothing goes wrong here";

/// Drains a lane of mixed priorities with several credits.
pub async fn play(world: &mut World, dice: &Dice, account: &Account, has_quota: bool) {
    let (engine, config) = (world.engine().expect(CALM), world.partitions());
    let (lane, policy) =
        if has_quota { ("rationed", json!({"quota_policy_id": QUOTA})) } else { ("ordered", json!({})) };
    // A lone node gets more work than its windows hold. Of another node's work, a node knows only the windows.
    let count = if has_quota { 8 } else { PARTITIONS * if world.cluster().is_some() { 8 } else { 12 } };
    let quota = CreateQuotaPolicy { max_concurrent: 1 + dice.below(3), ..CreateQuotaPolicy::new(QUOTA) };
    let create = |number: u16| CreateExecution {
        execution_id: ExecutionId::from_parts(number % PARTITIONS, dice.uuid()),
        priority: dice.pick(&[0, 0, 1, 500, 9000]),
        ..creation(dice, &config, lane, &policy)
    };
    let creates: Vec<_> = (0..count).map(create).collect();
    let mut waiting: BTreeMap<_, _> = creates.iter().map(|create| (create.execution_id, create.priority)).collect();
    // A node learns of a lane's work elsewhere only once a worker has asked for the lane.
    for engine in world.cluster().map_or_default(|cluster| cluster.engines()) {
        world.answer(async move { engine.poll_tasks(poll(0, lane, 1)).await }).await.expect(CALM);
    }
    world
        .answer(async move {
            if has_quota {
                engine.create_quota_policy(quota).await.expect(CALM);
            }
            for create in creates {
                engine.create_execution(create).await.expect(CALM);
            }
        })
        .await;
    while !waiting.is_empty() {
        world.advance(REST_MS).await;
        let (engine, args) = (world.engine().expect(CALM), poll(0, lane, 2 + dice.below(7)));
        let tasks = world
            .answer(async move {
                let tasks = engine.poll_tasks(args).await.expect(CALM);
                for task in &tasks {
                    engine.complete_execution(completion(&task.claimed)).await.expect(CALM);
                }
                tasks
            })
            .await;
        let taken: Vec<_> = tasks.iter().filter_map(|task| waiting.remove(&task.claimed.execution_id)).collect();
        account.trace(format_args!("a poll of {lane} takes {taken:?}"));
        if taken.iter().min() < waiting.values().max() {
            let found = format!("a poll of {lane} takes {taken:?} and leaves {:?}", waiting.values());
            return account.violate("No claim passes more urgent work", &found);
        }
    }
}
