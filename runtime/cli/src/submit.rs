//! `leasehold submit`: creates an execution and optionally waits for its end.

use crate::connection::{Connection, execution_id};
use crate::error::{CliError, invalid};
use crate::http_client::{ClientError, base64};
use crate::output::plain;
use crate::reconnect::Reconnect;
use crate::start::{self, Start};
use crate::{output, payload, wait};
use clap::Args;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use std::time::Duration;

/// Submit an execution.
#[derive(Args, Debug)]
pub struct SubmitArgs {
    /// Which handler runs it.
    pub kind: String,
    /// The payload for the handler, as text.
    #[arg(long, conflicts_with = "payload_file", allow_hyphen_values = true)]
    pub payload: Option<String>,
    /// A file with what the handler is given; `-` is the standard input.
    #[arg(long)]
    pub payload_file: Option<PathBuf>,
    /// The lane it waits in.
    #[arg(long, default_value = "default")]
    pub lane: String,
    /// The namespace of the execution.
    #[arg(long, default_value = "default")]
    pub namespace: String,
    /// The priority within the lane: 0 to 9000.
    #[arg(long, default_value_t = 0, allow_hyphen_values = true)]
    pub priority: i32,
    /// A tag, `namespace.name=value`; may be repeated.
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    pub tags: Vec<String>,
    /// The delay before the execution may start.
    #[arg(long, conflicts_with = "start")]
    pub delay_ms: Option<u64>,
    #[command(flatten)]
    start: Start,
    /// The policy for retries, timeouts and routing, as JSON.
    #[arg(long, value_name = "JSON")]
    pub policy: Option<String>,
    /// A budget to attach; may be repeated.
    #[arg(long, value_name = "ID")]
    pub budget: Vec<leasehold_core::ids::BudgetId>,
    /// A quota policy to attach.
    #[arg(long, value_name = "ID")]
    pub quota: Option<leasehold_core::ids::QuotaPolicyId>,
    /// Makes repeats safe: a second submission with the same key finds the first.
    #[arg(long)]
    pub idempotency_key: Option<String>,
    /// Fail if the key already stands for another kind, payload, lane or policy.
    #[arg(long, requires = "idempotency_key")]
    refuse_different: bool,
    /// Wait until it has ended; anything but completed ends with exit code 1.
    #[arg(long)]
    pub wait: bool,
    #[command(flatten)]
    reconnect: Reconnect,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl SubmitArgs {
    /// The request, as far as it does not depend on the server's clock.
    fn request(&self) -> Result<Value, CliError> {
        let payload = payload::read(self.payload.as_deref(), self.payload_file.as_deref())?;
        if !self.connection.json && payload::is_disguised_json(&payload) {
            output::note(
                "warning: the payload is JSON with a byte-order mark or in UTF-16, and is sent unchanged; \
                 most workers need it saved as plain UTF-8",
            );
        }
        let mut request = json!({
            "namespace": self.namespace,
            "lane_id": self.lane,
            "execution_kind": self.kind,
            "input_payload": base64(&payload),
            "priority": self.priority,
            "creator_identity": "cli",
            "tags": tags(&self.tags)?,
        });
        if let Some(key) = &self.idempotency_key {
            request["idempotency_key"] = key.as_str().into();
        }
        if let Some(policy) = &self.policy {
            let checked = leasehold_input::policy(policy.as_bytes())?;
            request["policy"] = serde_json::from_slice(&checked).map_err(|error| invalid("--policy", error))?;
        }
        if !self.budget.is_empty() || self.quota.is_some() {
            leasehold_input::attach_limits(&mut request["policy"], &self.budget, self.quota);
        }
        if self.refuse_different {
            request["refuse_different"] = true.into();
        }
        Ok(request)
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let mut request = self.request()?;
        let client = self.connection.client()?;
        if let Some(delay_ms) = self.delay_ms {
            request["delay_until"] = start::later(&client, Duration::from_millis(delay_ms)).await?.into();
        } else if let Some(at) = self.start.resolve(&client).await? {
            request["delay_until"] = at.into();
        }
        let answer = client.post("/v1/executions", &request).await?.json()?;
        let (outcome, told) = match (&answer["Created"], &answer["Duplicate"]) {
            (Value::Null, told) => ("duplicate", told),
            (told, _) => ("created", told),
        };
        let text = told["execution_id"].as_str().unwrap_or_default();
        let id: ExecutionId = execution_id(text).map_err(|_| ClientError::Garbled(answer.to_string()))?;
        let mut shown = json!({"execution_id": text, "id": id.plain(), "outcome": outcome});
        if let Some(state) = told["public_state"].as_str() {
            shown["public_state"] = state.into();
        }
        if let Some(differs) = told["differs"].as_array() {
            shown["differs"] = differs.as_slice().into();
            if !differs.is_empty() && !self.connection.json {
                warn_of(differs);
            }
        }
        let line = |text: String| if self.connection.json { shown.to_string() } else { text };
        if self.wait {
            output::note(&line(format!("{outcome} {text}, waiting for its end")));
            return wait::finish(&self.connection, &self.reconnect, id, shown).await;
        }
        output::data(&line(id.to_string()));
        output::rescue(text);
        Ok(())
    }
}

fn warn_of(differs: &[Value]) {
    let parts = output::printable(&differs.iter().map(plain).collect::<Vec<_>>().join(", "));
    output::note(&format!(
        "warning: nothing was submitted: the idempotency key stands for an execution that differs in {parts}; \
         use another key, or --refuse-different to make this an error"
    ));
}

/// The tags of `key=value` arguments. What a key and a value may be is the
/// server's to say.
fn tags(given: &[String]) -> Result<Map<String, Value>, CliError> {
    let mut tags = Map::new();
    for tag in given {
        let Some((key, value)) = tag.split_once('=') else {
            return Err(EngineError::invalid_input(format!("tag: {tag} is not of the form key=value")).into());
        };
        if tags.insert(key.to_owned(), value.into()).is_some() {
            return Err(EngineError::invalid_input(format!("tag: {key} is given twice")).into());
        }
    }
    Ok(tags)
}
