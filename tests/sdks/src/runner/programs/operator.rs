//! The calls by which an application and an operator act on a program.

use crate::driver::KIND;
use crate::proof::ledger::{End, Replay};
use crate::proof::program::retries;
use crate::runner::Verdict;
use crate::runner::server::{Server, items};
use leasehold_client::encoded;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The refusals of a call that comes after the end of its execution, lease or topic.
const TOO_LATE: [&str; 2] = ["execution_not_active", "stale_lease"];

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns true if `explain` shows an execution that has ended and unwound.
fn is_settled(explain: &Value) -> bool {
    let waits = |blocker: &Value| matches!(blocker["cause"].as_str(), Some("unwinding" | "lease_lingers"));
    matches!(explain["state"].as_str(), Some("completed" | "failed" | "cancelled" | "expired"))
        && !items(&explain["blockers"]).iter().any(waits)
}

#[derive(Clone, Copy)]
pub struct Operator<'a>(pub &'a Server);

impl Operator<'_> {
    /// Submits a handler. With a key it replaces the holder.
    pub async fn submit(self, payload: Vec<Value>, key: Option<u64>) -> Verdict<String> {
        let mut create = json!({"execution_kind": KIND, "payload": payload, "policy": {"retry_policy": retries(20)}});
        if let Some(key) = key {
            (create["idempotency_key"], create["policy"]["on_duplicate"]) = (key.to_string().into(), "replace".into());
        }
        let answer = self.0.post("/v1/executions", &create).await?;
        answer["Created"]["execution_id"].as_str().map(str::to_owned).ok_or_else(|| format!("not created: {answer}"))
    }

    async fn post(self, id: &str, route: &str, body: Value) -> Verdict<Value> {
        self.0.post(&format!("/v1/executions/{}/{route}", encoded(id)), &body).await
    }

    /// Returns the answer to a call, or none if it came too late.
    pub async fn try_to(self, id: &str, route: &str, body: Value) -> Verdict<Option<Value>> {
        match self.post(id, route, body).await {
            Err(refusal) if TOO_LATE.iter().any(|code| refusal.contains(code)) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Takes an execution's lease away, and returns the attempt that had it.
    pub async fn revoke(self, id: &str) -> Verdict<Option<u64>> {
        let status = self.0.about(id, "/snapshot").await?;
        let Some(lease) = status["current_lease"]["lease_id"].as_str() else { return Ok(None) };
        let answer = self.try_to(id, "revoke-lease", json!({"expected_lease_id": lease})).await?;
        Ok(answer
            .filter(|answer| answer.get("Revoked").is_some())
            .and(status["current_attempt"]["attempt_index"].as_u64()))
    }

    /// Reads executions and their children. Returns none if one has not settled, unless it `takes_open` ones.
    pub async fn ends(self, mut ids: Vec<String>, takes_open: bool) -> Verdict<Option<BTreeMap<String, End>>> {
        let mut ends = BTreeMap::new();
        while let Some(id) = ids.pop() {
            let explain = match self.0.about(&id, "/explain").await {
                // A child in another partition is unknown until its post has landed.
                Err(fault) if fault.contains("not_found") && takes_open => continue,
                Err(fault) if fault.contains("not_found") => return Ok(None),
                answer => answer?,
            };
            if !is_settled(&explain) && !takes_open {
                return Ok(None);
            }
            let journal = items(&self.0.about(&id, "/steps?limit=1000").await?["items"]).to_vec();
            let is_new_child =
                |entry: &&Value| entry["kind"] == "spawn" && entry["undoes"].is_null() && entry["of"].is_null();
            ids.extend(journal.iter().filter(is_new_child).map(|entry| text(&entry["child_id"])));
            ends.insert(id, End { explain, journal });
        }
        Ok(Some(ends))
    }

    /// Replays the failed undos that `explain` names, and returns their ids.
    pub async fn replay_undos(self, end: &End) -> Verdict<Vec<String>> {
        let mut ids = Vec::new();
        for warning in items(&end.explain["warnings"]).iter().filter(|warning| warning["cause"] == "undo_failed") {
            if let Some(id) = text(&warning["command"]).strip_prefix("leasehold replay ") {
                self.post(id, "replay", json!({})).await?;
                ids.push(id.to_owned());
            }
        }
        Ok(ids)
    }

    /// Replays an execution from the step that `explain` names. Without one, it forces a plain replay, whose
    /// warnings then name the steps that may build on reversed work.
    pub async fn replay(self, id: &str, end: &End, at: u64) -> Verdict<Replay> {
        let from = end.explain["replay_from"]["seq"].as_u64();
        let answer = match from {
            Some(from) => self.post(id, "steps/replay", json!({"from": from})).await?,
            None => self.post(id, "replay", json!({"force": true})).await?["Replayed"].take(),
        };
        let is_repeated = |entry: &&Value| {
            let is_step = matches!(entry["kind"].as_str(), Some("result" | "spawn")) && entry["undoes"].is_null();
            is_step && from.is_some() && entry["seq"].as_u64() >= from
        };
        let repeats = end.journal.iter().filter(is_repeated).map(|entry| text(&entry["name"])).collect();
        // No program refunds in an ordinary step, so a warning about the steps after a failure excuses nothing.
        let warnings = items(&answer["warnings"]).iter().map(text).filter(|text| !text.contains("the failed step"));
        Ok(Replay { at, repeats, warnings: warnings.collect() })
    }
}
