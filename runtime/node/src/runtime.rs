//! The runtime of a program that is a node.

use std::num::NonZero;
use std::thread::available_parallelism;
use tokio::runtime::{Builder, Runtime};

/// A runtime as the binary has it: with a thread less than there are cores,
/// and one at least. The store takes the other, be it SQLite's writer or a
/// server on the same machine; and where two threads share the few messages of
/// a quiet node they mostly wake each other.
///
/// `TOKIO_WORKER_THREADS` in the environment asks for another number.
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
