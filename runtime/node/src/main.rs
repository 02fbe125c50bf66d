//! The `leasehold` binary, which parses the command line and runs the subcommand.
//!
//! The exit codes are:
//!
//! * 0: the command succeeded.
//! * 1: the command was refused, or could not start.
//! * 2: the usage was wrong.
//! * 3: the command gave up waiting.
//! * 4: the command succeeded, but its output could not be written.

mod cluster_command;
mod config;
mod dashboard_command;
mod demo;
mod dev;
mod doctor;
mod log;
mod migrate;
mod options;
mod serve;

use leasehold_cli::{Cli, Command, output};
use std::process::ExitCode;

/// A commit makes a few large allocations, and thousands of small ones that other threads free. The system's allocator
/// would spend a third of the engine's time on that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let command = Cli::read();
    let runtime = match leasehold::embed::runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::note(&format!("error: cannot start threads: {error}"));
            return ExitCode::FAILURE;
        }
    };
    output::exit_code(runtime.block_on(dispatch(command)))
}

async fn dispatch(command: Command) -> ExitCode {
    match command {
        Command::Serve(args) => serve::run(args).await,
        Command::Demo(args) if args.open => demo::open(args).await,
        Command::Demo(args) => demo::run(args).await,
        Command::DemoWorker(args) => demo::worker(args).await,
        Command::Doctor(args) => doctor::run(args).await,
        Command::Migrate(args) => migrate::run(args).await,
        Command::Client(command) => command.run(config::server_address).await,
        Command::Cluster(args) => cluster_command::run(args).await,
        Command::Dev(args) => dev::run(args).await,
        Command::Dashboard(args) => dashboard_command::run(args).await,
        Command::Local(command) => command.run(),
    }
}
