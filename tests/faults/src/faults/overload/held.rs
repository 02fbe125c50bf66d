//! Submits tasks that wait at a worker's gate, and checks how they end.

use super::api::{self, Api};
use super::worker;
use crate::Fallible;
use crate::rig::time;
use leasehold_client::encoded;
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Plain,
    Step,
    Message,
    Timeout,
    Deadline,
    AtMostOnce,
    Failure,
}

impl Variant {
    pub const ALL: [Self; 7] =
        [Self::Plain, Self::Step, Self::Message, Self::Timeout, Self::Deadline, Self::AtMostOnce, Self::Failure];

    fn execution(self, lane: &str, label: &str) -> Value {
        let (kind, policy) = match self {
            Self::Plain | Self::Message => ("hold", json!({})),
            Self::Step => ("step", json!({})),
            Self::Timeout => ("hold", json!({ "timeout_policy": { "attempt_timeout_ms": 20_000 } })),
            Self::Deadline => ("hold", json!({ "timeout_policy": { "execution_deadline_ms": 90_000 } })),
            Self::AtMostOnce => ("hold", json!({ "max_reclaim_count": 0 })),
            Self::Failure => ("fail", json!({})),
        };
        json!({ "kind": kind, "lane": lane, "payload": label, "policy": policy })
    }
}

/// A submitted task.
pub struct Held {
    pub variant: Variant,
    /// Begins no other task's label.
    pub label: String,
    path: String,
}

/// Submits tasks of these variants in turn, for the worker whose lane and actor have this name.
pub async fn submit(api: &Api, name: &str, gate: &str, variants: &[Variant], count: usize) -> Fallible<Vec<Held>> {
    let one = async |number: usize| {
        let variant = variants[number % variants.len()];
        let label = format!("{gate} {name} {number} {variant:?}");
        let path = if variant == Variant::Message {
            let item = json!({ "method": "add", "payload": label, "lane": worker::actor_lane(name), "ask": true });
            let send = json!({ "key": label, "items": [item] });
            api::path_of(&api.post(&format!("/v1/actors/{name}/messages"), &send).await?["items"][0])?
        } else {
            api.submit(&variant.execution(name, &label)).await?
        };
        Ok(Held { variant, label, path })
    };
    futures::future::try_join_all((0..count).map(one)).await
}

impl Held {
    /// Waits for its end, or until a time. Returns its state and the reason of its failure.
    pub async fn end(&self, api: &Api, until: Duration) -> Fallible<(String, String)> {
        loop {
            let info: Value = serde_json::from_str(&api.get(&self.path).await?)?;
            if info["state_vector"]["lifecycle_phase"] == "terminal" || time::now() >= until {
                let text = |field: &str| info[field].as_str().unwrap_or_default().to_owned();
                return Ok((text("public_state"), text("failure_reason")));
            }
            time::pause(Duration::from_millis(500)).await;
        }
    }

    /// Waits for its end. Describes that, unless it is the one that the named worker has reported.
    pub async fn wrong_end(&self, api: &Api, name: &str, until: Duration) -> Fallible<Option<String>> {
        let (state, reason) = self.end(api, until).await?;
        if self.variant == Variant::Failure && state == "failed" && reason.contains(&format!("rejected by {name}")) {
            return Ok(None);
        }
        if self.variant == Variant::Failure || state != "completed" {
            return Ok(Some(format!("is {state} {reason}")));
        }
        let result = api.get(&format!("{}/result", self.path)).await?;
        if result != format!("{name:?}") {
            return Ok(Some(format!("has the result {result}")));
        }
        if self.variant == Variant::Message {
            let actor = api.get(&format!("/v1/actors/{name}/state?key={}", encoded(&self.label))).await?;
            return Ok((!actor.contains(r#"{"count":1}"#)).then(|| format!("has left {actor}")));
        }
        Ok(None)
    }
}
