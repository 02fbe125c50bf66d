//! A deep tree of children on one slot, under a quota of 1 and a retention of one second.
//!
//! Its worker runs in the engine's process.

use crate::stage::Stage;
use futures::future::{BoxFuture, FutureExt};
use leasehold_scenarios::driver::{Deployment, KIND, World, handler};
use leasehold_sdk::WorkerBuilder;
use leasehold_sdk::contract::{CreateQuotaPolicy, Quotas, Retention, SetRetention};
use leasehold_sdk::ids::{ExecutionId, QuotaPolicyId};
use leasehold_sdk::time::TimestampMs;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tokio_util::sync::CancellationToken;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

/// The levels below the root.
const DEPTH: usize = 5;

/// The children of each inner execution.
const WIDTH: usize = 3;

/// The path of the leaf that stops at the gate. Its undo outlasts the retention.
const MIDDLE: &str = "/10000";

/// Returns the handler of the execution at a path, which has one digit for each level.
fn subtree(path: &str) -> Value {
    let mut undo = vec![json!({"effect": format!("undo {path}")})];
    let mut lines = Vec::new();
    if path == MIDDLE {
        undo.insert(0, json!({"sleep": "slow", "ms": 30_000}));
        lines.push(json!({"gate": "middle"}));
    } else if path.len() <= DEPTH {
        let children: Map<_, _> =
            (0..WIDTH).map(|digit| (digit.to_string(), subtree(&format!("{path}{digit}")))).collect();
        lines.push(json!({"all": children}));
    }
    lines.insert(0, json!({"run": "begin", "effect": format!("begin {path}"), "undo": undo}));
    lines.extend([json!({"effect": format!("end {path}")}), json!({"return": 0})]);
    lines.into()
}

/// The effects of the tree, and its one gate.
#[derive(Default)]
struct Outside {
    effects: Mutex<Vec<String>>,
    reached: CancellationToken,
    open: CancellationToken,
}

impl World for Outside {
    fn ask(&self, question: Value) -> BoxFuture<'_, Value> {
        if let Some(effect) = question["effect"].as_str() {
            self.effects.lock().unwrap().push(effect.to_owned());
            return async { json!(1) }.boxed();
        }
        self.reached.cancel();
        self.open.cancelled().map(Value::from).boxed()
    }
}

impl Outside {
    /// Returns the paths of the executions that had an effect, in its order.
    fn paths(&self, effect: &str) -> Vec<String> {
        let effects = self.effects.lock().unwrap();
        effects.iter().filter_map(|one| Some(one.strip_prefix(effect)?.trim().to_owned())).collect()
    }

    /// Opens the gate, and waits for an effect of the root.
    async fn go_on_until(&self, stage: &Stage, effect: &str) {
        self.open.cancel();
        stage.until(|| self.paths(effect).iter().any(|path| path == "/")).await;
    }
}

/// Runs the tree up to the gate.
async fn half_a_tree() -> (Stage, Arc<Outside>, ExecutionId) {
    let (stage, outside) = (Stage::at(TimestampMs(1_700_000_000_000)).await, Arc::new(Outside::default()));
    let quota = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(QUOTA) };
    stage.engine.create_quota_policy(quota).await.unwrap();
    stage.engine.set_retention(SetRetention { max_age_ms: Some(1_000), ..SetRetention::default() }).await.unwrap();
    let deployment = Deployment { world: outside.clone(), worker: String::new(), version: 1 };
    WorkerBuilder::embedded(stage.engine.clone()).slots(1).data(deployment).on(KIND, handler).start().await.unwrap();
    let root = stage.client.submit_json(KIND, &subtree("/")).quota(QUOTA).await.unwrap().execution_id;
    stage.until(|| outside.reached.is_cancelled()).await;
    (stage, outside, root)
}

#[track_caller]
fn assert_children_first_and_once(paths: &[String]) {
    let mut seen = BTreeSet::new();
    for path in paths {
        assert!(!(1..=path.len()).any(|length| seen.contains(&path[..length])), "{path} is late or repeated");
        seen.insert(path.as_str());
    }
}

#[tokio::test(start_paused = true)]
async fn a_tree_of_depth_five_ends_with_one_slot_and_a_quota_of_one() {
    let (stage, outside, _) = half_a_tree().await;
    outside.go_on_until(&stage, "end").await;
    let all = (WIDTH.pow(DEPTH as u32 + 1) - 1) / (WIDTH - 1);
    assert_eq!(["begin", "end", "undo"].map(|effect| outside.paths(effect).len()), [all, all, 0]);
    assert_children_first_and_once(&outside.paths("end"));
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_is_cancelled_midway_undoes_children_before_parents() {
    let (stage, outside, root) = half_a_tree().await;
    let ended = outside.paths("end");
    let open: BTreeSet<_> = outside.paths("begin").into_iter().filter(|path| !ended.contains(path)).collect();
    assert!(!ended.is_empty() && open.len() > DEPTH);
    stage.client.cancel(root, "midway").await.unwrap();
    stage.settle().await;
    outside.go_on_until(&stage, "undo").await;
    let undone = outside.paths("undo");
    assert_children_first_and_once(&undone);
    assert_eq!(BTreeSet::from_iter(undone), open);
}
