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

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;

use crate::failure::{During, Failure, Outcome};
use crate::services;
use crate::workspace::{Workspace, execute, output, quietly};

use report::Report;

const DIRECTORY_VARIABLE: &str = "LEASEHOLD_CONFORMANCE_DIR";

/// The targets that `cargo xtask test --all` leaves out.
///
/// Redis and Valkey Cluster run the same code as Valkey, and HTTP has the key of `root` too.
/// The simulation and the round of `cluster` forward commands too.
const NIGHTLY: &[&str] = &["redis", "valkey_cluster", "root", "forwarded"];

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
/// and target; with `--write` the page of the documentation is written anew.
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
    let tests = execute(cases(workspace, &[]).stdout(std::io::stderr()));
    let report = report(workspace, &[])?;
    report.print(json);
    tests.and(report.verdict())?;
    if write { page::write(workspace, &[]) } else { Ok(()) }
}

/// Runs the cases on memory, SQLite, PostgreSQL, Valkey and HTTP, and checks their report.
pub fn prove(workspace: &Workspace) -> Outcome {
    workspace.services().start()?;
    clear_records(workspace)?;
    quietly(&mut cases(workspace, NIGHTLY))?;
    report(workspace, NIGHTLY)?.verdict()
}

fn report(workspace: &Workspace, skipped: &[&str]) -> Outcome<Report> {
    let listed = listing::parse(&output(cases(workspace, skipped).arg("--list"))?)?;
    Ok(Report::new(&listed, &records::read(&directory(workspace))?, &codes::read(workspace.root())?))
}

/// Selects the whole workspace, as the other tests do. Another selection unifies features differently and builds anew.
fn cases(workspace: &Workspace, skipped: &[&str]) -> Command {
    let mut command =
        workspace.cargo(&["test", "--quiet", "--workspace", "--test", "conformance", "--", "--format=terse"]);
    command.args(skipped.iter().map(|target| format!("--skip=::{target}")));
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
