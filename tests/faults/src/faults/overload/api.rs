//! Calls a node with plain JSON, which every release reads.

use crate::Fallible;
use crate::rig::time::Patience;
use leasehold_client::{Client, Request, encoded};
use serde_json::{Value, json};

/// The bytes of one bulk, unless a single execution has more.
const BULK_BYTES: usize = 32 << 10;

const BULK_EXECUTIONS: usize = 100;

pub struct Api(pub Client);

impl Api {
    /// Sends a request once, and fails unless it succeeds.
    pub async fn post(&self, path: &str, body: &Value) -> Fallible<Value> {
        Ok(serde_json::from_str(&self.send(Request::post(path).json(body.to_string())).await?)?)
    }

    /// Repeats a read until it succeeds.
    pub async fn get(&self, path: &str) -> Fallible<String> {
        let patience = Patience::default();
        loop {
            match self.send(Request::get(path)).await {
                Ok(text) => return Ok(text),
                Err(error) => patience.wait_for(&format!("{path}, which fails with: {error}")).await?,
            }
        }
    }

    /// Creates an execution, and returns the path that reads it.
    pub async fn submit(&self, execution: &Value) -> Fallible<String> {
        path_of(&self.post("/v1/executions", execution).await?["Created"])
    }

    /// Creates copies of an execution.
    pub async fn submit_many(&self, execution: &Value, count: usize) -> Fallible {
        let size = (BULK_BYTES / execution.to_string().len()).clamp(1, BULK_EXECUTIONS);
        for bulk in vec![execution; count].chunks(size) {
            let answer = self.post("/v1/executions/bulk", &json!({ "executions": bulk })).await?;
            if let Some(refused) = answer.as_array().into_iter().flatten().find(|item| item["Created"].is_null()) {
                return Err(format!("a bulk has not created an execution: {refused}").into());
            }
        }
        Ok(())
    }

    async fn send(&self, request: Request<'_>) -> Fallible<String> {
        let response = self.0.send(request).await?;
        let text = String::from_utf8_lossy(&response.bytes).into_owned();
        if response.status.is_success() { Ok(text) } else { Err(format!("{}: {text}", response.status).into()) }
    }
}

/// Returns the path of the execution that a response names.
pub fn path_of(named: &Value) -> Fallible<String> {
    let id = named["execution_id"].as_str().ok_or_else(|| format!("no execution is named in {named}"))?;
    Ok(format!("/v1/executions/{}", encoded(id)))
}

/// Returns an execution whose handler returns at once.
pub fn empty() -> Value {
    json!({ "kind": "empty", "payload": "" })
}

/// Returns an execution in a lane that no worker polls.
pub fn unserved() -> Value {
    json!({ "kind": "empty", "lane": "unserved" })
}
