//! Checks that pnpm installs the output of `cargo xtask pack`, and that the installed SDK finds its server.

use std::process::Command;

use super::local;
use crate::failure::{During, Outcome};
use crate::workspace::{Workspace, execute};

/// Packs the unoptimised server, and uses the packages in a new project.
pub fn run(workspace: &Workspace, _args: &[String]) -> Outcome {
    execute(&mut workspace.build("debug", "--bin leasehold"))?;

    // `target/packages` may hold the results of `dist`.
    let folder = tempfile::tempdir_in(workspace.target()).during("a folder for the packages")?;
    let packages = folder.path().join("packages");
    local::pack(workspace, &workspace.target().join("debug/leasehold"), &packages)?;

    execute(Command::new("bash").arg(workspace.root().join("deploy/packages/proofs/pnpm.sh")).env("PACKAGES", packages))
}
