//! The parts of the suite that need only Rust.

mod judge;
mod stage;
mod tree;
mod vectors;

use std::path::Path;
use std::process::Command;

/// The server is that of the same build. A build of the whole workspace's tests makes it.
#[test]
fn the_rust_driver_passes_every_scenario() {
    let runner = Path::new(env!("CARGO_BIN_EXE_sdks"));
    let mut command = Command::new(runner);
    command.args(["--driver", "rust", "--root", concat!(env!("CARGO_MANIFEST_DIR"), "/../.."), "--server"]);
    assert!(command.arg(runner.with_file_name("leasehold")).status().unwrap().success());
}
