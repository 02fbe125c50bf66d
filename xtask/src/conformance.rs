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
use crate::workspace::{Workspace, execute, output};

use report::Report;

const DIRECTORY_VARIABLE: &str = "LEASEHOLD_CONFORMANCE_DIR";

/// Selects the cases among nextest's tests.
pub const FILTERSET: &str = "binary_id(leasehold-tests::conformance)";

/// The targets on which the cases run.
#[derive(Clone, Copy)]
pub enum Targets {
    /// All nine.
    All,
    /// All but Redis and Valkey Cluster, which run the same code as Valkey, and `root`, whose key HTTP has too.
    OfEachCommit,
}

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
    prove(workspace, Targets::All, json)?;
    if write { page::write(workspace, &[]) } else { Ok(()) }
}

/// Runs the cases on servers that have been started, and prints the report.
pub fn prove(workspace: &Workspace, targets: Targets, json: bool) -> Outcome {
    let directory = empty_directory(workspace)?;
    let listed = listing::parse(&output(cases(workspace, targets).arg("--list"))?)?;
    let mut command = cases(workspace, targets);
    command.env(DIRECTORY_VARIABLE, &directory);
    if json {
        command.stdout(std::io::stderr());
    }
    // A failed case has no record: the report names it, so it is printed before the failure.
    let tests = execute(&mut command);
    let report = Report::new(&listed, &records::read(&directory)?, &codes::read(workspace.root())?);
    report.print(json);
    tests.and(report.verdict())
}

/// Selects the whole workspace, as the other tests do. Another selection unifies features differently and builds anew.
fn cases(workspace: &Workspace, targets: Targets) -> Command {
    let mut command = workspace.cargo(&["test", "--workspace", "--test", "conformance", "--", "--format=terse"]);
    if matches!(targets, Targets::OfEachCommit) {
        command.args(["--skip=::redis", "--skip=::valkey_cluster", "--skip=::root"]);
    }
    command
}

fn empty_directory(workspace: &Workspace) -> Outcome<PathBuf> {
    let directory = workspace.target().join("conformance");
    match fs::remove_dir_all(&directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(error).during(directory.display());
        }
        _ => {}
    }
    fs::create_dir_all(&directory).during(directory.display())?;
    Ok(directory)
}
