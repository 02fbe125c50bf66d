//! Handles the signals that stop the server, and raises its limit on open files.
//!
//! Each waiting worker uses a file descriptor on the server, so `serve` raises its soft limit on open files to the hard
//! limit.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Signals within this time count as one: npm, `timeout` and shells pass on a
/// signal that the server has also received itself.
const ECHO: Duration = Duration::from_secs(1);

/// The soft limit on file handles where there is no hard one.
const HANDLES_MAX: u64 = 1 << 20;

/// The signals that stop the server.
pub struct Stop(Vec<(&'static str, Signal)>);

impl Stop {
    pub fn new() -> io::Result<Self> {
        // Install a handler for `SIGXFSZ`, so that a write beyond `ulimit -f` fails instead of killing the process. The
        // handler stays installed after this value is dropped.
        drop(signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?);
        let mut signals =
            vec![("SIGINT", signal(SignalKind::interrupt())?), ("SIGTERM", signal(SignalKind::terminate())?)];
        if ignores_hangup() == Some(false) {
            signals.push(("SIGHUP", signal(SignalKind::hangup())?));
        }
        Ok(Self(signals))
    }

    /// Waits for a signal and returns its name.
    pub async fn next(&mut self) -> &'static str {
        let index = futures::future::select_all(self.0.iter_mut().map(|(_, signal)| Box::pin(signal.recv()))).await.1;
        self.0[index].0
    }

    /// Waits for a second signal. It ignores those that arrive within `ECHO`, which only repeat the first.
    pub async fn repeated(&mut self) {
        wait_for_repeat(async || self.next().await).await;
    }
}

async fn wait_for_repeat<T>(mut next: impl AsyncFnMut() -> T) {
    let until = tokio::time::Instant::now() + ECHO;
    while tokio::time::timeout_at(until, next()).await.is_ok() {}
    next().await;
}

/// Returns true if the process ignores `SIGHUP`, as under `nohup`. Returns `None` on a system without `/proc`.
fn ignores_hangup() -> Option<bool> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    // The mask's lowest bit stands for signal 1, which is `SIGHUP`.
    Some(u128::from_str_radix(mask.trim(), 16).ok()? & 1 == 1)
}

/// Raises the soft limit on file handles to the hard one, and returns the limit
/// in force. Each waiting worker holds a handle.
pub fn raise_handle_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(HANDLES_MAX);
    if limit.current? < wanted
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit })
    {
        tracing::warn!(%error, limit = limit.current, "could not raise the open file limit; raise it with `ulimit -n`");
    }
    getrlimit(Resource::Nofile).current
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_second_signal_counts_after_a_second() {
        let (send, mut signals) = tokio::sync::mpsc::unbounded_channel();
        let mut repeat = std::pin::pin!(wait_for_repeat(async || signals.recv().await));
        for ms in [3, 900, 200] {
            send.send(()).unwrap();
            assert!(tokio::time::timeout(Duration::from_millis(ms), &mut repeat).await.is_err());
        }
        send.send(()).unwrap();
        assert!(futures::poll!(repeat).is_ready());
    }
}
