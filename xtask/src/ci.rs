//! `cargo xtask ci fast`: the lints and other quick checks.

use std::process::Command;

use crate::failure::{Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute, output, quietly};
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
    let mut steps =
        vec![Step::new("sources", || check_sources(workspace)), Step::new("clippy", || clippy(workspace, &[]))];
    if tests {
        tools::NEXTEST.install_if_missing(workspace)?;
        steps.push(Step::new("core tests", || cargo(&["nextest", "run", "--package", "leasehold-core"])));
    }
    steps::run("ci fast", steps, OnFailure::Stop)
}

/// Checks what needs no compiler: formatting, tidiness, and the licences and sources of the dependencies.
pub fn check_sources(workspace: &Workspace) -> Outcome {
    execute(&mut workspace.cargo(&["fmt", "--all", "--check"]))?;
    // `cargo fmt` misses the modules that a macro declares, and the Rust peer of the benches.
    let missed = output(&mut workspace.git(&["ls-files", "tests/conformance/*/*.rs", "tests/bench/peers/*.rs"]))?;
    let mut rustfmt = Command::new("rustfmt");
    execute(rustfmt.args(["--check", "--edition=2024"]).args(missed.lines()).current_dir(workspace.root()))?;
    tidy::run(workspace, &[])?;
    crate::mutants::check_patches(workspace)?;
    quietly(&mut workspace.cargo(&["deny", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"]))
}

/// Runs clippy by itself. `.ci/run` lints inside its build instead.
pub fn clippy(workspace: &Workspace, _: &[String]) -> Outcome {
    execute(&mut workspace.cargo(&["clippy", "--workspace", "--all-targets", "--", "--deny", "warnings"]))
}

/// Looks the dependencies up in the RustSec database, which it fetches with git.
pub fn advisories(workspace: &Workspace, _: &[String]) -> Outcome {
    tools::DENY.install_if_missing(workspace)?;
    execute(&mut workspace.cargo(&["deny", "check", "advisories"]))
}
