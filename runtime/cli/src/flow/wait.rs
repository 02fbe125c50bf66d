//! `leasehold flow wait`: waits for the end of a flow.

use super::{flow_id, show};
use crate::connection::Connection;
use crate::error::CliError;
use crate::reconnect::{PAUSE, Reconnect};
use crate::server::Server;
use crate::{output, progress, time, wait};
use clap::Args;
use leasehold_client::wire::MemberView;
use leasehold_core::flow::PublicFlowState;
use leasehold_core::ids::FlowId;
use leasehold_core::state::PublicState;
use serde_json::json;

/// The maximum number of failed members that the text output lists.
const FAILURES_SHOWN: usize = 10;

/// Wait for a flow to finish.
#[derive(Args, Debug)]
pub struct WaitFlowArgs {
    /// The flow id.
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

/// Waits for the flow to finish, and prints the outcome. Any final state other than `completed` is an error.
pub(super) async fn finish(connection: &Connection, reconnect: &Reconnect, id: FlowId) -> Result<(), CliError> {
    let (state, members) = reconnect.until(connection, format!("flow wait {id}"), |server| poll(server, id)).await?;
    if connection.json {
        output::json(&json!({"flow_id": id, "public_flow_state": state, "members": members}));
    } else if state == PublicFlowState::Completed {
        output::note("completed");
    } else {
        for member in members.iter().filter(|member| has_failed(member)).take(FAILURES_SHOWN) {
            let line = format!("{}  {}{}", show::label(member), member.public_state, show::reason(member));
            output::note(&output::printable(&line));
        }
    }
    if state == PublicFlowState::Completed {
        Ok(())
    } else {
        Err(CliError::Failed(format!("flow {id} ended as {}", state.as_str())))
    }
}

/// Returns the state and members of a flow that has ended. Otherwise makes one long poll on its last open member.
async fn poll(server: Server, id: FlowId) -> Result<Option<(PublicFlowState, Vec<MemberView>)>, CliError> {
    let state = server.ask(server.routes().describe_flow(&id)).await?.public_flow_state;
    let members = show::members(&server, id).await?;
    if matches!(state, PublicFlowState::Completed | PublicFlowState::Failed | PublicFlowState::Cancelled) {
        return Ok(Some((state, members)));
    }
    let is_open = |member: &&MemberView| {
        !has_failed(member) && !matches!(member.public_state, PublicState::Completed | PublicState::Skipped)
    };
    let ended = members.len() - members.iter().filter(is_open).count();
    progress::show_share(ended as u64, members.len() as u64, "members have finished");
    match members.iter().rfind(is_open) {
        Some(member) => drop(wait::poll(&server, member.execution.execution_id).await?),
        None => time::pause(PAUSE).await,
    }
    Ok(None)
}

fn has_failed(member: &MemberView) -> bool {
    matches!(member.public_state, PublicState::Failed | PublicState::Expired | PublicState::Cancelled)
}
