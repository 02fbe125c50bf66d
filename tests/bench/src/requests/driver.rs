//! The commands that the bench gives an SDK, and the scripts that follow them in Node and Python.
//!
//! A script gets the server's URL as its argument. It reads one command a line, and prints one line of JSON for each.

use super::in_rust::InRust;
use crate::BenchResult;
use async_trait::async_trait;
use leasehold_core::ids::ExecutionId;
use serde::Serialize;
use serde_json::Value;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/requests");

/// The kind whose handler returns at once.
pub const JOB: &str = "job";

/// The kind whose handler takes 30 ms.
pub const SLOW: &str = "slow";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Sdk {
    Node,
    Python,
    Rust,
}

impl Sdk {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Python => "python",
            Self::Rust => "rust",
        }
    }

    /// Returns the slots of its worker by default.
    pub const fn slots(self) -> usize {
        match self {
            Self::Node => 16,
            Self::Python => 32,
            Self::Rust => 64,
        }
    }

    /// Starts a driver whose client calls this server.
    pub fn driver(self, url: &str) -> BenchResult<Box<dyn Driver>> {
        Ok(match self {
            Self::Node => Box::new(Script::start("node", "driver.js", url)?),
            Self::Python => Box::new(Script::start("python3", "driver.py", url)?),
            Self::Rust => Box::new(InRust::new(url)?),
        })
    }
}

/// The handlers and the options of a worker.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Setting {
    /// The tasks, with no option.
    Default,
    /// The actor `tally`, with no option.
    Actor,
}

/// Each command ends once its work is done. Calls come from 16 callers, each with one open at a time.
#[derive(Debug, Serialize)]
#[serde(tag = "name", rename_all = "snake_case")]
pub enum Command {
    /// Starts the one worker.
    Start { url: String, setting: Setting },
    /// Stops the worker once its last report is stored.
    Stop,
    /// Submits tasks of [`JOB`].
    Submit { count: usize },
    /// Submits tasks of ten steps, and checks the result of each.
    Steps { count: usize },
    /// Sends the first message to the keys from `0` on, and waits for the answer of each.
    Ask { count: usize },
    /// Waits for an execution, and returns its result.
    Result { id: ExecutionId },
    /// Returns the promises that Node has made so far.
    Promises,
}

/// An SDK that follows commands.
#[async_trait]
pub trait Driver: Send {
    /// Returns the answer, which is null for most commands.
    async fn follow(&mut self, command: Command) -> BenchResult<Value>;
}

/// A script's process. It ends with this value, or at the end of its input.
struct Script {
    name: &'static str,
    commands: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl Script {
    /// It inherits only `PATH`, so that no variable gives it a token, a proxy or an option.
    fn start(program: &str, name: &'static str, url: &str) -> BenchResult<Self> {
        let mut command = tokio::process::Command::new(program);
        command.args([&format!("{SCRIPTS}/{name}"), url]);
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process =
            command.spawn().map_err(|error| format!("{program}: {error}; run `cargo xtask bench requests`"))?;
        let commands = process.stdin.take().ok_or("a script has no input")?;
        let answers = BufReader::new(process.stdout.take().ok_or("a script has no output")?).lines();
        Ok(Self { name, commands, answers, _process: process })
    }
}

#[async_trait]
impl Driver for Script {
    async fn follow(&mut self, command: Command) -> BenchResult<Value> {
        let line = serde_json::to_string(&command)?;
        let ended = format!("{} has ended without an answer to {line}", self.name);
        self.commands.write_all(format!("{line}\n").as_bytes()).await.map_err(|error| format!("{ended}: {error}"))?;
        Ok(serde_json::from_str(&self.answers.next_line().await?.ok_or(ended)?)?)
    }
}
