//! The binary: reads the command line and does what it says.
//!
//! Exit codes: 0 done, 1 refused or not started, 2 wrong usage, 3 a wait was
//! given up, 4 done but the output could not be written.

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

/// A commit takes some thousand small allocations on one thread that others
/// free, and a few large ones; the system's allocator spends a third of the
/// engine's time on that.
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
