//! `cargo xtask monitoring`: writes `docs/monitoring` through the test that otherwise compares it.

use crate::failure::{Failure, Outcome};
use crate::tools;
use crate::workspace::{Workspace, execute};

/// Writes the files.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("monitoring"));
    }
    tools::NEXTEST.install_if_missing(workspace)?;
    // The whole workspace selects the features that the tests were built with.
    let mut command =
        workspace.cargo(&["nextest", "run", "--workspace", "--lib", "the_checked_in_monitoring_files_are_current"]);
    execute(command.env("LEASEHOLD_WRITE_MONITORING", "1"))
}
