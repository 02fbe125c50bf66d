//! `leasehold flow cancel`: cancels a flow, and those of its members that `--policy` selects.

use super::flow_id;
use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::FlowIds;
use crate::output;
use clap::Args;
use leasehold_client::wire::{CancelFlowQuery, CancelFlowRequest};
use leasehold_contract::CancelFlowOutcome;
use leasehold_core::record::flow::CancellationPolicy;
use serde_json::json;

/// The time limit of the command's wait. The server's own limit is longer than a request may take.
const WAIT_MS: u64 = 60_000;

/// Cancel a flow.
#[derive(Args, Debug)]
pub struct CancelFlowArgs {
    #[command(flatten)]
    ids: FlowIds,
    /// The reason to record for the cancellation.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Which members to cancel: `cancel_all`, `cancel_pending` (those that have not started) or `flow_only` (none).
    #[arg(long, default_value = "cancel_all")]
    pub policy: String,
    /// Wait up to a minute for the members to be cancelled.
    #[arg(long)]
    pub wait: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl CancelFlowArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.cancel(id))).await
    }

    async fn cancel(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (flow_id(&id)?, self.connection.server()?);
        let query = CancelFlowQuery { wait_ms: self.wait.then_some(WAIT_MS), wait: None };
        let (reason, cancellation_policy) = (self.reason.clone(), Some(self.policy.clone()));
        let request = CancelFlowRequest { reason, cancellation_policy, if_open: true, flow_id: None };
        let answer = server.ask(server.routes().cancel_flow(&id, &query, &request)).await?;
        if self.connection.json {
            output::json(&json!(answer));
            return Ok(());
        }
        let text = match answer {
            CancelFlowOutcome::Cancelled { cancellation_policy, members } => match cancellation_policy {
                CancellationPolicy::FlowOnly => "cancelled; its members are left as they are".to_owned(),
                CancellationPolicy::CancelPending => {
                    "cancelled; members that had already started were not cancelled".to_owned()
                }
                CancellationPolicy::CancelAll => format!("cancelled, {} members", members.len()),
            },
            CancelFlowOutcome::CancellationScheduled { member_count, .. } => {
                format!("cancelled, {member_count} members are being cancelled")
            }
            CancelFlowOutcome::PartiallyCancelled { failed_members, .. } => {
                format!("cancelled, but {} members could not be cancelled", failed_members.len())
            }
        };
        output::data(&text);
        Ok(())
    }
}
