//! Builds the Tokio runtime for a program that runs a node.

use std::num::NonZero;
use std::thread::available_parallelism;
use tokio::runtime::{Builder, Runtime};

/// Builds the runtime that the binary uses. It has one thread fewer than there are cores, but at least one.
///
/// The remaining core is for the store, such as SQLite's writer or a server on the same machine. On a quiet node, an
/// additional thread would mostly cause wake-ups.
///
/// `TOKIO_WORKER_THREADS` in the environment asks for another number.
///
/// ```
/// fn main() -> std::io::Result<()> {
///     leasehold::embed::runtime()?.block_on(async { /* open your node here */ });
///     Ok(())
/// }
/// ```
///
/// # Errors
///
/// When no threads can be started.
pub fn runtime() -> std::io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(engine_threads());
    }
    builder.enable_all().build()
}

/// Returns the most threads that an engine can use well on this machine.
pub(crate) fn engine_threads() -> usize {
    available_parallelism().map_or(1, NonZero::get).saturating_sub(1).max(1)
}
