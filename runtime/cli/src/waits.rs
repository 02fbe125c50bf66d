//! The commands on one waiting execution: `waitpoints`, `resume`, `waitpoint-token`, `close-waitpoint` and
//! `expire-suspension`.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::server::{PAGE_MAX, Server};
use crate::table::Table;
use crate::{output, time};
use clap::Args;
use leasehold_client::wire::{Because, CloseWaitpointRequest};
use leasehold_contract::{ListPendingWaitpoints, ResumeExecution, Suspension};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::ResumeTrigger;
use leasehold_core::wait_lists::PendingWaitpointInfo;
use serde_json::json;

/// List the open waitpoints at which an execution accepts signals.
#[derive(Args, Debug)]
pub struct WaitpointsArgs {
    /// The execution id.
    pub id: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Every waitpoint that is pending or active, page by page.
pub(crate) async fn open_waitpoints(server: &Server, id: ExecutionId) -> Result<Vec<PendingWaitpointInfo>, CliError> {
    let args = |after| ListPendingWaitpoints { execution_id: id, after, limit: Some(PAGE_MAX) };
    server
        .pages(|after| server.engine.list_pending_waitpoints(args(after)), |page| (page.entries, page.next_cursor))
        .await
}

impl WaitpointsArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let waitpoints = open_waitpoints(&self.connection.server()?, execution_id(&self.id)?).await?;
        if self.connection.json {
            output::json(&json!({"waitpoints": waitpoints}));
            return Ok(());
        }
        let mut table = Table::new(["WAITPOINT", "KEY", "STATE", "SIGNALS", "CREATED", "EXPIRES", "TOKEN"]);
        for waitpoint in &waitpoints {
            let names = &waitpoint.required_signal_names;
            table.row([
                waitpoint.waitpoint_id.to_string().as_str(),
                &waitpoint.waitpoint_key,
                waitpoint.state.as_str(),
                &if names.is_empty() { "any".to_owned() } else { names.join(",") },
                &time::utc(waitpoint.created_at),
                &time::utc(waitpoint.expires_at),
                &format!("{}:{}…", waitpoint.token_kid, waitpoint.token_fingerprint),
            ]);
        }
        output::data(&table.to_string());
        Ok(())
    }
}

/// Resume a suspended execution without waiting for its signals.
#[derive(Args, Debug)]
pub struct ResumeArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    /// The delay before the execution resumes, in milliseconds.
    #[arg(long, default_value_t = 0)]
    pub delay_ms: u64,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ResumeArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.resume(id))).await
    }

    async fn resume(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (execution_id(&id)?, self.connection.server()?);
        let args =
            ResumeExecution { execution_id: id, trigger: ResumeTrigger::Operator, resume_delay_ms: self.delay_ms };
        let done = server.ask(server.engine.resume_execution(args)).await?;
        output::outcome(&json!(done), &[&done.public_state], self.connection.json);
        Ok(())
    }
}

/// Print the token of a waitpoint.
#[derive(Args, Debug)]
pub struct WaitpointTokenArgs {
    /// The execution id.
    pub id: String,
    /// The waitpoint id, as shown by `leasehold waitpoints`.
    pub waitpoint: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl WaitpointTokenArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let answer = server.ask(server.routes().read_waitpoint_token(&id, &self.waitpoint)).await?;
        output::outcome(&json!(answer), &[&answer.token.reveal()], self.connection.json);
        Ok(())
    }
}

/// Close a pending waitpoint.
#[derive(Args, Debug)]
pub struct CloseWaitpointArgs {
    /// The execution id.
    pub id: String,
    /// The waitpoint id, as shown by `leasehold waitpoints`.
    pub waitpoint: String,
    /// Close the waitpoint only if it has expired.
    #[arg(long)]
    pub if_expired: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl CloseWaitpointArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let because = if self.if_expired { Because::Expiry } else { Because::Abandonment };
        let request = CloseWaitpointRequest { because, execution_id: None };
        let answer = server.ask(server.routes().close_waitpoint(&id, &self.waitpoint, &request)).await?;
        output::word(&json!(answer), self.connection.json);
        Ok(())
    }
}

/// Time out a suspended execution whose wait is overdue.
#[derive(Args, Debug)]
pub struct ExpireSuspensionArgs {
    /// The execution id.
    pub id: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ExpireSuspensionArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let answer = server.ask(server.routes().expire_suspension(&id)).await?;
        output::outcome(&json!(answer), &[&answer.outcome], self.connection.json);
        Ok(())
    }
}
