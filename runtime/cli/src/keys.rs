//! `leasehold rotate-key`, `seed-key` and `keys`: the keys that waitpoint
//! tokens are minted with. Secrets are read from a file, never from the
//! command line, where other users of the machine would see them.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::table::Table;
use crate::{output, payload, time};
use clap::Args;
use leasehold_client::wire::RotateWaitpointHmacSecretAllRequest;
use leasehold_contract::{SecretHex, SeedHmacSecret, Suspension};
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::token::Seeded;
use serde_json::json;
use std::path::PathBuf;

/// Replace the key that signs waitpoint tokens.
#[derive(Args, Debug)]
pub struct RotateKeyArgs {
    /// The id of the new signing key.
    pub kid: String,
    /// A file that contains the secret as hexadecimal digits, or `-` for stdin.
    #[arg(long)]
    pub secret_file: PathBuf,
    /// The time for which tokens signed with the previous key stay valid, in milliseconds. Defaults to the server's
    /// setting.
    #[arg(long)]
    pub grace_ms: Option<u64>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Install the first key that signs waitpoint tokens.
#[derive(Args, Debug)]
pub struct SeedKeyArgs {
    /// The id of the new signing key.
    pub kid: String,
    /// A file that contains the secret as 64 hexadecimal digits, or `-` for stdin.
    #[arg(long)]
    pub secret_file: PathBuf,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Show which keys sign and verify waitpoint tokens.
#[derive(Args, Debug)]
pub struct KeysArgs {
    /// Show the signing keys of this partition.
    #[arg(long, default_value_t = 0)]
    pub partition: u16,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

fn secret(file: &std::path::Path, connection: &Connection) -> Result<SecretHex, CliError> {
    let bytes = payload::read(None, Some(file), connection)?;
    let text = leasehold_input::text(&bytes)
        .map_err(|_| invalid("--secret-file", "the file is not text; write the secret in hexadecimal digits"))?;
    Ok(SecretHex::new(text.trim().to_owned()))
}

impl RotateKeyArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let request = RotateWaitpointHmacSecretAllRequest {
            new_kid: self.kid.clone(),
            new_secret_hex: secret(&self.secret_file, &self.connection)?,
            grace_ms: self.grace_ms,
            per_partition: false,
        };
        let server = self.connection.server()?;
        let answer = server.ask(server.routes().rotate_waitpoint_hmac_secret_all(&request)).await?;
        output::outcome(&json!(answer), &[&answer.new_kid, &answer.rotated], self.connection.json);
        let failed = answer.failed.len();
        if failed > 0 {
            return Err(CliError::Failed(format!("the rotation failed on {failed} partitions; run the command again")));
        }
        Ok(())
    }
}

impl SeedKeyArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let args = SeedHmacSecret { kid: self.kid.clone(), secret_hex: secret(&self.secret_file, &self.connection)? };
        let server = self.connection.server()?;
        let answer = server.ask(server.engine.seed_waitpoint_hmac_secret(args)).await?;
        if self.connection.json {
            output::json(&json!(answer));
        } else if matches!(answer, Seeded::AlreadySeeded { same_secret: false, .. }) {
            output::data(&format!("{} is already installed with another secret, which was not changed", self.kid));
        } else {
            output::data(&self.kid);
        }
        Ok(())
    }
}

impl KeysArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let server = self.connection.server()?;
        let partition = Partition { family: PartitionFamily::Flow, index: self.partition };
        let answer = server.ask(server.engine.list_waitpoint_hmac_kids(partition)).await?;
        if self.connection.json {
            output::json(&json!(answer));
            return Ok(());
        }
        let mut table = Table::new(["KEY", "SIGNS", "VERIFIES UNTIL"]);
        if let Some(current) = answer.current_kid.as_deref() {
            table.row([current, "yes", ""]);
        }
        for key in &answer.verifying {
            table.row([&*key.kid, "no", &time::utc(key.expires_at_ms)]);
        }
        output::data(&table.to_string());
        Ok(())
    }
}
