//! `sim --seeds N [--from S] [--cluster | --alone] [--users | --handlers | --actors | --live | --capacity] [--trace]`.
//!
//! One seed in two has several nodes. `--cluster` gives every seed several, and `--alone` one.
//! `--users` plays only the act that is judged as users would judge it, `--handlers` only the act of
//! steps, schedules and keys, and `--actors` only that of durable actors. `--live` plays live actors, and
//! `--capacity` slow stores and outages.
//!
//! Prints commands by operation and faults by kind, fails on a violation and
//! on a kind of fault that never occurred, and prints the command that
//! repeats a failing seed. Every tenth seed runs twice and must give the same
//! trace.

use leasehold_tests::sim::{self, ACTOR_CASES, CLUSTER_FAULTS, COMMANDS_MIN, HANDLER_CASES, LIVES_MIN, USER_CASES};
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::{Mutex, mpsc};
use std::thread;

/// Kinds of fault that must occur in a run of at least [`SEEDS_FOR_ALL`]
/// seeds.
const KINDS: &[&str] = &[
    "actor_panic",
    "clock_hours_ahead",
    "clock_hours_back",
    "clock_returns",
    "clock_stands",
    "clock_step",
    "commit_busy",
    "commit_delay_after",
    "commit_delay_before",
    "commit_late",
    "commit_lost",
    "crash_after_commit",
    "crash_before_commit",
    "death_in_cascade",
    "death_in_flow_build",
    "death_in_flow_cancel",
    "heartbeat_busy",
    "heartbeat_lost",
    "machine_sleeps",
    "node_kill",
    "ownership_busy",
    "ownership_lost",
    "read_busy",
    "read_delay",
    "signal_storm",
    "worker_death",
];

/// So many seeds with one node meet every kind of fault.
const SEEDS_FOR_ALL: u64 = 50;

/// So many seeds with several nodes meet every fault of a cluster.
const SEEDS_FOR_CLUSTER: u64 = 50;

/// So many seeds meet every case of the act of users.
const SEEDS_FOR_USERS: u64 = 100;

/// So many seeds meet every case of the acts of handlers and of actors.
const SEEDS_FOR_HANDLERS: u64 = 20;

/// One in so many seeds runs twice.
const TWICE_EVERY: u64 = 10;

/// The futures of an unoptimised build are large.
const STACK_BYTES: usize = 16 << 20;

fn argument(args: &[String], name: &str) -> Option<u64> {
    let at = args.iter().position(|arg| arg == name)?;
    args.get(at + 1)?.parse().ok()
}

/// Lists the kinds of fault that so many seeds with one and with several nodes should have met, and have not.
fn missing(faults: &BTreeMap<&'static str, u64>, alone: u64, clustered: u64) -> Vec<&'static str> {
    let kinds = KINDS.iter().filter(|_| alone >= SEEDS_FOR_ALL);
    let kinds = kinds.chain(CLUSTER_FAULTS.iter().filter(|_| clustered >= SEEDS_FOR_CLUSTER));
    kinds.copied().filter(|kind| !faults.contains_key(kind)).collect()
}

/// Plays the seeds side by side, and reports each as it ends. A seed that panics gives its message.
fn on_all_cores<T: Send>(
    seeds: Range<u64>,
    play: impl Fn(u64) -> T + Sync,
    mut report: impl FnMut(u64, Result<T, String>),
) {
    let (seeds, (sender, played)) = (Mutex::new(seeds), mpsc::channel());
    let next = || seeds.lock().expect("a range does not panic").next();
    let caught = |seed| {
        catch_unwind(AssertUnwindSafe(|| play(seed))).map_err(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            format!("panic: {}", text.unwrap_or_default())
        })
    };
    thread::scope(|scope| {
        for sender in vec![sender; thread::available_parallelism().map_or(1, usize::from)] {
            let work = move || std::iter::from_fn(next).try_for_each(|seed| sender.send((seed, caught(seed))));
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).expect("a thread starts");
        }
        for (seed, outcome) in played {
            report(seed, outcome);
        }
    });
}

