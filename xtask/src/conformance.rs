//! `cargo xtask conformance`: which operations are proved on which targets, and which error
//! codes their cases reach.
//!
//! The cases share one process, because starting a process takes longer than most cases.
//!
//! The [`report`] compares the table of operations with three sources:
//!
//! * the tests that their program lists, named `<concern>::<operation>::<case>::<target>` ([`listing`]);
//! * a line of JSON for each case that passed, below `LEASEHOLD_CONFORMANCE_DIR` ([`records`]);
//! * the error codes that the file of each operation declares ([`codes`]).

mod codes;
mod listing;
pub mod page;
mod records;
mod report;
mod sample;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;

use crate::failure::{During, Failure, Outcome};
use crate::services;
use crate::workspace::{Workspace, execute, output, quietly};

use records::Records;
use report::Report;

const DIRECTORY_VARIABLE: &str = "LEASEHOLD_CONFORMANCE_DIR";

/// One conformance case on one target.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Case {
    /// The operation it is about.
    pub operation: String,
    /// The target of the case: a store, directly or behind a public interface.
    pub target: String,
    /// The name of the case, which states the tested behaviour.
    pub name: String,
}

/// Runs the cases and prints the report, as a table or with `--json` as a line per operation
/// and target; with `--write` it also writes the [`page`] of operations.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let (mut json, mut write) = (false, false);
    for flag in args {
        match flag.as_str() {
            "--json" => json = true,
            "--write" => write = true,
            _ => return Err(Failure::usage("conformance [--json] [--write]")),
        }
    }
    services::install()?;
    workspace.services().start()?;
    clear_records(workspace)?;
    // A failed case has no record: the report names it, so it is printed before the failure.
    let tests = execute(cases(workspace).stdout(std::io::stderr()));
    let listed = list(workspace)?.into_keys().collect();
    let report = Report::new(&listed, &records::read(&directory(workspace))?, &codes::read(workspace.root())?);
    report.print(json);
    tests.and(report.verdict())?;
    if write { page::write(workspace, &[]) } else { Ok(()) }
}

/// Runs all cases on the memory store and checks their report. Then runs the [`sample`] on the other targets.
pub fn run_sample(workspace: &Workspace) -> Outcome {
    let tests = list(workspace)?;
    let run_only = |chosen: &BTreeSet<Case>| -> Outcome<Records> {
        quietly(cases(workspace).arg("--exact").args(chosen.iter().map(|case| &tests[case])))?;
        records::read(&directory(workspace))
    };
    clear_records(workspace)?;

    let (on_memory, elsewhere) = tests.keys().cloned().partition(|case| case.target == sample::MEMORY);
    let passed = run_only(&on_memory)?;
    Report::new(&on_memory, &passed, &codes::read(workspace.root())?).verdict()?;

    workspace.services().start()?;
    let chosen = sample::choose(&elsewhere, &passed)?;
    let passed = run_only(&chosen)?;
    match chosen.iter().find(|case| !passed.contains_key(case)) {
        Some(skipped) => Err(Failure::new(format!("the conformance test {} did not run", tests[skipped]))),
        None => Ok(()),
    }
}

/// Returns the name of each case's test.
fn list(workspace: &Workspace) -> Outcome<BTreeMap<Case, String>> {
    listing::parse(&output(cases(workspace).arg("--list"))?)
}

/// Selects the whole workspace, as the other tests do. Another selection unifies features differently and builds anew.
fn cases(workspace: &Workspace) -> Command {
    let mut command =
        workspace.cargo(&["test", "--quiet", "--workspace", "--test", "conformance", "--", "--format=terse"]);
    command.env(DIRECTORY_VARIABLE, directory(workspace));
    command
}

fn directory(workspace: &Workspace) -> PathBuf {
    workspace.target().join("conformance")
}

fn clear_records(workspace: &Workspace) -> Outcome {
    let directory = directory(workspace);
    match fs::remove_dir_all(&directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error).during(directory.display()),
        _ => fs::create_dir_all(&directory).during(directory.display()),
    }
}
