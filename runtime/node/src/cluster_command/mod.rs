//! `leasehold cluster`: shows a cluster and stores its operators' placement overrides.
//!
//! An *override* changes which nodes own the partitions: it drains a node, pins a partition to a node, or puts
//! rebalancing on hold. It takes effect with the nodes' next heartbeat.
//!
//! The command reads the nodes, the partitions' owners and the overrides from the store. It also connects to each node
//! for that node's own report, if the node responds.
//!
//! The commands never create or upgrade the store. `drain --wait` exits with code 3 if no partition moves for 30 s.
//! `why` also names the nodes that were lost in the last 10 minutes. A default store has 321 partitions: 256 for
//! executions and flows, 32 for budgets, 32 for quotas and one for system data.

pub(crate) mod access;
mod overrides;
mod show;
mod view;
mod why;

pub use access::Access;
pub use view::{Asking, View};
pub use why::troubles;

use crate::config::{Config, ConfigError};
use crate::options::NoAddress;
use leasehold_backend::{Clock, StoreError, SystemClock};
use leasehold_cli::{ClusterArgs, ClusterCommand, output};
use serde_json::{Value, json};
use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::Duration;
use thiserror::Error;

const WATCH_EVERY: Duration = Duration::from_secs(2);

/// Moves the cursor home and clears the terminal.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// The cause of a failed command.
#[derive(Debug, Error)]
pub enum CommandError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    NoAddress(#[from] NoAddress),
    #[error("{}", crate::doctor::cause(.0))]
    Store(#[from] StoreError),
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Usage(&'static str),
    /// `drain --wait` has stopped waiting, because no partition has moved.
    #[error("{0}")]
    GivenUp(String),
}

/// A result in its form for people and for programs. The text is safe for a terminal.
struct Shown {
    text: String,
    json: Value,
}

impl Shown {
    fn print(&self, as_json: bool) {
        if as_json { output::json(&self.json) } else { output::data(&self.text) }
    }
}

impl CommandError {
    fn print(&self, as_json: bool) {
        let text = self.to_string();
        output::note(&if as_json {
            json!({ "error": text }).to_string()
        } else {
            format!("error: {}", output::printable(&text))
        });
    }
}

/// Carries a subcommand out.
pub async fn run(args: ClusterArgs) -> ExitCode {
    let Err(error) = Box::pin(carry_out(&args)).await else { return ExitCode::SUCCESS };
    error.print(args.json);
    match error {
        CommandError::Usage(_) => 2.into(),
        CommandError::GivenUp(_) => 3.into(),
        _ => ExitCode::FAILURE,
    }
}

/// Formats a view for one of the subcommands that only read.
type Layout = fn(&View) -> Shown;

async fn carry_out(args: &ClusterArgs) -> Result<(), CommandError> {
    let command = args.command.as_ref().unwrap_or(&ClusterCommand::Nodes);
    // For a subcommand that only reads, choose what to ask the nodes for and how to format it.
    let reading: Option<(Asking, Layout)> = match command {
        ClusterCommand::Nodes => Some((Asking::Rates, show::nodes)),
        ClusterCommand::Partitions => Some((Asking::Nobody, show::partitions)),
        ClusterCommand::Why => Some((Asking::Reports, why::why)),
        _ if args.watch => {
            return Err(CommandError::Usage("--watch works only with the subcommands nodes, partitions and why"));
        }
        _ => None,
    };

    let config = Config::load(args.config.as_deref(), std::env::vars_os())?;
    let access = Access::open(&config).await?;
    let ended = match reading {
        Some((asking, layout)) if args.watch => {
            watch(&access, asking, layout, args.json).await;
            Ok(())
        }
        Some((asking, layout)) => View::read(&access, asking).await.map(|view| layout(&view).print(args.json)),
        None => overrides::store(&access, command).await.map(|shown| shown.print(args.json)),
    };
    access.close().await;
    ended
}

/// Repeats a view until the output is closed. It outlasts an outage of the store.
async fn watch(access: &Access, asking: Asking, layout: Layout, as_json: bool) {
    let (clock, is_terminal) = (SystemClock::default(), std::io::stdout().is_terminal());
    while !output::is_closed() {
        let next = clock.monotonic() + WATCH_EVERY;
        match View::read(access, asking).await.map(|view| layout(&view)) {
            Ok(Shown { text, json }) => {
                Shown { text: format!("{}{text}\n", if is_terminal { CLEAR } else { "" }), json }.print(as_json);
            }
            Err(error) => error.print(as_json),
        }
        clock.sleep_until(next).await;
    }
}
