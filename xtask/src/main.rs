//! The project's own tool, run as `cargo xtask <command>`.
//!
//! One file per command. A command either succeeds or returns a [`Failure`], which is printed
//! and ends the process with exit code 1. Tables and JSON go to standard output, everything
//! that is said in passing to standard error.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool talks to its terminal")]

mod bench;
mod browser;
mod budgets;
mod ci;
mod clients;
mod conformance;
mod demo;
mod deployment;
mod differential;
mod dist;
mod docs;
mod failure;
mod languages;
mod llms;
mod monitoring;
mod mutants;
mod nightly;
mod openapi;
mod package;
mod proofs;
mod sdks;
mod services;
mod sim;
mod steps;
mod table;
mod test;
mod tidy;
mod tools;
mod upgrade;
mod workspace;

use std::env;
use std::process::ExitCode;

use failure::{Failure, Outcome};
use workspace::Workspace;

const USAGE: &str = "\
usage: cargo xtask <command>

  demo [args...]             builds the unoptimised server, which the tests reuse, and runs `leasehold demo`
  ci fast [--no-tests]       formatting, lints, tidiness, dependencies, tests of the core
  test [--all [STAGE...]]    the engine, the Rust SDK and the binary, on memory and SQLite; installs nothing.
                             --all adds every other test, and fetches the servers and tools that they need
  sdks [--programs FOLDER] [python | typescript | interop | scenarios [ARGS...] | matrix [ARGS...]]
                             linters, tests and examples of both SDKs; the scenarios with all drivers
  sdks programs [ARGS...] | django | s3
                             generated programs with all drivers; the tests on Django 6; the tests against S3
  browser [--programs FOLDER] [readme | FILE]
                             the dashboard and `leasehold/browser` in Chromium; saves a picture of each page
  conformance [--json]       the conformance cases, by operation and target
  operations                 writes target/operations.md
  docs [--no-references] [--check]
                             builds the manual and the SDKs' references as a site in target/site;
                             --check tries its search, tabs and layout in Chromium
  llms                       writes llms.txt from the index of the manual
  differential --programs N [--from S] [--targets A,B]
                             the same programs on every store and on the memory model
  sim --seeds N [--from S]   the seeded simulation
  proof NAME [--debug] [args...]
                             a test with real processes: orders, wallets, failovers,
                             follow-ups, groups, fires, older, footprint, deploys,
                             or one of the next five
  kills --rounds N [--from S]
                             kill -9 of a node under load, and the account afterwards
  faults --rounds N [--only NAME] [--seed S] [--json]
                             stores that die, hang, fill up and forget under a node with a load
  faults --overload [--only NAME] [--jobs N] [--program PATH]
                             long outages, slow stores and too many callers, with default settings
  cluster [--nodes N] [--backend postgres|redis|valkey-cluster] [--minutes M] [--rounds N] [--debug]
                             node processes that are killed, frozen and restarted under a load
  proxies [--backend postgres|redis] [--rounds N] [--debug]
                             three nodes behind nginx and HAProxy, restarted in turn under a load
  upgrade [--older PATH] [--debug]
                             stop the release in tests/older-program under load, migrate, start
  bench NAME|all [--backend sqlite|postgres|redis] [--release] [args...]
                             one benchmark, or each in turn; built as `dist` unless told
  mutants [--list] [NAME..]  apply each patch of tests/mutants and see the tests notice
  services [--tls] -- COMMAND...
                             runs a command with private PostgreSQL, Redis, Valkey and Valkey
                             Cluster, named to it by LEASEHOLD_TEST_POSTGRES, _REDIS,
                             _VALKEY and _VALKEY_CLUSTER; with --tls they require TLS
  tidy                       the rules for sources that no compiler checks
  budgets                    compares the weight of the build with xtask/budgets.txt
  openapi                    writes docs/openapi.json
  clients [--program PATH]   generates a Python client and TypeScript types from it, and tries them
  monitoring                 writes docs/monitoring: alerts, dashboard and the table of metrics
  package                    packs the crates; runs the README's program on them and on a git address
  pack [--binary PATH]       packs the release server, or else the demo's, for pip and npm on this machine
  dist [--binary PATH] [--glibc 2.N] [--musl] [--prove [NAME..]]
                             builds one binary and packs it for pip, npm, dpkg and container engines
  nightly [--list] [--seed N] [STAGE...]
                             long simulation, many kills and faults, clusters, all benchmarks, all mutants";

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    match dispatch(&args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(args: &[String]) -> Outcome {
    let Some((command, rest)) = args.split_first() else {
        return Err(Failure::new(USAGE));
    };
    if matches!(command.as_str(), "help" | "--help" | "-h") {
        println!("{USAGE}");
        return Ok(());
    }
    let workspace = Workspace::locate()?;
    match command.as_str() {
        "demo" => demo::run(&workspace, rest),
        "budgets" => budgets::run(&workspace, rest),
        "ci" => ci::run(&workspace, rest),
        "test" => test::run(&workspace, rest),
        "sdks" => sdks::run(&workspace, rest),
        "browser" => browser::run(&workspace, rest),
        "docs" => docs::run(&workspace, rest),
        "llms" => llms::write(&workspace, rest),
        "conformance" => conformance::run(&workspace, rest),
        "operations" => conformance::page::write(&workspace, rest),
        "differential" => differential::run(&workspace, rest),
        "sim" => sim::run(&workspace, rest),
        "proof" => proofs::run(&workspace, rest),
        "kills" | "faults" | "cluster" | "proxies" | "upgrade" => proofs::run(&workspace, args),
        "bench" => bench::run(&workspace, rest),
        "mutants" => mutants::run(&workspace, rest),
        "services" => services::run(&workspace, rest),
        "tidy" => tidy::run(&workspace, rest),
        "monitoring" => monitoring::run(&workspace, rest),
        "openapi" => openapi::run(&workspace, rest),
        "clients" => clients::run(&workspace, rest),
        "package" => package::run(&workspace, rest),
        "pack" => dist::local::run(&workspace, rest),
        "dist" => dist::run(&workspace, rest),
        "nightly" => nightly::run(&workspace, rest),
        other => Err(Failure::new(format!("unknown command `{other}`\n{USAGE}"))),
    }
}
