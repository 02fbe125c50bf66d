//! Commits take longer than a poll waits. Work must go on, with about one claim for each start.
//!
//! A Python worker with its default slots runs tasks of a second. The control is a drain before the store slows down.

use super::Trial;
use super::drain::Drain;
use super::stand::Stand;
use super::worker::PYTHON;
use crate::Fallible;
use crate::rig::time;
use futures::future::try_join_all;
use serde_json::{Value, json};
use std::time::Duration;
use uuid::Uuid;

const COMMIT: Duration = Duration::from_millis(2200);
const TRIP: Duration = Duration::from_millis(250);
const CLAIMS_PER_START_MAX: f64 = 1.2;

/// The pause between two submits to a cluster. Slots stay free, so each poll waits at every node.
const ARRIVAL: Duration = Duration::from_millis(80);

/// Outlasts the open poll of a killed worker, which could still claim tasks.
const POLL: Duration = Duration::from_secs(3);

pub async fn plain(trial: &mut Trial) -> Fallible {
    let stand = Stand::start(trial, 1).await?;
    backlog(trial, stand, &execution(json!({}))).await
}

/// The quota never refuses, but adds a commit to each claim.
pub async fn with_quota(trial: &mut Trial) -> Fallible {
    let stand = Stand::start(trial, 1).await?;
    let id = Uuid::from_u128(1);
    stand.api.post("/v1/quotas", &json!({ "quota_policy_id": id, "max_concurrent": 10_000 })).await?;
    backlog(trial, stand, &execution(json!({ "quota_policy_id": id }))).await
}

/// Tasks arrive at three nodes in turn, and the worker polls the first.
pub async fn far_cluster(trial: &mut Trial) -> Fallible {
    let stand = Stand::start(trial, 3).await?;
    let apis = stand.apis()?;
    let submit = async |number: usize| {
        time::pause(ARRIVAL * number as u32).await;
        apis[number % apis.len()].submit(&execution(json!({}))).await
    };
    for (title, tasks, trip) in [("control", 150, Duration::ZERO), ("slow", 600, TRIP)] {
        stand.link()?.set_trip(trip);
        tokio::try_join!(drain(trial, &stand, title, tasks), try_join_all((0..tasks).map(&submit)))?;
    }
    Ok(())
}

fn execution(policy: Value) -> Value {
    json!({ "kind": "second", "payload": "", "policy": policy })
}

async fn backlog(trial: &mut Trial, mut stand: Stand, execution: &Value) -> Fallible {
    const TASKS: usize = 200;
    stand.api.submit_many(execution, TASKS).await?;
    drain(trial, &stand, "control", TASKS).await?;
    stand.api.submit_many(execution, TASKS).await?;
    stand.slow_commits(COMMIT)?;
    drain(trial, &stand, "slow", TASKS).await
}

async fn drain(trial: &mut Trial, stand: &Stand, title: &str, tasks: usize) -> Fallible {
    let drained = Drain { tasks, worker: PYTHON, slots: 32 }.run(trial, stand, title).await?;
    trial.report.must(&format!("{title}_claims_per_start"), drained.claims_per_start, "", ..=CLAIMS_PER_START_MAX);
    time::pause(POLL).await;
    Ok(())
}
