//! `leasehold wait`: waits for the end of an execution and prints its result.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::http_client::{Answer, ClientError, HttpClient, base64, execution_path};
use crate::output;
use crate::output::plain;
use crate::reconnect::Reconnect;
use clap::Args;
use leasehold_core::ids::ExecutionId;
use serde_json::{Value, json};

/// The length of one long poll.
const POLL_MS: u64 = 10_000;

/// Wait for the end of an execution.
#[derive(Args, Debug)]
pub struct WaitArgs {
    /// The execution.
    id: String,
    #[command(flatten)]
    reconnect: Reconnect,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl WaitArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let id = execution_id(&self.id)?;
        finish(&self.connection, &self.reconnect, id, json!({"execution_id": id, "id": id.plain()})).await
    }
}

/// Waits for the end, adds it to `shown` and prints that. Any end but `completed` is an error.
pub(crate) async fn finish(
    connection: &Connection,
    reconnect: &Reconnect,
    id: ExecutionId,
    mut shown: Value,
) -> Result<(), CliError> {
    let end = |client: HttpClient| async move {
        let Some(state) = poll(&client, id).await? else { return Ok(None) };
        let reason = match state.as_str() {
            "completed" => String::new(),
            _ => plain(&client.get(&execution_path(id, "")).await?.json()?["reason"]),
        };
        Ok(Some((state, reason, result(&client, id).await?)))
    };
    let (public_state, reason, result) = reconnect.until(connection, format!("wait {}", id.plain()), end).await?;
    shown["public_state"] = public_state.as_str().into();
    if let Some(answer) = result {
        shown["result"] = base64(&answer.bytes).into();
        if let Ok(text) = std::str::from_utf8(&answer.bytes) {
            shown["result_text"] = text.into();
        }
    }
    if !reason.is_empty() {
        shown["reason"] = reason.as_str().into();
    }
    if connection.json {
        output::json(&shown);
    } else {
        output::data(&shown["result_text"].as_str().map_or_else(|| id.to_string(), output::printable));
        if !reason.is_empty() {
            output::note(&output::printable(&format!("reason: {reason}")));
        }
    }
    if public_state != "completed" {
        return Err(CliError::EndedOtherwise { execution_id: id.to_string(), public_state });
    }
    Ok(())
}

/// Makes one long poll, and returns the final state if the execution has ended.
pub(crate) async fn poll(client: &HttpClient, id: ExecutionId) -> Result<Option<String>, CliError> {
    let answer = client.get(&execution_path(id, &format!("/wait?timeout_ms={POLL_MS}"))).await?;
    Ok(if answer.is_empty() { None } else { Some(plain(&answer.json()?["public_state"])) })
}

/// Returns the stored result, if there is one.
pub(crate) async fn result(client: &HttpClient, id: ExecutionId) -> Result<Option<Answer>, CliError> {
    match client.get(&execution_path(id, "/result")).await {
        Ok(answer) => Ok(Some(answer)),
        Err(ClientError::Refused(refusal)) if refusal.status == 404 && !refusal.error().is_empty() => Ok(None),
        Err(error) => Err(error.into()),
    }
}
