//! `cargo xtask cluster`: node processes under faults, a mode of the binary `bench` of the tests crate.

use leasehold_services::{Kind, Services};

use crate::failure::{During, Outcome};
use crate::workspace::{Workspace, execute, release_build};

/// Selects the debug build, which is ready much sooner.
pub const DEBUG: &str = "--debug";

/// Runs the rounds with these arguments.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    run_mode(workspace, "cluster", args)
}

/// Builds `bench` and the `leasehold` program that it starts, and runs one of its modes.
pub fn run_mode(workspace: &Workspace, mode: &str, args: &[String]) -> Outcome {
    Services::install(&[Kind::Postgres, Kind::Valkey]).during("services")?;
    let (profile, mut build) = if args.iter().any(|word| word == DEBUG) {
        ("debug", workspace.cargo(&["build", "--workspace", "--bin", "bench"]))
    } else {
        ("release", workspace.cargo(&release_build("bench")))
    };
    execute(build.args(["--bin", "leasehold"]))?;
    let passed = args.iter().map(String::as_str).filter(|word| *word != DEBUG);
    workspace.run_binary(profile, "bench", &std::iter::once(mode).chain(passed).collect::<Vec<_>>())
}
