//! `leasehold signal`: send a signal to a waitpoint.

use crate::connection::{Connection, execution_id};
use crate::error::{CliError, invalid};
use crate::{output, payload};
use clap::Args;
use leasehold_client::wire::DeliverSignalRequest;
use leasehold_core::token::WaitpointToken;
use serde_json::value::to_raw_value;
use std::fmt;
use std::path::PathBuf;

/// Send a signal to a waitpoint.
#[derive(Args)]
pub struct SignalArgs {
    /// The execution id.
    pub id: String,
    /// The waitpoint id, as shown by `leasehold waitpoints`.
    pub waitpoint: String,
    /// The name of the signal.
    pub name: String,
    /// The token that authorises signals to this waitpoint, as printed by `leasehold waitpoint-token`.
    #[arg(long, env = "LEASEHOLD_WAITPOINT_TOKEN", hide_env_values = true)]
    pub waitpoint_token: String,
    /// The payload of the signal, as text.
    #[arg(long, conflicts_with = "payload_file", allow_hyphen_values = true)]
    pub payload: Option<String>,
    /// Read the payload from this file, or from stdin with `-`.
    #[arg(long)]
    pub payload_file: Option<PathBuf>,
    /// The category of the signal.
    #[arg(long, default_value = "")]
    pub category: String,
    /// The name of the signal's sender, used by wait conditions that count distinct senders.
    #[arg(long, default_value = "")]
    pub source: String,
    /// Prevent duplicates: sending again with the same key has no effect.
    #[arg(long)]
    pub idempotency_key: Option<String>,
    /// If this signal ends the wait, resume the execution after this many milliseconds.
    #[arg(long, default_value_t = 0)]
    pub resume_delay_ms: u64,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl fmt::Debug for SignalArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignalArgs").field("id", &self.id).field("waitpoint", &self.waitpoint).finish_non_exhaustive()
    }
}

impl SignalArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let mut request = DeliverSignalRequest {
            waitpoint_id: self.waitpoint.clone(),
            signal_name: self.name.clone(),
            signal_category: self.category.clone(),
            source_type: "cli".to_owned(),
            source_identity: self.source.clone(),
            waitpoint_token: Some(WaitpointToken::new(self.waitpoint_token.as_str())),
            idempotency_key: self.idempotency_key.clone(),
            resume_delay_ms: self.resume_delay_ms,
            ..DeliverSignalRequest::default()
        };
        if self.payload.is_some() || self.payload_file.is_some() {
            let payload = payload::read(self.payload.as_deref(), self.payload_file.as_deref(), &self.connection)?;
            if !self.connection.json {
                payload::warn_if_malformed(&payload);
            }
            request.payload =
                Some(to_raw_value(&payload::base64(&payload)).map_err(|error| invalid("payload", error))?);
        }
        output::delivered(&server.ask(server.routes().deliver_signal(&id, &request)).await?, self.connection.json);
        Ok(())
    }
}
