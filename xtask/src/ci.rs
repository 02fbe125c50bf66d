//! `cargo xtask ci fast`: the lints and other quick checks.

use std::process::Command;

use crate::failure::{Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute, output};
use crate::{tidy, tools};

/// Runs the named check; `fast` is the only one.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    match args {
        [which] if which == "fast" => fast(workspace, true),
        [which, flag] if which == "fast" && flag == "--no-tests" => fast(workspace, false),
        _ => Err(Failure::usage("ci fast [--no-tests]")),
    }
}

fn fast(workspace: &Workspace, tests: bool) -> Outcome {
    tools::DENY.install_if_missing(workspace)?;
    let cargo = |args: &[&str]| execute(&mut workspace.cargo(args));
    let mut steps = vec![
        Step::new("fmt", || {
            cargo(&["fmt", "--all", "--check"])?;
            // `cargo fmt` misses the modules that a macro declares, and the Rust peer of the benches.
            let missed = ["ls-files", "tests/conformance/*/*.rs", "tests/bench/peers/*.rs"];
            let files = output(&mut workspace.git(&missed))?;
            execute(
                Command::new("rustfmt")
                    .args(["--check", "--edition=2024"])
                    .args(files.lines())
                    .current_dir(workspace.root()),
            )
        }),
        Step::new("clippy", || cargo(&["clippy", "--workspace", "--all-targets", "--", "--deny", "warnings"])),
        Step::new("tidy", || tidy::run(workspace, &[])),
        Step::new("deny", || {
            println!("advisories are NOT checked: their database is a git repository");
            cargo(&["deny", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"])
        }),
    ];
    if tests {
        tools::NEXTEST.install_if_missing(workspace)?;
        steps.push(Step::new("core tests", || cargo(&["nextest", "run", "--package", "leasehold-core"])));
    }
    steps::run("ci fast", steps, OnFailure::Stop)
}
