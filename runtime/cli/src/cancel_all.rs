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

/// Cancel all open work of a group, with all its descendants.
#[derive(Args, Debug)]
pub struct CancelAllArgs {
    /// The name that submits gave with --group.
    #[arg(long, value_name = "NAME")]
    group: String,
    /// The namespace; without it that of a confined key, or `default`.
    #[arg(long)]
    namespace: Option<Namespace>,
    /// The reason that the members get.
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
            output::note("no member is open; if you expected some, check the name's letter case and --namespace");
        }
        Ok(())
    }
}
