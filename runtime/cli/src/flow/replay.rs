//! `leasehold flow replay`: continues a flow from where it failed.

use super::{flow_id, wait};
use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::FlowIds;
use crate::reconnect::Reconnect;
use crate::server::Server;
use crate::{output, replay};
use clap::Args;
use leasehold_client::wire::ReplayFlowRequest;
use leasehold_contract::Flows;
use leasehold_core::ids::{ExecutionId, FlowId};
use serde_json::json;

/// Rerun a flow's failed members, and the members that were skipped because of them.
#[derive(Args, Debug)]
pub struct ReplayFlowArgs {
    #[command(flatten)]
    ids: FlowIds,
    /// Replay from this member instead of the failed ones, even if it has completed.
    #[arg(long, value_name = "NAME")]
    from: Option<String>,
    /// The reason to record for the replay.
    #[arg(long)]
    reason: Option<String>,
    /// Replay even if a member could build on reversed work, such as shipping an order that was refunded.
    #[arg(long)]
    force: bool,
    /// Replay only if the member of --from has been replayed exactly this many times. Required if it has completed in
    /// an earlier replay.
    #[arg(long, value_name = "COUNT", requires = "from")]
    if_replays: Option<u32>,
    /// Wait for the flow to finish. Exits with code 1 if it does not complete successfully.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    reconnect: Reconnect,
    #[command(flatten)]
    pub(super) connection: Connection,
}

/// Returns the member with this name or id. If there is none, the server's refusal lists the names.
async fn find_member(server: &Server, flow_id: FlowId, name: &str) -> Result<Option<ExecutionId>, CliError> {
    let id = name.parse().ok();
    let mut cursor = None;
    loop {
        let page = server.ask(server.engine.list_flow_members(flow_id, cursor, 1000)).await?;
        let mut members = page.members.iter();
        let found = members.find(|member| member.name.as_deref() == Some(name) || Some(member.execution_id) == id);
        if found.is_some() || page.next_cursor.is_none() {
            return Ok(found.map(|member| member.execution_id));
        }
        cursor = page.next_cursor;
    }
}

impl ReplayFlowArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.replay(id))).await
    }

    async fn replay(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (flow_id(&id)?, self.connection.server()?);
        let (from, reason) = (self.from.clone(), self.reason.clone());
        let mut if_replays = self.if_replays;
        if let Some(name) = &from
            && let Some(member) = find_member(&server, id, name).await?
        {
            if_replays = replay::condition(&server, member, if_replays).await?;
        }
        let requested_by = Some("cli".to_owned());
        let request = ReplayFlowRequest { from, reason, requested_by, force: self.force, if_replays, flow_id: None };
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
