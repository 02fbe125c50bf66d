//! `cargo xtask demo`: builds the server as the tests do, and runs its demo.

use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::failure::{During, Outcome};
use crate::workspace::{Workspace, execute};

/// The targets of its build.
pub const TARGETS: &str = "--bin leasehold";

/// Builds, and then becomes `leasehold demo` with these arguments. Ctrl-C and the exit code are thus the demo's.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    execute(&mut workspace.build("debug", TARGETS))?;
    let server = workspace.target().join("debug/leasehold");
    Err(Command::new(&server).arg("demo").args(args).exec()).during(server.display())
}
