//! Runs the user's command of `leasehold dev` in its own process group, so that all processes that it starts end with
//! it.

use rustix::process::{Pid, Signal, kill_process_group};
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::{Child, Command};

/// The script of the *guard*, a shell that leads the group. It ignores the stop signals, and kills the whole group when
/// its input closes. That also happens when this process is killed.
const GUARD: &str = "trap '' INT TERM HUP; read -r line; kill -KILL 0";

/// A running command. Dropping it kills what is left of its group.
pub(super) struct Group {
    command: Child,
    /// Leads the group. It is never waited for here, so the group's id cannot pass to another process.
    guard: Child,
}

impl Group {
    /// Starts the guard, and then the command in the guard's group. `words` is the program with its arguments.
    pub fn start(words: &[OsString], url: &str) -> Result<Self, String> {
        let (program, arguments) = words.split_first().ok_or("the command is empty")?;
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let guard = guard.spawn().map_err(|error| format!("cannot start /bin/sh to run the command: {error}"))?;

        let mut command = Command::new(program);
        // Outside the terminal's group, a read from the terminal would stop the command.
        command.args(arguments).env("LEASEHOLD_URL", url).stdin(Stdio::null());
        let command = command.process_group(guard.id().unwrap_or(0) as i32).spawn().map_err(|error| {
            let name = program.to_string_lossy();
            match error.kind() {
                ErrorKind::NotFound if name.contains(' ') => {
                    format!(
                        "the command {name:?} was not found; put the command and its arguments after -- \
                         without quotes"
                    )
                }
                ErrorKind::NotFound => format!("the command {name:?} was not found; install it, or use its full path"),
                _ => format!(
                    "the command {name:?} cannot be run: {error}; if it is a script, run it through its interpreter"
                ),
            }
        })?;
        Ok(Self { command, guard })
    }

    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.command.wait().await
    }

    /// Sends a signal to the group, and kills it after the command's end or after `grace`.
    pub async fn stop(&mut self, signal: Signal, grace: Duration) {
        for signal in [signal, Signal::KILL] {
            self.signal(signal);
            // A wait that fails or lasts is followed by the kill.
            drop(tokio::time::timeout(grace, self.wait()).await);
        }
    }

    fn signal(&self, signal: Signal) {
        if let Some(leader) = self.guard.id().and_then(|id| Pid::from_raw(id as i32))
            && let Err(error) = kill_process_group(leader, signal)
        {
            tracing::debug!(%error, "the command's process group has already exited");
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}
