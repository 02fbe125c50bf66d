//! Starts, reads and kills the demo's server and workers, each of which is another process of this program.

use super::Fallible;
use leasehold::RemoteClient;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

/// The way in which clients and workers reach the server.
pub(super) struct Endpoint {
    pub url: String,
    pub token: Option<String>,
    pub ca_file: Option<PathBuf>,
}

impl Endpoint {
    pub fn client(&self) -> Fallible<RemoteClient> {
        let client = RemoteClient::new(&self.url, self.token.as_deref())?;
        Ok(self.ca_file.iter().try_fold(client, RemoteClient::ca_file)?)
    }
}

/// A child process. It stops when its input closes, so it also ends if the demo itself is killed.
pub(super) struct Process {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts a server on a SQLite file. Returns it with its address once it listens.
    pub async fn server(listen: SocketAddr, token: Option<&str>, file: &Path) -> Fallible<(Self, SocketAddr)> {
        let mut server = Self::spawn(command(&format!("http://{listen}"), token)?.arg("server").arg(file))?;
        let address = server.next_line().await?.ok_or("the server did not start")?;
        Ok((server, address.parse()?))
    }

    /// Starts a worker, whose carrier never answers for the order `hangs_on`.
    pub fn worker(endpoint: &Endpoint, name: &str, hangs_on: Option<u32>) -> Fallible<Self> {
        let mut command = command(&endpoint.url, endpoint.token.as_deref())?;
        if let Some(file) = &endpoint.ca_file {
            command.arg("--ca-file").arg(file);
        }
        Self::spawn(command.arg(name).args(hangs_on.map(|order| order.to_string())))
    }

    fn spawn(command: &mut Command) -> Fallible<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let output = child.stdout.take().ok_or("the child process has no output")?;
        Ok(Self { child, output: BufReader::new(output).lines() })
    }

    /// Returns the next line of its output, or `None` once it has exited.
    pub async fn next_line(&mut self) -> std::io::Result<Option<String>> {
        self.output.next_line().await
    }

    /// Kills it with `SIGKILL`, which gives it no chance to clean up.
    pub async fn kill(&mut self) -> std::io::Result<()> {
        self.child.kill().await
    }

    /// Stops it gracefully.
    pub async fn stop(&mut self) -> std::io::Result<()> {
        drop(self.child.stdin.take());
        self.child.wait().await.map(drop)
    }
}

fn command(url: &str, token: Option<&str>) -> std::io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["demo-worker", "--url", url]);
    // The token is not an argument, because every user of the machine can see those.
    match token {
        Some(token) => command.env("LEASEHOLD_TOKEN", token),
        None => command.env_remove("LEASEHOLD_TOKEN"),
    };
    Ok(command)
}
