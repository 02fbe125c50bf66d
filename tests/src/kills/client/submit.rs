//! Submits executions singly and in bulk, with keys or client-chosen ids, and repeats some submissions.

use super::Load;
use super::api::{self, Api};
use crate::kills::acks::Ack;
use crate::kills::task::{self, Task};
use leasehold_backend::Entropy;
use leasehold_contract::{CreateExecution, CreateOutcome, Executions};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, Runs};
use leasehold_core::partition::PartitionConfig;
use rand::Rng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Number of executions in a bulk call.
const BULK: u32 = 10;

/// A submission and its key.
struct Item {
    key: String,
    create: CreateExecution,
}

/// Submits until the load stops.
pub async fn run(load: Arc<Load>, number: u64) {
    let mut rng = load.rng(number);
    let mut api = load.api.clone();
    let options = load.options.clone();
    let mut pace = interval(Duration::from_millis(options.pace_ms));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut count = 0;
    let mut mint = |rng: &mut StdRng| {
        count += 1;
        item(format!("{:x}-{number}-{count}", options.seed), options.partitions, rng)
    };
    while !load.stopped() {
        pace.tick().await;
        if rng.random_ratio(1, 5) {
            let items: Vec<Item> = (0..BULK).map(|_| mint(&mut rng)).collect();
            bulk(&load, &mut api, &items).await;
        } else {
            let item = mint(&mut rng);
            let times = if rng.random_ratio(1, 10) { 2 } else { 1 };
            for _ in 0..times {
                single(&load, &mut api, &item).await;
            }
        }
    }
}

fn item(key: String, partitions: u16, rng: &mut StdRng) -> Item {
    let (lane, kind) = match rng.random_range(0..100) {
        0..40 => (task::FLEET_LANE, task::QUICK),
        40..55 => (task::FLEET_LANE, task::FLAKY),
        55..70 => (task::FLEET_LANE, task::SLOW),
        70..75 => (task::FLEET_LANE, task::DOOMED),
        _ => (task::REMOTE_LANE, task::REMOTE),
    };
    let fill = "x".repeat(rng.random_range(0..2000));
    let payload = Task { key: key.clone(), sleep_ms: rng.random_range(50..600), fill };
    let namespace = Namespace::new(task::NAMESPACE);
    let idempotency_key = rng.random_ratio(2, 3).then_some(key.as_str());
    let ids = Runs::new(PartitionConfig { num_flow_partitions: partitions, ..PartitionConfig::default() });
    let create = CreateExecution {
        execution_id: ids.execution_id(&namespace, idempotency_key, uuid(rng.random())),
        namespace,
        lane_id: LaneId::new(lane),
        execution_kind: kind.into(),
        input_payload: serde_json::to_vec(&payload).expect("a task is JSON").into(),
        payload_encoding: None,
        priority: 0,
        creator_identity: "kills".into(),
        idempotency_key: idempotency_key.map(Into::into),
        tags: BTreeMap::new(),
        policy_json: Some(task::policy().to_string().into()),
        delay_until: None,
        execution_deadline_at: None,
    };
    Item { key, create }
}

fn uuid(bytes: [u8; 16]) -> uuid::Uuid {
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

impl Item {
    /// Returns the arguments of one try. With a key, each try has a new id, so that only the key prevents a duplicate.
    fn args(&self, load: &Load) -> CreateExecution {
        let mut create = self.create.clone();
        if create.idempotency_key.is_some() {
            create.execution_id = ExecutionId::from_parts(create.execution_id.partition(), load.entropy.uuid());
        }
        create
    }
}

/// Notes the promise of an answer.
fn promised(load: &Load, api: &Api, item: &Item, outcome: CreateOutcome, bulk: bool) {
    let (CreateOutcome::Created { execution_id, .. } | CreateOutcome::Duplicate { execution_id }) = outcome;
    let duplicate = matches!(outcome, CreateOutcome::Duplicate { .. });
    api.note(&Ack::Created { id: execution_id.to_string(), key: item.key.clone(), bulk, duplicate });
    load.remember(execution_id);
}

async fn single(load: &Load, api: &mut Api, item: &Item) {
    let answer = api.call("create_execution", |engine| async move { engine.create_execution(item.args(load)).await });
    if let Some(outcome) = answer.await {
        promised(load, api, item, outcome, false);
    }
}

/// Sends all until every one was answered; the repeats find those that were
/// carried out.
async fn bulk(load: &Load, api: &mut Api, items: &[Item]) {
    const OP: &str = "create_executions";
    let fault = |detail| Ack::Fault { op: OP.to_owned(), detail };
    loop {
        let answers = api.call(OP, |engine| async move {
            engine.create_executions(items.iter().map(|item| item.args(load)).collect()).await
        });
        let Some(answers) = answers.await else { return };
        if answers.len() != items.len() {
            api.note(&fault(format!("{answers:?}")));
        }
        let mut again = false;
        for (item, answer) in items.iter().zip(answers) {
            match answer.map_err(|error| api::ack_of(OP, &error)) {
                Ok(outcome) => promised(load, api, item, outcome, true),
                Err(Ack::Refused { code, .. }) => api.note(&fault(code)),
                Err(ack) => {
                    again |= api::is_repeated(&ack);
                    api.note(&ack);
                }
            }
        }
        if !again {
            return;
        }
        api.pause().await;
    }
}
