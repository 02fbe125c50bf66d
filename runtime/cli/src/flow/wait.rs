//! `leasehold flow wait`: waits for the end of a flow.

use super::{flow_id, flow_path, show};
use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::http_client::HttpClient;
use crate::output::plain;
use crate::reconnect::{PAUSE, Reconnect};
use crate::{output, time, wait};
use clap::Args;
use leasehold_core::ids::FlowId;
use serde_json::{Value, json};

/// The number of failed members that are named to people.
const FAILURES_SHOWN: usize = 10;

/// Wait for the end of a flow.
#[derive(Args, Debug)]
pub struct WaitFlowArgs {
    /// The flow.
    id: String,
    #[command(flatten)]
    reconnect: Reconnect,
    #[command(flatten)]
    pub(super) connection: Connection,
}

impl WaitFlowArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        finish(&self.connection, &self.reconnect, flow_id(&self.id)?).await
    }
}

/// Waits for the end and prints it. Any end but `completed` is an error.
pub(super) async fn finish(connection: &Connection, reconnect: &Reconnect, id: FlowId) -> Result<(), CliError> {
    let (state, members) = reconnect.until(connection, format!("flow wait {id}"), |client| poll(client, id)).await?;
    if connection.json {
        output::json(&json!({"flow_id": id, "public_flow_state": state, "members": members}));
    } else if state == "completed" {
        output::note("completed");
    } else {
        for member in members.iter().filter(|member| has_failed(member)).take(FAILURES_SHOWN) {
            let line = format!("{}  {}{}", show::label(member), plain(&member["public_state"]), show::reason(member));
            output::note(&output::printable(&line));
        }
    }
    if state == "completed" { Ok(()) } else { Err(CliError::Failed(format!("flow {id} ended as {state}"))) }
}

/// Returns the state and members of a flow that has ended. Otherwise makes one long poll on its last open member.
async fn poll(client: HttpClient, id: FlowId) -> Result<Option<(String, Vec<Value>)>, CliError> {
    let state = plain(&client.get(&flow_path(id, "")).await?.json()?["public_flow_state"]);
    let members = show::members(&client, id).await?;
    if matches!(state.as_str(), "completed" | "failed" | "cancelled") {
        return Ok(Some((state, members)));
    }
    let is_open = |member: &&Value| {
        !has_failed(member) && !matches!(member["public_state"].as_str(), Some("completed" | "skipped"))
    };
    match members.iter().rfind(is_open) {
        Some(member) => drop(wait::poll(&client, execution_id(&plain(&member["execution_id"]))?).await?),
        None => time::pause(PAUSE).await,
    }
    Ok(None)
}

fn has_failed(member: &Value) -> bool {
    matches!(member["public_state"].as_str(), Some("failed" | "expired" | "cancelled"))
}
