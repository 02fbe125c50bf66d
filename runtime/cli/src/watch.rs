//! Distinguishes a slow request from a frozen server.
//!
//! A backup or a large flow may take long, so a short deadline would be wrong.
//! While a request is open, a second one probes a route that needs no store.
//! The command ends when that probe gets no answer either.

use crate::{output, time};
use leasehold_client::{Client, Error, Request};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The time before each probe.
const INTERVAL: Duration = Duration::from_secs(3);

/// Stays below the time limit for connecting, so that a host that drops packets counts as frozen.
const PROBE_DEADLINE: Duration = Duration::from_millis(4500);

/// Probes a server during slow requests.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    silent: Arc<AtomicBool>,
}

impl Watch {
    /// Prints one line for the first slow request.
    pub fn with_notice() -> Self {
        Self { silent: Arc::new(AtomicBool::new(false)) }
    }

    /// Prints nothing: for programs, and for requests that are meant to wait.
    pub fn silent() -> Self {
        Self { silent: Arc::new(AtomicBool::new(true)) }
    }

    pub async fn guard<T>(&self, client: &Client, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::select! {
            biased;
            ended = call => ended,
            late = self.frozen(client) => Err(late),
        }
    }

    async fn frozen(&self, client: &Client) -> Error {
        loop {
            time::pause(INTERVAL).await;
            if !self.silent.swap(true, Ordering::Relaxed) {
                output::note(&format!("still waiting for {}", client.url()));
            }
            // Only a timeout counts. A server that is shutting down refuses the probe, but still finishes the open
            // request.
            if let Err(late @ Error::Late(_)) =
                client.send(Request::get("/v1/capabilities").deadline(PROBE_DEADLINE)).await
            {
                return late;
            }
        }
    }
}
