//! `cargo xtask test`: the tests that need only Rust and a C compiler. With `--all`, every other test follows them.
//!
//! Each command of cargo selects the whole workspace. All get the same features that way, so nothing is built twice.

use std::env;
use std::process::Command;

use leasehold_services::FORBID_VARIABLE;

use crate::conformance::{self, Targets};
use crate::failure::{Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute, quietly};
use crate::{browser, sdks, services, tools};

/// The test programs of the quick run: the name of the stage, that of the program, and the tests that it leaves to
/// `--all` because they need a server or a tool.
const QUICK: [(&str, &str, &[&str]); 3] = [
    ("engine", "rules", &[]),
    ("Rust SDK", "sdk", &["on_postgres"]),
    ("binary", "product", &["stores::", "each_alert_fires", "the_commands_of_the_page_on_access"]),
];

const QUICK_RUNS: [(&str, &str); 2] = [("simulation", "sim --seeds 10"), ("kills", "proofs kills --from 0 --rounds 1")];

/// These start servers of their own, or need none.
const FURTHER_RUNS: [(&str, &str); 8] = [
    ("further seeds", "sim --from 10 --seeds 100"),
    ("simulated handlers", "sim --handlers --seeds 20"),
    ("simulated actors", "sim --actors --seeds 20"),
    ("further kills", "proofs kills --from 1 --rounds 2"),
    ("orders", "proofs orders --backend sqlite --orders 48 --kills 3"),
    ("wallets", "proofs wallets --backend sqlite --wallets 20 --transfers 200 --faults 4 --partitions 16"),
    ("killed PostgreSQL", "proofs faults --rounds 1 --seed 0 --only store-killed-on-postgres"),
    (
        "cluster",
        "proofs cluster --backend postgres,redis,valkey-cluster --minutes 0 --partitions 16 --lease-ms 3000 --rate 10",
    ),
];

const LEFT_OUT: &str = "\
Left out: PostgreSQL, Valkey, Redis and clusters of processes; each store's own tests and upgrades; the suites of HTTP,
access and the dashboard; unit and doc tests; the Python and TypeScript SDKs; the browser; more seeds and kills.
`cargo xtask test --all` runs those too, and fetches what they need.";

/// Runs the quick tests, or all.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    // Incremental state slows a first build down. `CARGO_INCREMENTAL=1` shares the build of a plain cargo command.
    if env::var_os("CARGO_INCREMENTAL").is_none() {
        workspace.build_without_incremental_state();
    }
    match args {
        [] => steps::run("test", quick(workspace), OnFailure::Stop).map(|()| println!("\n{LEFT_OUT}")),
        [flag] if flag == "--all" => {
            steps::run("test", quick(workspace).into_iter().chain(further(workspace)).collect(), OnFailure::Stop)
        }
        _ => Err(Failure::usage("test [--all]")),
    }
}

fn quick(workspace: &Workspace) -> Vec<Step<'_>> {
    let mut steps = vec![Step::new("build", || {
        println!("The first build takes several minutes.");
        let mut build = cargo(workspace, "build --quiet --bin sim --bin proofs --test conformance");
        execute(build.args(QUICK.map(|(_, program, _)| format!("--test={program}"))))
    })];
    steps.extend(QUICK.map(|(name, program, skipped)| {
        Step::new(name, move || {
            let mut tests = cargo(workspace, &format!("test --quiet --test {program} --"));
            quietly(tests.args(skipped.iter().map(|part| format!("--skip={part}"))).env(FORBID_VARIABLE, "1"))
        })
    }));
    steps.push(Step::new("conformance", || conformance::prove(workspace, Targets::WithoutServers)));
    steps.extend(
        QUICK_RUNS
            .map(|(name, line)| Step::new(name, move || quietly(program(workspace, line)?.env(FORBID_VARIABLE, "1")))),
    );
    steps
}

fn further(workspace: &Workspace) -> Vec<Step<'_>> {
    let mut steps = vec![
        Step::new("install", || tools::NEXTEST.install_if_missing(workspace).and_then(|()| services::install())),
        Step::new("further build", || execute(&mut cargo(workspace, "test --quiet --no-run"))),
        Step::new("further tests", || {
            workspace.services().start()?;
            let filterset = left_by_quick_run();
            execute(&mut workspace.cargo(&["nextest", "run", "--workspace", "--status-level=slow", "-E", &filterset]))
        }),
        Step::new("further conformance", || conformance::prove(workspace, Targets::Further)),
        Step::new("differential", || {
            let compared = quietly(&mut program(
                workspace,
                "differential --programs 12 --targets sqlite,postgres,valkey_cluster",
            )?);
            workspace.services().stop();
            compared
        }),
        Step::new("doc tests", || quietly(&mut cargo(workspace, "test --quiet --doc"))),
    ];
    steps.extend(FURTHER_RUNS.map(|(name, line)| Step::new(name, move || quietly(&mut program(workspace, line)?))));
    steps.push(Step::new("Python and TypeScript", || sdks::run(workspace, &[])));
    steps.push(Step::new("browser", || browser::run(workspace, &[])));
    steps
}

/// Returns nextest's filter for the tests that no other stage runs.
fn left_by_quick_run() -> String {
    let quick = QUICK.map(|(_, program, skipped)| {
        let skipped = skipped.iter().map(|part| format!(" - test(~{part})"));
        format!("(binary(={program}){})", skipped.collect::<Vec<_>>().concat())
    });
    format!("not (binary(=conformance) + {})", quick.join(" + "))
}

fn cargo(workspace: &Workspace, line: &str) -> Command {
    let mut words: Vec<_> = line.split(' ').collect();
    words.insert(1, "--workspace");
    workspace.cargo(&words)
}

fn program(workspace: &Workspace, line: &str) -> Outcome<Command> {
    let words: Vec<_> = line.split(' ').collect();
    workspace.binary("debug", words[0], &words[1..])
}
