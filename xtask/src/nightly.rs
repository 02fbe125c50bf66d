//! `cargo xtask nightly`: the checks that take hours. All of them run, whatever fails.

use crate::failure::{Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};
use crate::{
    bench, clients, cluster, conformance, differential, dist, faults, kills, mutants, package, sdks, services, sim,
    upgrade,
};

const SIM_SEEDS: &str = "2000";
const KILL_ROUNDS: &str = "50";
const FAULT_ROUNDS: &str = "20";

/// Runs the long simulation, many kills and faults, clusters, conformance on every target, benchmarks and mutants.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("nightly"));
    }
    let steps = vec![
        Step::new("install services", services::install),
        Step::new("package", || package::run(workspace, &[])),
        Step::new("dist", || dist::run(workspace, &["--prove".into()])),
        Step::new("generated clients", || clients::run(workspace, &[])),
        Step::new("soak of the SDKs", || sdks::run(workspace, &["scenarios", "soak"].map(Into::into))),
        Step::new("pages and tenants at full size", || at_full_size(workspace)),
        Step::new("sim", || sim::run(workspace, &["--seeds".into(), SIM_SEEDS.into()])),
        Step::new("sim of users", || sim::run(workspace, &["--seeds", SIM_SEEDS, "--users"].map(Into::into))),
        Step::new("sim of handlers", || sim::run(workspace, &["--seeds", SIM_SEEDS, "--handlers"].map(Into::into))),
        Step::new("sim of limits", || sim::run(workspace, &["--seeds", "200", "--limited", "5000"].map(Into::into))),
        Step::new("differential", || differential::run(workspace, &["--programs".into(), "200".into()])),
        Step::new("kills", || kills::run(workspace, &["--rounds".into(), KILL_ROUNDS.into()])),
        Step::new("faults", || faults::run(workspace, &["--rounds".into(), FAULT_ROUNDS.into()])),
        Step::new("cluster postgres", || cluster_rounds(workspace, "postgres")),
        Step::new("cluster redis", || cluster_rounds(workspace, "redis")),
        Step::new("cluster valkey-cluster", || cluster_rounds(workspace, "valkey-cluster")),
        Step::new("proxies", || cluster::behind_proxies(workspace, &[])),
        Step::new("upgrade", || upgrade::run(workspace, &[])),
        Step::new("conformance", || conformance::run(workspace, &[])),
        Step::new("conformance over TLS", || conformance_over_tls(workspace)),
        Step::new("bench sqlite", || bench_all(workspace, "sqlite")),
        Step::new("bench postgres", || bench_all(workspace, "postgres")),
        Step::new("bench redis", || bench_all(workspace, "redis")),
        Step::new("bench flood", || bench::run(workspace, &["flood".into()])),
        Step::new("bench scale in memory", || bench::run(workspace, &["scale".into()])),
        Step::new("mutants", || mutants::run(workspace, &[])),
    ];
    steps::run("nightly", steps, OnFailure::GoOn)
}

/// Runs the tests that have a larger size, such as the pages beside a million executions.
fn at_full_size(workspace: &Workspace) -> Outcome {
    let mut command = workspace.cargo(&["test", "--workspace", "--test", "access", "--test", "dashboard"]);
    execute(command.env("LEASEHOLD_TEST_FULL_SIZE", "1"))
}

/// Runs four rounds of two minutes and one of ten on three nodes, and one of two minutes on five.
fn cluster_rounds(workspace: &Workspace, backend: &str) -> Outcome {
    for [option, value] in [["--rounds", "4"], ["--minutes", "10"], ["--nodes", "5"]] {
        cluster::run(workspace, &["--backend", backend, option, value].map(Into::into))?;
    }
    Ok(())
}

fn conformance_over_tls(workspace: &Workspace) -> Outcome {
    workspace.services().start_with_tls()?;
    let outcome = conformance::run(workspace, &[]);
    workspace.services().stop();
    outcome
}

fn bench_all(workspace: &Workspace, backend: &str) -> Outcome {
    bench::run(workspace, &["all".into(), "--backend".into(), backend.into()])
}