#[expect(clippy::print_stdout, reason = "the report is what this program is for")]
fn main() -> ExitCode {
    // Actors are made to panic; their supervisors report it.
    std::panic::set_hook(Box::new(|_| {}));
    let args: Vec<String> = std::env::args().collect();
    let Some(seeds) = argument(&args, "--seeds") else {
        println!(
            "usage: sim --seeds N [--from S] [--cluster | --alone] [--users | --handlers | --actors | --live | \
             --capacity] [--trace] [--limited EXECUTIONS | --totals KEYS]"
        );
        return ExitCode::from(2);
    };
    let from = argument(&args, "--from").unwrap_or(0);
    let keys = argument(&args, "--totals");
    if let Some(count) = keys.or(argument(&args, "--limited")) {
        let mut found = 0;
        let play = |seed| if keys.is_some() { sim::totals::run(seed, count) } else { sim::limits::run(seed, count) };
        on_all_cores(from..from + seeds, play, |seed, violations| {
            for violation in violations.unwrap_or_else(|panic| vec![panic]) {
                println!("seed {seed} FAILED: {violation}");
                found += 1;
            }
        });
        let subject = if keys.is_some() { "keys under a total" } else { "executions under limits" };
        println!("{seeds} seeds of {count} {subject}, {found} violations");
        return ExitCode::from(u8::from(found > 0));
    }
    let has = |flag| args.iter().any(|arg| arg == flag);
    let is_clustered = |seed| has("--cluster") || !has("--alone") && sim::is_clustered(seed);
    let (act, run, cases, enough): (_, fn(u64, bool) -> sim::Outcome, _, _) = match (has("--users"), has("--handlers"))
    {
        (true, _) => (" --users", sim::run_users, USER_CASES, SEEDS_FOR_USERS),
        (_, true) => (" --handlers", sim::run_handlers, HANDLER_CASES, SEEDS_FOR_HANDLERS),
        _ if has("--actors") => (" --actors", sim::run_actors, ACTOR_CASES, SEEDS_FOR_HANDLERS),
        _ if has("--live") => (" --live", sim::run_live, sim::LIVE_CASES, SEEDS_FOR_HANDLERS),
        _ if has("--capacity") => (" --capacity", sim::run_capacity, sim::CAPACITY_CASES, SEEDS_FOR_HANDLERS),
        _ => ("", sim::run, USER_CASES, SEEDS_FOR_USERS),
    };
    let is_whole = act.is_empty();
    let mut commands: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut faults: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut errors: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut judged = sim::Judged::default();
    let (mut executions, mut lives, mut failed, mut twice) = (0, 0, Vec::new(), 0);
    let play = |seed| {
        let mut outcome = run(seed, is_clustered(seed));
        let ran: u64 = outcome.commands.values().sum();
        if outcome.violations.is_empty() && is_whole && ((ran as usize) < COMMANDS_MIN || outcome.lives < LIVES_MIN) {
            outcome.violations.push(format!("only {ran} commands over {} lives", outcome.lives));
        }
        if seed % TWICE_EVERY == 0 {
            let again = run(seed, is_clustered(seed));
            if again.trace != outcome.trace {
                let at = outcome.trace.lines().zip(again.trace.lines()).position(|(one, two)| one != two);
                outcome.violations.push(format!("a second run gives another trace, from line {at:?} on"));
            }
        }
        outcome
    };
    on_all_cores(from..from + seeds, play, |seed, outcome| {
        let outcome = outcome.unwrap_or_else(|panic| sim::Outcome { violations: vec![panic], ..Default::default() });
        if has("--trace") {
            println!("{}", outcome.trace);
        }
        let violations = outcome.violations;
        twice += u64::from(seed % TWICE_EVERY == 0);
        for (into, from) in
            [(&mut commands, outcome.commands), (&mut faults, outcome.faults), (&mut errors, outcome.errors)]
        {
            for (name, count) in from {
                *into.entry(name).or_default() += count;
            }
        }
        judged.add(outcome.judged);
        executions += outcome.executions;
        lives += outcome.lives;
        if !violations.is_empty() {
            let nodes = if is_clustered(seed) { "--cluster" } else { "--alone" };
            println!("seed {seed} FAILED; repeat with: cargo xtask sim {nodes}{act} --seeds 1 --from {seed}");
            for violation in &violations {
                println!("  {violation}");
            }
            failed.push(seed);
        }
    });
    for (title, counts) in [("commands", &commands), ("faults", &faults), ("errors", &errors)] {
        println!("{title}:");
        for (name, count) in counts {
            println!("  {name:<32} {count}");
        }
    }
    let clustered = (from..from + seeds).filter(|seed| is_clustered(*seed)).count() as u64;
    let mut missing = if is_whole { missing(&faults, seeds - clustered, clustered) } else { Vec::new() };
    missing.extend(cases.iter().filter(|case| seeds >= enough && !faults.contains_key(*case)));
    println!(
        "{} flows with {} dependencies; {} joins worked out anew, {} ends shown to the interpreter; {} suspensions",
        judged.flows, judged.edges, judged.by_force, judged.by_heart, judged.heard
    );
    println!("{seeds} seeds, {executions} executions, {lives} lives, {twice} seeds run twice, {} failed", failed.len());
    if !missing.is_empty() {
        println!("faults that never occurred: {missing:?}");
    }
    if failed.is_empty() && missing.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
