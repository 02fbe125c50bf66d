//! `leasehold flow replay`: continues a flow from where it failed.

use super::{flow_id, wait};
use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use crate::reconnect::Reconnect;
use clap::Args;
use leasehold_client::wire::ReplayFlowRequest;
use serde_json::json;

/// Rerun a flow's failed members, and the members that were skipped because of them.
#[derive(Args, Debug)]
pub struct ReplayFlowArgs {
    /// The flow id.
    id: String,
    /// Replay from this member instead of the failed ones, even if it has completed.
    #[arg(long, value_name = "NAME")]
    from: Option<String>,
    /// The reason to record for the replay.
    #[arg(long)]
    reason: Option<String>,
    /// Wait for the flow to finish. Exits with code 1 if it does not complete successfully.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    reconnect: Reconnect,
    #[command(flatten)]
    pub(super) connection: Connection,
}

impl ReplayFlowArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (flow_id(&self.id)?, self.connection.server()?);
        let (from, reason) = (self.from.clone(), self.reason.clone());
        let request = ReplayFlowRequest { from, reason, requested_by: Some("cli".to_owned()), flow_id: None };
        let answer = server.ask(server.routes().replay_flow(&id, &request)).await?;
        match answer.members.as_slice() {
            _ if self.connection.json && self.wait => output::note(&json!(answer).to_string()),
            _ if self.connection.json => output::json(&json!(answer)),
            [] => output::note("nothing to replay: no member has failed; use --from NAME to run a member again"),
            members => {
                for member in members {
                    let (id, name) =
                        (member.execution.execution_id.plain(), member.name.as_deref().unwrap_or_default());
                    output::data(&output::printable(&format!("{id}  {name}")));
                }
            }
        }
        if self.wait { wait::finish(&self.connection, &self.reconnect, id).await } else { Ok(()) }
    }
}
