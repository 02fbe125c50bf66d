//! Runs one proof by name. `proofs --help` lists them.

use clap::Parser;
use leasehold_faults::Proof;
use std::process::ExitCode;

#[expect(clippy::print_stderr, reason = "a program says why it failed")]
fn main() -> ExitCode {
    let Err(error) = leasehold_faults::run(&Proof::parse()) else { return ExitCode::SUCCESS };
    eprintln!("proofs: {error}");
    ExitCode::FAILURE
}
