//! The program `sdks`. It runs the scenarios, the matrix, the drawn programs or the soak, and is also the Rust driver.

#![expect(clippy::print_stderr, reason = "a command-line tool reports to its terminal")]

use clap::{Parser, Subcommand};
use leasehold_scenarios::{codec, driver, runner};
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::Builder;

/// Runs the scenarios of tests/sdks with the drivers of the SDKs.
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    mode: Option<Mode>,
    #[command(flatten)]
    options: runner::Options,
    /// Runs only the scenarios whose FILE/NAME contains one of these texts.
    filters: Vec<String>,
}

#[derive(Subcommand)]
enum Mode {
    /// Serves as the Rust driver.
    Driver,
    /// Serves as the Rust peer in the tests of the codec.
    Codec {
        /// Its server, keys and store, as JSON.
        settings: String,
    },
    /// Runs healthy work through deploys, crashes and restarts, and checks that its outcome does not change.
    Matrix(runner::Selection),
    /// Runs programs that are drawn from seeds, with faults, and judges their effects.
    Programs(runner::Plan),
    /// Runs many executions while connections break, workers are killed and the server restarts.
    Soak {
        /// The executions for each driver.
        #[arg(long, default_value_t = 2_000)]
        executions: usize,
    },
}

fn main() -> ExitCode {
    let Arguments { mode, options, filters } = Arguments::parse();
    let runtime = Builder::new_multi_thread().enable_all().build().expect("a runtime starts");
    let verdict = match mode {
        Some(Mode::Driver) => driver::serve(runtime.handle()),
        Some(Mode::Codec { settings }) => runtime.block_on(codec::serve(&settings)).map_err(|error| error.to_string()),
        Some(Mode::Matrix(selection)) => runtime.block_on(runner::matrix(options, selection)),
        Some(Mode::Programs(plan)) => runtime.block_on(runner::programs(options, plan)),
        Some(Mode::Soak { executions }) => runtime.block_on(runner::soak(options, executions)),
        None => runtime.block_on(runner::scenarios(options, &filters)),
    };
    // A handler of the driver may still be blocked.
    runtime.shutdown_timeout(Duration::from_secs(1));
    verdict.inspect_err(|fault| eprintln!("sdks: {fault}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
