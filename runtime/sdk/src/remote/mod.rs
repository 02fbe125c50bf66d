//! Runs a worker in another process than the engine's: the same handlers, over HTTP.
//!
//! The worker is the same fleet as in the engine's process. Each poll asks for one task for each free slot.
//! Completions, failures, renewals and the next poll share a request when they are pending together.

mod addresses;
mod connection;
mod error;
mod outage;
mod polls;
mod server;

pub(crate) use addresses::Addresses;
pub(crate) use connection::start;
pub use error::RemoteError;

use crate::worker::{Source, WorkerBuilder};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The default `cancel_grace` of a worker of a server.
const CANCEL_GRACE: Duration = Duration::from_secs(5);

/// A name for [`WorkerBuilder`] in programs that connect to a server.
pub type RemoteWorker = WorkerBuilder;

impl WorkerBuilder {
    /// Returns a worker of the server at `http[s]://host[:port]`, without sending anything.
    ///
    /// It sends its requests from its own thread, so a handler that blocks your runtime does not lose its lease.
    /// It does not follow redirects or read `HTTPS_PROXY`.
    ///
    /// ```
    /// # use leasehold_sdk::{RemoteWorker, TaskDef};
    /// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
    ///
    /// async fn double(number: u64) -> u64 {
    ///     number * 2
    /// }
    ///
    /// # async fn example(token: &str) -> anyhow::Result<()> {
    /// let stop = tokio_util::sync::CancellationToken::new(); // cancel it for a graceful shutdown
    /// RemoteWorker::new("http://127.0.0.1:7420", Some(token))?.slots(8).task(DOUBLE, double).run(stop).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, RemoteError> {
        let worker = Self::of(Source::Server(Addresses::new(url, token)?));
        // Nobody could resume a worker that `run` drives, so panics never stop its claims.
        Ok(worker.panics(usize::MAX, Duration::ZERO).cancel_grace(CANCEL_GRACE))
    }

    /// Adds the address of another node of the same cluster, with the same token and authorities.
    ///
    /// The worker stays with one address until it fails.
    ///
    /// Each address has 30 s to answer a report, and 32 s to answer a poll. For a renewal it has a sixth of the lease
    /// but at least 1 s, which leaves time to try the other addresses.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`].
    pub fn or(self, url: &str) -> Result<Self, RemoteError> {
        self.with_addresses(|addresses| addresses.or(url))
    }

    /// Trusts the certificate authorities in this PEM file instead of the system's.
    ///
    /// The file may also be a single DER certificate. Client certificates are not supported. Without this call, the
    /// worker reads the file that `LEASEHOLD_CA_FILE` names.
    ///
    /// A worker exits on a certificate error if it has never reached the server. Once it has connected, it treats such
    /// errors as an outage and keeps retrying.
    ///
    /// # Errors
    ///
    /// [`RemoteError::Address`] if the file is unreadable or holds no certificate.
    pub fn ca_file(self, path: impl AsRef<std::path::Path>) -> Result<Self, RemoteError> {
        self.with_addresses(|addresses| addresses.ca_file(path.as_ref()))
    }

    fn with_addresses(
        mut self,
        change: impl FnOnce(Addresses) -> Result<Addresses, RemoteError>,
    ) -> Result<Self, RemoteError> {
        self.source = Source::Server(change(self.addresses().ok_or(RemoteError::EMBEDDED)?)?);
        Ok(self)
    }

    /// Returns the server's addresses, or `None` on an embedded node.
    #[cfg_attr(not(feature = "engine"), allow(clippy::unnecessary_wraps, reason = "only `engine` adds nodes"))]
    fn addresses(&self) -> Option<Addresses> {
        match &self.source {
            #[cfg(feature = "engine")]
            Source::Node(_) => None,
            Source::Server(addresses) => Some(addresses.clone()),
        }
    }

    /// Sets the time that [`Self::run`] lets the handlers finish before it cancels their tokens. The default is
    /// 20 seconds.
    #[must_use]
    pub fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Starts the worker, and works until `stop` is cancelled. The worker then stops claiming, gives its handlers the
    /// [`Self::grace`] to finish, and returns the unfinished tasks to their queue.
    ///
    /// ```
    /// # use leasehold_sdk::TaskDef;
    /// # use leasehold_sdk::RemoteWorker;
    /// # use std::time::Duration;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn mail(_: String) {}
    /// # async fn example(stop: tokio_util::sync::CancellationToken) -> anyhow::Result<()> {
    /// let worker = RemoteWorker::new("http://127.0.0.1:7420", None)?.task(MAIL, mail);
    /// worker.grace(Duration::from_secs(45)).run(stop).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails for an invalid option, and if the server is of an earlier release than this SDK. It also fails if the
    /// server permanently refuses its claims, for example for a wrong token or lane, or if it refuses its schedules.
    /// Temporary failures are retried. An error cancels `stop`.
    pub async fn run(self, stop: CancellationToken) -> Result<(), RemoteError> {
        if stop.is_cancelled() {
            return Ok(());
        }

        let ended = match self.addresses() {
            Some(addresses) => connection::run(self, addresses, &stop).await,
            None => self.run_embedded(&stop).await,
        };
        stop.cancel();
        ended
    }

    async fn run_embedded(self, stop: &CancellationToken) -> Result<(), RemoteError> {
        let grace = self.grace;
        let worker = self.start().await.map_err(RemoteError::of_start)?;
        if stop.run_until_cancelled(worker.stopped()).await.is_none() {
            worker.stop_after(grace).await;
        }
        Ok(())
    }
}
