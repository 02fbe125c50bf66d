//! Finds the waits that the server's list of leases does not show.

use super::Verdict;
use super::server::{Server, items};
use super::world::{Phase, World};
use serde_json::Value;

/// The longest backoff that a run waits out with its lease.
const BACKOFF_MAX_MS: u64 = 5_000;

/// Returns the time of the next timer of a run that waits out a backoff.
pub async fn backoff_end(server: &Server, execution: &str) -> Verdict<Option<u64>> {
    let page = server.about(execution, "/steps").await?;
    let entries = items(&page["items"]);
    let passed = entries.iter().flat_map(|entry| [&entry["at"], &entry["until"]]).filter_map(Value::as_u64).max();
    let passed = passed.unwrap_or_default();
    let timers = entries.iter().filter(|entry| entry["name"].is_string() && entry["wake_at"].as_u64() > Some(passed));
    let is_short =
        |entry: &Value| entry["kind"] == "error" && entry["wake_at"].as_u64() <= Some(passed + BACKOFF_MAX_MS);
    let next = timers.clone().filter_map(|entry| entry["wake_at"].as_u64()).min();
    Ok(next.filter(|_| timers.into_iter().any(is_short)))
}

/// Returns true if a handler has left its gate after the end of its execution, and its lease still lingers.
pub async fn is_lingering(server: &Server, world: &World) -> Verdict<bool> {
    let mut left = Vec::new();
    {
        let state = world.state.borrow();
        for (name, worker) in state.workers.iter().filter(|(_, worker)| worker.phase != Phase::Killed) {
            let passed = worker.gates.iter().filter(|(execution, _)| !state.is_at_a_gate(worker, execution));
            left.extend(passed.map(|gate| (name.clone(), gate.clone())));
        }
    }
    for (worker, gate) in left {
        let explain = server.about(&gate.0, "/explain").await?;
        if items(&explain["blockers"]).iter().any(|blocker| blocker["cause"] == "lease_lingers") {
            return Ok(true);
        }
        world.change(|state| state.worker(&worker).gates.remove(&gate));
    }
    Ok(false)
}
