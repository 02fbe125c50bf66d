//! `cargo xtask nightly`: the checks that take hours. All chosen stages run, whatever fails.

use std::hash::{BuildHasher, RandomState};
use std::process::Command;

use leasehold_services::{Postgres, PostgresConfig};

use crate::failure::{During, Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};
use crate::{
    bench, ci, clients, conformance, deployment, differential, dist, docs, mutants, package, proofs, sdks, services,
    sim,
};

const USAGE: &str = "nightly [--list] [--seed N] [STAGE...]";

/// Drawn seeds lie below this number, which keeps them short enough to type.
const SEEDS: u64 = 1_000_000_000;

/// A name, a command and its arguments, in which `SEED` stands for the first seed of the run.
type Stage = (&'static str, fn(&Workspace, &[String]) -> Outcome, &'static str);

const STAGES: &[Stage] = &[
    // Lints, and RustSec advisories for the dependencies.
    ("clippy", ci::clippy, ""),
    ("advisories", ci::advisories, ""),
    // The crates, the packages, clients generated from the OpenAPI document, and the documentation site.
    ("package", package::run, ""),
    ("dist", dist::run, "--prove"),
    ("pnpm", dist::pnpm::run, ""),
    ("clients", clients::run, ""),
    ("docs", docs::run, "--check"),
    // The files in `deploy/`, and the alerts and Grafana queries on a real Prometheus.
    ("deployment", deployment::files, ""),
    ("alerts", deployment::alerts, ""),
    // The SDKs with other runtimes, frameworks, agent libraries, Sentry, database drivers, Django 6 and S3.
    ("interop", sdks::run, "interop"),
    ("sentry", sentry, ""),
    ("drivers", drivers, ""),
    ("django", sdks::run, "django"),
    ("s3", sdks::run, "s3"),
    // The tests of which CI runs only a sample or a smaller size.
    ("python", sdks::run, "python"),
    ("typescript", sdks::run, "typescript"),
    ("scenarios", sdks::run, "scenarios"),
    ("matrix", sdks::run, "matrix"),
    ("programs", sdks::run, "programs --count 1000 --on-cluster 100 --first SEED"),
    ("soak", sdks::run, "scenarios soak"),
    ("slow-tests", crate::test::slow_tests, ""),
    ("full-pages", crate::browser::run, "pages.test.js"),
    ("full-formats", at_full_size, "--test product every_format_opens_whole"),
    ("full-rooms", full_rooms, "--test product stores::rooms -- --nocapture"),
    ("full-size", at_full_size, "--test access --test dashboard"),
    ("full-file", at_full_size, "--test product cli::files"),
    ("full-subscriptions", at_full_size, "--test product with_many_subscriptions"),
    ("full-tags", at_full_size, "--test rules tags::"),
    // The simulation in each mode, and random programs on every store.
    ("sim", sim::run, "--seeds 2000 --from SEED"),
    ("sim-users", sim::run, "--users --seeds 2000 --from SEED"),
    ("sim-handlers", sim::run, "--handlers --seeds 2000 --from SEED"),
    ("sim-actors", sim::run, "--actors --seeds 2000 --from SEED"),
    ("sim-live", sim::run, "--live --seeds 2000 --from SEED"),
    ("sim-capacity", sim::run, "--capacity --seeds 2000 --from SEED"),
    ("sim-limits", sim::run, "--limited 5000 --seeds 200 --from SEED"),
    ("sim-totals", sim::run, "--totals 1000 --seeds 100 --from SEED"),
    ("differential", differential::run, "--programs 200 --from SEED"),
    // The fault tests, which break real server processes under load.
    ("kills", proofs::run, "kills --rounds 50 --from SEED"),
    ("faults", proofs::run, "faults --rounds 20 --seed SEED"),
    ("overload", proofs::run, "faults --overload"),
    ("orders", proofs::run, "orders"),
    ("deploys", proofs::run, "deploys"),
    ("wallets", proofs::run, "wallets"),
    ("wallets-circle", proofs::run, "wallets --backend postgres --circle 100"),
    (
        "wallets-told",
        proofs::run,
        "wallets --backend postgres --told --wallets 10 --circle 10 --transfers 1000 --faults 16",
    ),
    ("players", proofs::run, "players --actors 40000"),
    ("failovers", proofs::run, "failovers"),
    ("failovers-alone", proofs::run, "failovers --alone --only postgres,sentinel,valkey-cluster,stalled-replica"),
    ("failovers-lossless", proofs::run, "failovers --lag-ms 0 --only postgres,sentinel,valkey-cluster"),
    ("follow-ups", proofs::run, "follow-ups"),
    ("groups", proofs::run, "groups"),
    ("fires", proofs::run, "fires"),
    ("older", proofs::run, "older"),
    ("footprint", proofs::run, "footprint"),
    ("cluster-postgres", cluster_rounds, "cluster --backend postgres"),
    ("cluster-redis", cluster_rounds, "cluster --backend redis"),
    ("cluster-valkey-cluster", cluster_rounds, "cluster --backend valkey-cluster"),
    ("proxies", proofs::run, "proxies"),
    ("upgrade", proofs::run, "upgrade"),
    ("migrate", crate::upgrade::test_moves, "--test product stores::moves"),
    // Fault tests on an overloaded machine.
    ("busy-cluster", proofs::run, "cluster --busy 4"),
    ("busy-upgrade", proofs::run, "upgrade --busy 4"),
    ("busy-faults", proofs::run, "faults --busy 4 --rounds 5 --seed SEED --only store-killed-on-postgres"),
    // Every operation on all nine targets, with and without TLS.
    ("conformance", conformance::run, ""),
    ("conformance-tls", conformance_over_tls, ""),
    // The limits that the benchmarks enforce.
    ("bench-sqlite", bench::run, "all --backend sqlite"),
    ("bench-postgres", bench::run, "all --backend postgres"),
    ("bench-redis", bench::run, "all --backend redis"),
    ("bench-flood", bench::run, "flood"),
    ("bench-scale", bench::run, "scale"),
    ("bench-migrate", bench::run, "migrate"),
    // Every patch in `tests/mutants`.
    ("mutants", mutants::run, ""),
];

