//! `leasehold cancel-all`: cancels all open work of a group.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use clap::Args;
use leasehold_contract::{Bulk, CancelGroup};
use leasehold_core::ids::Namespace;
use serde_json::json;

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
        let mut next = Some(first);
        let mut cancelled = 0;
        while let Some(args) = next {
            if cancelled > 0 {
                output::advance(&format!("cancelled so far: {cancelled}"), self.connection.json);
            }
            let answer = server.ask(server.patient().cancel_group(args.clone())).await?;
            cancelled += answer.cancelled;
            next = args.following(answer);
        }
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
