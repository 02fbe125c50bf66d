//! `leasehold cancel-all`: cancels all open work of a group.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use clap::Args;
use leasehold_client::TokioTimer;
use leasehold_contract::CancelGroup;
use leasehold_contract::retry::cancel_all;
use leasehold_core::ids::Namespace;
use serde_json::json;
use std::time::Duration;

/// The time after which a silent node's request goes to the next address.
const REQUEST_DEADLINE: Duration = Duration::from_secs(35);

/// Cancel all unfinished executions in a group, and their descendants.
#[derive(Args, Debug)]
pub struct CancelAllArgs {
    /// The group name that the executions were submitted with.
    #[arg(long, value_name = "NAME")]
    group: String,
    /// The group's namespace. Defaults to your API key's namespace, or `default`.
    #[arg(long)]
    namespace: Option<Namespace>,
    /// The reason to record on each execution.
    #[arg(long)]
    reason: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl CancelAllArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let server = self.connection.server()?;
        let mut first = CancelGroup::new(&self.group);
        first.namespace.clone_from(&self.namespace);
        first.reason.clone_from(&self.reason);

        // A wrong address or a frozen server fails here. Later, the cancellation waits for the server to come back.
        server.ask(server.routes().capabilities()).await?;
        let server = server.unwatched();
        let engine = server.patient().clone().deadline(REQUEST_DEADLINE);
        let progress = |cancelled| {
            if cancelled > 0 {
                output::advance(&format!("cancelled so far: {cancelled}"), self.connection.json);
            }
        };
        let cancelled = server.ask(Box::pin(cancel_all(&engine, &TokioTimer::default(), first, progress))).await?;

        if self.connection.json {
            output::json(&json!({"cancelled": cancelled}));
            return Ok(());
        }
        output::data(&format!("cancelled: {cancelled}"));
        if cancelled == 0 {
            output::note(
                "the group has no unfinished executions; \
                 if you expected some, check --namespace and the group name, which is case-sensitive",
            );
        }
        Ok(())
    }
}
