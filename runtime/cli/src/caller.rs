//! `leasehold whoami`, which shows the caller's permissions, and `read-token`, which lets a browser read one execution.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::table::Table;
use crate::{output, render};
use clap::Args;
use std::time::Duration;

/// Show the name, scopes and namespace of your API key.
#[derive(Args, Debug)]
pub struct WhoamiArgs {
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl WhoamiArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let server = self.connection.server()?;
        let caller = server.ask(Box::pin(server.engine.whoami())).await?;
        if self.connection.json {
            render::show(&caller, true);
            return Ok(());
        }

        let name = match caller.kind.as_str() {
            "root" => "root (using the server's token)".to_owned(),
            "anonymous" => "anonymous (the server does not require a token)".to_owned(),
            _ if caller.groups.is_some() => format!("{} (personal)", caller.name),
            _ => caller.name,
        };
        let facts = [
            ("server", server.url().to_owned()),
            ("caller", name),
            ("key id", caller.key_id.unwrap_or_default()),
            ("scopes", caller.scopes.join(", ")),
            ("namespace", caller.namespace.unwrap_or_else(|| "(all)".to_owned())),
            ("shared lanes", caller.lanes.join(", ")),
            ("limits", caller.limits.join(", ")),
            ("groups", caller.groups.unwrap_or_default().join(", ")),
            ("max priority", caller.max_priority.map_or_default(|most| most.to_string())),
            ("max retention", caller.max_retention_ms.map_or_default(|most| format!("{most} ms"))),
            ("expires", caller.expires_at.map_or_default(|at| at.to_string())),
            ("read-only", if caller.read_only { "the server rejects all changes" } else { "" }.to_owned()),
        ];

        let mut table = Table::of_pairs();
        for (name, value) in facts.iter().filter(|(_, value)| !value.is_empty()) {
            table.row([*name, value]);
        }
        output::data(&table.to_string());
        Ok(())
    }
}

/// Print a short-lived token that lets a browser follow one execution.
#[derive(Args, Debug)]
pub struct ReadTokenArgs {
    /// The execution id.
    id: String,
    /// The token's lifetime, up to 1d [default: 15m].
    #[arg(long, value_name = "DURATION", value_parser = life)]
    ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// Parses the token's lifetime.
fn life(text: &str) -> Result<Duration, String> {
    let life = leasehold_input::duration(text).map_err(|error| error.to_string())?;
    let is_allowed = (Duration::from_secs(1)..=Duration::from_hours(24)).contains(&life);
    is_allowed.then_some(life).ok_or_else(|| "the duration must be between 1s and 1d".to_owned())
}

impl ReadTokenArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let issued = server.ask(Box::pin(server.engine.read_token(id, self.ttl))).await?;
        output::outcome(&serde_json::json!(issued), &[&issued.token], self.connection.json);
        if !self.connection.json {
            output::note(&format!("the token is valid until {}", issued.expires_at));
        }
        Ok(())
    }
}
