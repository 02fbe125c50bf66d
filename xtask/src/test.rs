//! `cargo xtask test`: every test there is.
//!
//! Everything is built first and the servers are fetched and started, in steps of their own,
//! so that the durations of the others are those of the tests. One debug build serves all steps.

use std::panic::resume_unwind;
use std::thread;

use crate::conformance::Targets;
use crate::failure::{Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};
use crate::{conformance, services, tools};

const DIFFERENTIAL_PROGRAMS: &str = "12";
const SIM_SEEDS: &str = "50";
const KILL_ROUNDS: &str = "3";

/// Each fault once, on all stores side by side.
const CLUSTER_ROUND: &str =
    "cluster --backend postgres,redis,valkey-cluster --minutes 0 --partitions 16 --lease-ms 3000 --rate 10";

/// Runs all tests.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("test"));
    }
    tools::NEXTEST.install_if_missing(workspace)?;
    let cargo = |args: &[&str]| execute(&mut workspace.cargo(args));
    let [install, start] = services::steps(workspace);
    let others = format!("not {}", conformance::FILTERSET);
    let steps = vec![
        install,
        Step::new("build tests", || {
            cargo(&["nextest", "run", "--workspace", "--no-run"])?;
            // No test needs `bench`. Naming a test beside it keeps the features of the build above.
            cargo(&["build", "--workspace", "--bin", "bench", "--test", "conformance"])
        }),
        start,
        Step::new("tests", || cargo(&["nextest", "run", "--workspace", "--filterset", &others])),
        Step::new("conformance", || conformance::prove(workspace, Targets::OfEachCommit, false)),
        Step::new("differential, doc tests and sim", || {
            // The simulation takes one core, and its time is virtual.
            let mut sim = workspace.binary("debug", "sim", &["--seeds", SIM_SEEDS])?;
            let sim = thread::spawn(move || execute(&mut sim));
            let compared = workspace.run_debug("differential", &["--programs", DIFFERENTIAL_PROGRAMS]);
            // The kills need no server, and run undisturbed.
            workspace.services().stop();
            let others = compared.and_then(|()| cargo(&["test", "--doc", "--workspace"]));
            others.and(sim.join().unwrap_or_else(|panic| resume_unwind(panic)))
        }),
        Step::new("kills", || workspace.run_debug("kills", &["--rounds", KILL_ROUNDS])),
        Step::new("cluster", || workspace.run_debug("bench", &CLUSTER_ROUND.split(' ').collect::<Vec<_>>())),
    ];
    steps::run("test", steps, OnFailure::Stop)
}
