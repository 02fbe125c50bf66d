//! The options of every command that calls a server.

use crate::codec::ProfileCodec;
use crate::error::CliError;
use crate::output;
use crate::server::Server;
use crate::watch::Watch;
use clap::Args;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The default address of a server.
const DEFAULT_URL: &str = "http://127.0.0.1:7420";

/// The size limit of a value if the profile's codec moves large values to a folder.
const LARGE_BYTES_MAX: usize = 64 << 20;

/// The address and token of the configured server, or the error in the configuration.
pub type Configured = Result<(String, Option<String>), String>;

/// Which server is asked, and how its answers are shown.
#[derive(Args, Clone)]
pub struct Connection {
    /// The server's http:// or https:// URL, or several node URLs separated by commas. Defaults to `LEASEHOLD_URL`, or
    /// the URL from the profile or the configuration file.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub url: String,
    /// Your API key, or the server's root token. Defaults to `LEASEHOLD_TOKEN`.
    #[arg(long)]
    pub token: Option<String>,
    /// A PEM file with CA certificates to trust instead of the system's. Defaults to `LEASEHOLD_CA_FILE`.
    #[arg(long)]
    pub ca_file: Option<PathBuf>,
    /// The server's configuration file, which gives the address and token if --url is not set. Defaults to
    /// `LEASEHOLD_CONFIG`, or `cluster.toml` if it exists.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// Connect to the server saved in this profile; see `leasehold profile`. Defaults to `LEASEHOLD_PROFILE`.
    #[arg(long, value_name = "NAME")]
    pub(crate) profile: Option<String>,
    /// Do not ask for confirmation, even on a protected profile.
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
    #[arg(skip)]
    pub(crate) codec: Option<Arc<ProfileCodec>>,
    /// Made at its first use, so that all calls of a command share their connections.
    #[arg(skip)]
    server: OnceLock<Server>,
}

impl Connection {
    /// Takes address and token from the configuration unless an address is given.
    /// The configured token thus never goes to another server.
    pub(crate) async fn complete(&mut self, configured: fn(Option<&Path>) -> Configured) -> Result<(), CliError> {
        if self.url.is_empty() {
            let unusable =
                |error| CliError::Failed(format!("{error} (fix the configuration, or pass --url to skip it)"));
            let (url, token) = configured(self.config.as_deref()).map_err(unusable)?;
            self.url = url;
            self.token = self.token.take().filter(|token| !token.is_empty()).or(token);
        }

        // The first address that answers goes in front, so that a silent node costs little time.
        if self.url.contains(',') {
            self.url = self.new_server()?.urls_from_live().await.join(",");
        }
        Ok(())
    }

    pub(crate) fn server(&self) -> Result<Server, CliError> {
        if let Some(server) = self.server.get() {
            return Ok(server.clone());
        }
        let server = self.new_server()?;
        Ok(self.server.get_or_init(|| server).clone())
    }

    fn new_server(&self) -> Result<Server, CliError> {
        let url = if self.url.is_empty() { DEFAULT_URL } else { &self.url };
        let server = Server::new(url, self.token.as_deref())?.trusting(self.ca_file.as_deref())?;
        let server = server.watched(if self.json { Watch::silent() } else { Watch::with_notice() });
        Ok(match &self.codec {
            Some(codec) => server.with_codec(codec),
            None => server,
        })
    }

    /// Returns the engine of the server, whose errors are those of the contract.
    pub(crate) fn engine(&self) -> Result<leasehold_client::HttpEngine, CliError> {
        Ok(self.server()?.engine)
    }

    /// Returns true if a codec moves large values to a folder, so that the engine gets only their names.
    pub(crate) fn has_folder(&self) -> bool {
        self.codec.as_ref().is_some_and(|codec| codec.has_folder)
    }

    /// Returns the size limit of a value. That is the engine's `limit`, unless a codec moves large values to a folder.
    pub(crate) fn bytes_max(&self, limit: usize) -> usize {
        if self.has_folder() { LARGE_BYTES_MAX } else { limit }
    }

    /// Fails a command that has shown an encoded value, so that no script takes it for the real one.
    pub(crate) fn check_all_decoded(&self) -> Result<(), CliError> {
        let unread = self.codec.as_ref().and_then(|codec| codec.unread.get());
        unread.map_or(Ok(()), |cause| Err(CliError::Failed(format!("{cause}; the encoded value is shown instead"))))
    }

    /// Asks a person, unless `--yes` is given. Fails with `refusal` if they decline, or if nobody can be asked.
    pub(crate) fn confirm(&self, question: &str, refusal: String) -> Result<(), CliError> {
        if self.yes || (!self.json && output::is_confirmed(&output::printable(question))) {
            return Ok(());
        }
        Err(CliError::Failed(refusal))
    }

    /// Asks as [`Self::confirm`] does whether to do something, such as `delete 3 keys`.
    pub(crate) fn confirm_to(&self, action: &str) -> Result<(), CliError> {
        self.confirm(&format!("Really {action}?"), format!("nothing was changed; pass --yes to {action}"))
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