/// Runs the named stages, or all, on seeds that are drawn anew unless one is given.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if args == ["--list"] {
        println!("{}", names().join("\n"));
        return Ok(());
    }
    let (seed, stages) = choose(args)?;
    let repeat = format!("Repeat a stage with: cargo xtask nightly --seed {seed} STAGE");
    println!("{repeat}");
    services::install()?;
    let steps = stages.into_iter().map(|(name, command, line)| {
        let args: Vec<_> = line.split_whitespace().map(|word| word.replace("SEED", &seed.to_string())).collect();
        Step::new(name, move || command(workspace, &args))
    });
    steps::run("nightly", steps.collect(), OnFailure::GoOn).inspect_err(|_| println!("{repeat}"))
}

fn names() -> Vec<&'static str> {
    STAGES.iter().map(|stage| stage.0).collect()
}

fn choose(args: &[String]) -> Outcome<(u64, Vec<Stage>)> {
    let (mut seed, mut stages, mut words) = (RandomState::new().hash_one(0) % SEEDS, Vec::new(), args.iter());
    while let Some(word) = words.next() {
        match STAGES.iter().find(|stage| stage.0 == word) {
            Some(stage) => stages.push(*stage),
            None if word == "--seed" => {
                seed = words.next().ok_or_else(|| Failure::usage(USAGE))?.parse::<u64>().during("--seed")?;
            }
            None => return Err(Failure::usage(&format!("{USAGE}; `{word}` is none of {}", names().join(", ")))),
        }
    }
    Ok((seed, if stages.is_empty() { STAGES.to_vec() } else { stages }))
}

/// Runs the tests that have a larger size, such as the pages beside a million executions.
fn at_full_size(workspace: &Workspace, args: &[String]) -> Outcome {
    execute(workspace.cargo(&["test", "--workspace"]).args(args).env("LEASEHOLD_TEST_FULL_SIZE", "1"))
}

fn sentry(workspace: &Workspace, _: &[String]) -> Outcome {
    execute(&mut test_outside_workspace(workspace, "examples/sentry"))
}

/// Runs the tests of the database drivers 20 times, because a test kit that misses a commit does so only sometimes.
fn drivers(workspace: &Workspace, _: &[String]) -> Outcome {
    let postgres = Postgres::start(&PostgresConfig::default()).during("PostgreSQL")?;
    let mut test = test_outside_workspace(workspace, "examples/drivers");
    test.env("DATABASE_URL", postgres.url()).args(["--test", "sign_up"]);
    (0..20).try_for_each(|_| execute(&mut test))?;

    // `#[sqlx::test]` only prints a warning if it cannot drop a database.
    let left = postgres.sql("SELECT count(*) FROM pg_database WHERE datname LIKE '%sqlx_test%'").during("psql")?;
    if left == "0" { Ok(()) } else { Err(Failure::new(format!("the tests have left {left} databases behind"))) }
}

/// Returns the command that lints and tests a crate that is not a member of the workspace.
fn test_outside_workspace(workspace: &Workspace, folder: &str) -> Command {
    let mut test = workspace.cargo(&["test", &format!("--manifest-path={folder}/Cargo.toml")]);
    // As in CI, one pass both lints and builds.
    test.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "-Dwarnings");
    test.arg("--target-dir").arg(workspace.target().join("outside"));
    test
}

/// The test of the chat starts the example, which `cargo test` does not build for one test program.
fn full_rooms(workspace: &Workspace, args: &[String]) -> Outcome {
    execute(&mut workspace.build("debug", "--example rooms"))?;
    at_full_size(workspace, args)
}

/// Runs four rounds of two minutes and one of ten on three nodes, and one of two minutes on five.
fn cluster_rounds(workspace: &Workspace, args: &[String]) -> Outcome {
    for size in [["--rounds", "4"], ["--minutes", "10"], ["--nodes", "5"]] {
        proofs::run(workspace, &[args, &size.map(Into::into)].concat())?;
    }
    Ok(())
}

fn conformance_over_tls(workspace: &Workspace, args: &[String]) -> Outcome {
    workspace.services().start_with_tls()?;
    let outcome = conformance::run(workspace, args);
    workspace.services().stop();
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(line: &str) -> Outcome<(u64, Vec<&'static str>)> {
        let (seed, stages) = choose(&line.split_whitespace().map(Into::into).collect::<Vec<_>>())?;
        Ok((seed, stages.iter().map(|stage| stage.0).collect()))
    }

    #[test]
    fn stages_are_chosen_by_name_and_seeds_are_new() {
        assert_eq!(chosen("fires --seed 7 sim"), Ok((7, vec!["fires", "sim"])));
        let (one, two) = (chosen("").unwrap(), chosen("").unwrap());
        assert!(one.0 != two.0 && one.1 == names());
        for wrong in ["fire", "--seed", "--seed x"] {
            assert!(chosen(wrong).is_err(), "{wrong}");
        }
    }
}
