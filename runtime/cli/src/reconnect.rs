//! Keeps a wait going while the server restarts.

use crate::connection::Connection;
use crate::error::CliError;
use crate::refusal::ClientError;
use crate::server::Server;
use crate::watch::Watch;
use crate::{output, time};
use clap::Args;
use leasehold_contract::retry::OVERLOAD_MAX;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before the server is asked again.
pub(crate) const PAUSE: Duration = Duration::from_millis(250);

#[derive(Args, Debug)]
pub(crate) struct Reconnect {
    /// Stop waiting and exit with code 3 if the server is unavailable for this long.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = leasehold_input::duration)]
    reconnect_for: Duration,
}

impl Reconnect {
    /// Repeats `poll` until it returns a value. `command` is the subcommand that would resume the wait.
    pub async fn until<T, F: Future<Output = Result<Option<T>, CliError>>>(
        &self,
        connection: &Connection,
        command: String,
        poll: impl Fn(Server) -> F,
    ) -> Result<T, CliError> {
        let server =
            connection.server()?.watched(Watch::silent()).retrying_overload(self.reconnect_for.min(OVERLOAD_MAX));
        let mut away_since = None;
        loop {
            let cause = match poll(server.clone()).await {
                Ok(Some(value)) => return Ok(value),
                Ok(None) => {
                    away_since = None;
                    continue;
                }
                Err(CliError::Client(cause)) if cause.may_pass() => cause,
                Err(error) => return Err(error),
            };
            let is_first = away_since.is_none();
            if away_since.get_or_insert_with(Instant::now).elapsed() >= self.reconnect_for {
                return Err(CliError::EndUnknown { cause, command });
            }
            if is_first {
                note(&cause, connection.json);
            }
            time::pause(PAUSE).await;
        }
    }
}

/// Says that the server is away.
pub(crate) fn note(cause: &ClientError, as_json: bool) {
    let notice = output::printable(&format!("reconnecting: {cause}"));
    output::note(&if as_json { json!({"notice": notice}).to_string() } else { notice });
}
