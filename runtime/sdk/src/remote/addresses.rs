//! Collects the addresses of a cluster's nodes, between which a client or a worker fails over. They share one token and
//! one set of trusted certificate authorities.

use super::RemoteError;
use leasehold_client::{Authority, Client, Error, HttpEngine};
use std::path::Path;

/// The environment variable with the path of the trusted authorities, for a program that does not call `ca_file`.
const CA_FILE: &str = "LEASEHOLD_CA_FILE";

/// The servers of a remote worker or client.
#[derive(Clone)]
pub(crate) struct Addresses {
    /// One HTTP client for each address. There is at least one.
    clients: Vec<Client>,
    token: Option<String>,
    authority: Option<Authority>,
}

impl Addresses {
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, RemoteError> {
        Self { clients: Vec::new(), token: token.map(str::to_owned), authority: None }.or(url)
    }

    /// Adds an address. The first `https` address loads the authorities from the environment, unless they are set.
    pub fn or(mut self, url: &str) -> Result<Self, RemoteError> {
        let is_https = url.trim_start().get(..6).is_some_and(|scheme| scheme.eq_ignore_ascii_case("https:"));
        if is_https
            && self.authority.is_none()
            && let Some(file) = std::env::var(CA_FILE).ok().filter(|file| !file.trim().is_empty())
        {
            self = self.ca_file(Path::new(file.trim()))?;
        }
        let client = Client::new(url, self.token.as_deref()).and_then(|client| match &self.authority {
            Some(authority) => client.trusting(authority),
            None => Ok(client),
        });
        self.clients.push(client.map_err(unusable)?);
        Ok(self)
    }

    /// Makes all addresses, including later ones, trust the authorities in this file.
    pub fn ca_file(mut self, path: &Path) -> Result<Self, RemoteError> {
        let authority = Authority::from_file(path).map_err(unusable)?;
        for client in &mut self.clients {
            *client = client.trusting(&authority).map_err(unusable)?;
        }
        self.authority = Some(authority);
        Ok(self)
    }

    /// Moves all connections to this runtime.
    pub fn on_runtime(mut self, runtime: &tokio::runtime::Handle) -> Self {
        self.clients = self.clients.into_iter().map(|client| client.on_runtime(runtime.clone())).collect();
        self
    }

    /// Returns an engine that tries the addresses in order.
    pub fn engine(&self) -> HttpEngine {
        self.clients[1..].iter().cloned().fold(HttpEngine::new(self.clients[0].clone()), HttpEngine::or)
    }
}

/// Converts the error for an invalid address, token or certificate file.
fn unusable(error: Error) -> RemoteError {
    RemoteError::unanswered(&error)
}

/// Leaves out the token.
impl std::fmt::Debug for Addresses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.clients.iter().map(Client::url)).finish()
    }
}
