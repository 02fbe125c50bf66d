//! Sends untyped JSON to any path of a server.

use leasehold_client::{Authority, Client, Request, Response, StatusCode, encoded};
use leasehold_core::ids::ExecutionId;
use serde_json::Value;
use std::path::Path;

#[derive(Clone, Debug)]
pub struct HttpClient(Client);

#[derive(Debug)]
pub struct Answer {
    pub bytes: Vec<u8>,
}

#[derive(Debug)]
pub struct Refusal {
    pub status: StatusCode,
    pub envelope: Value,
}

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Unanswered(#[from] leasehold_client::Error),
    #[error("{}: {}", .0.status, .0.envelope)]
    Refused(Refusal),
}

impl Answer {
    pub fn json(&self) -> serde_json::Result<Value> {
        serde_json::from_slice(&self.bytes)
    }
}

impl Failure {
    pub const fn refusal(&self) -> Option<&Refusal> {
        if let Self::Refused(refusal) = self { Some(refusal) } else { None }
    }
}

impl HttpClient {
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, Failure> {
        Ok(Self(Client::new(url, token)?))
    }

    /// Trusts the authorities in this file, if one is given, instead of the system's.
    pub fn trusting(self, ca_file: Option<&Path>) -> Result<Self, Failure> {
        let Some(ca_file) = ca_file else { return Ok(self) };
        Ok(Self(self.0.trusting(&Authority::from_file(ca_file)?)?))
    }

    pub fn url(&self) -> &str {
        self.0.url()
    }

    pub async fn get(&self, path: &str) -> Result<Answer, Failure> {
        self.send(Request::get(path)).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<Answer, Failure> {
        self.send(Request::post(path).json(body.to_string())).await
    }

    async fn send(&self, request: Request<'_>) -> Result<Answer, Failure> {
        let Response { status, bytes, .. } = self.0.send(request).await?;
        if status.is_success() {
            return Ok(Answer { bytes: bytes.into() });
        }
        Err(Failure::Refused(Refusal { status, envelope: serde_json::from_slice(&bytes).unwrap_or_default() }))
    }
}

/// Returns the path of an execution, with what follows it, such as `/state`.
pub fn execution_path(id: ExecutionId, rest: &str) -> String {
    format!("/v1/executions/{}{rest}", encoded(&id.to_string()))
}
