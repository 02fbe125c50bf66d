//! Options that select the server and the output format.

use crate::error::CliError;
use crate::http_client::HttpClient;
use crate::server::Server;
use crate::watch::Watch;
use clap::Args;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use std::fmt;
use std::path::{Path, PathBuf};

/// The default address of a server.
pub const DEFAULT_URL: &str = "http://127.0.0.1:7420";

/// The address and token of the configured server, or the fault in the configuration.
pub type Configured = Result<(String, Option<String>), String>;

/// Which server is asked, and how its answers are shown.
#[derive(Args, Clone)]
pub struct Connection {
    /// The server's http:// or https:// URL, or several node URLs separated by commas. Defaults to the URL from the
    /// profile or the configuration file.
    #[arg(long, env = "LEASEHOLD_URL", default_value = "", hide_default_value = true, hide_env_values = true)]
    pub url: String,
    /// Your API key, or the server's root token.
    #[arg(long, env = "LEASEHOLD_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// A PEM file with CA certificates to trust instead of the system's.
    #[arg(long, env = "LEASEHOLD_CA_FILE")]
    pub ca_file: Option<PathBuf>,
    /// The configuration file to read the address and token from if --url is not set. Defaults to `cluster.toml` if it
    /// exists.
    #[arg(long, env = "LEASEHOLD_CONFIG")]
    pub config: Option<PathBuf>,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
}

impl Connection {
    /// A client of the server.
    ///
    /// # Errors
    ///
    /// An address or a token that cannot be used.
    pub fn client(&self) -> Result<HttpClient, CliError> {
        self.server().map(HttpClient)
    }

    pub(crate) fn server(&self) -> Result<Server, CliError> {
        if let Some(shared) = Server::of_mode() {
            return Ok(shared);
        }
        let url = if self.url.is_empty() { DEFAULT_URL } else { &self.url };
        let server = Server::new(url, self.token.as_deref())?.trusting(self.ca_file.as_deref())?;
        Ok(server.watched(if self.json { Watch::silent() } else { Watch::with_notice() }))
    }

    /// Puts the first of several addresses that answers in front, so that a silent node costs little time.
    pub(crate) async fn prefer_live(&mut self) -> Result<(), CliError> {
        if self.url.contains(',') {
            self.url = self.server()?.urls_from_live().await.join(",");
        }
        Ok(())
    }

    /// Returns the engine of the server, whose errors are those of the contract.
    pub(crate) fn engine(&self) -> Result<leasehold_client::HttpEngine, CliError> {
        Ok(self.server()?.engine)
    }

    /// Takes address and token from the configuration unless an address is given.
    /// The configured token thus never goes to another server.
    pub(crate) fn complete(&mut self, configured: impl FnOnce(Option<&Path>) -> Configured) -> Result<(), CliError> {
        if self.url.is_empty() {
            let unusable =
                |error| CliError::Failed(format!("{error} (fix the configuration, or pass --url to skip it)"));
            let (url, token) = configured(self.config.as_deref()).map_err(unusable)?;
            self.url = url;
            self.token = self.token.take().filter(|token| !token.is_empty()).or(token);
        }
        Ok(())
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("url", &self.url).field("json", &self.json).finish_non_exhaustive()
    }
}

/// Reads an execution id, refusing it as the server would.
pub(crate) fn execution_id(text: &str) -> Result<ExecutionId, CliError> {
    text.trim().parse().map_err(|error| EngineError::invalid_input(format!("execution_id: {error}")).into())
}
