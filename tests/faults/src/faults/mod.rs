//! Fault tests: stores that die, hang, fill up, forget and come back changed,
//! while `leasehold serve` runs under load.
//!
//! A *case* is a fault and what it befalls; its *scene* is the servers it
//! needs, which live as long as its rounds. A round has a store of its own on
//! them, and ends with the account: the checker over contents and event log,
//! every execution ended exactly as often as it must, and everything that was
//! acknowledged there, except what the declared durability allows to be gone,
//! which is counted. A node has to get over what happens to its store: only a
//! case that says so restarts it.
//!
//! The plan of a round comes from a seed; what the processes do meanwhile
//! depends on the machine, so that a seed repeats the plan and not the run.
//!
//! The cases of [`overload`] have no rounds, and measure progress instead.

mod account;
mod crowded;
pub(crate) mod demoted;
mod failover;
mod flushed;
mod frozen;
mod full;
mod intruded;
mod killed;
pub(crate) mod limited;
mod mount;
mod moved;
pub(crate) mod overload;
mod play;
mod pooled;
mod proxy;
mod published;
mod report;
mod restored;
mod rotated;
mod served;
mod server;
mod severed;
mod spec;

use crate::Fallible;
use crate::options::Faults;
use crate::rig::busy;
use account::Account;
use leasehold_backend::{Clock, Entropy, SystemClock, SystemEntropy};
use report::Row;

/// A fault on a target.
pub(crate) struct Case {
    fault: &'static str,
    target: &'static str,
    /// The guarantee for acknowledged writes.
    promise: &'static str,
    /// Why this machine cannot play it, if it cannot.
    obstacle: fn() -> Option<String>,
    /// Starts what the rounds need.
    scene: fn() -> Fallible<Box<dyn Scene>>,
}

impl Case {
    fn name(&self) -> String {
        format!("{} on {}", self.fault, self.target)
    }
}

/// The environment in which the rounds of a case run.
pub(crate) trait Scene {
    /// Plays a round, whose plan comes from a seed.
    fn round(&mut self, seed: u64) -> Fallible<Account>;
}

/// Every machine can play it.
fn nothing() -> Option<String> {
    None
}

fn cases() -> impl Iterator<Item = &'static Case> {
    let families = [
        killed::CASES,
        limited::CASES,
        severed::CASES,
        intruded::CASES,
        full::CASES,
        served::CASES,
        flushed::CASES,
        failover::CASES,
        moved::CASES,
        demoted::CASES,
        published::CASES,
        rotated::CASES,
        pooled::CASES,
        crowded::CASES,
        frozen::CASES,
        restored::CASES,
    ];
    families.into_iter().flatten()
}

#[expect(clippy::print_stderr, reason = "whoever waits wants to know for what; the report goes to standard output")]
pub(crate) fn run(asked: &Faults) -> Fallible {
    let names: Vec<_> = if asked.overload { overload::names().collect() } else { cases().map(Case::name).collect() };
    let list = names.join("\n  ");
    if let Some(part) = asked.only.iter().find(|part| !names.iter().any(|name| Faults::names(part, name))) {
        return Err(format!("no fault is called {part:?}; there are:\n  {list}").into());
    }
    if asked.rounds.is_none() && !asked.overload {
        let others = overload::names().collect::<Vec<_>>().join("\n  ");
        return Err(format!("give --rounds N for:\n  {list}\nor --overload for:\n  {others}").into());
    }
    spec::choose_program(asked.program.as_deref());
    let _busy = busy::start(asked.busy)?;
    let Some(rounds) = asked.rounds else { return overload::run(asked) };
    let seed = asked.seed.unwrap_or_else(|| SystemEntropy::default().next_u64() >> 32);
    eprintln!("seed {seed}");
    let chosen = cases().filter(|case| asked.chooses(&case.name()));
    let rows: Vec<Row> = chosen.map(|case| play(case, rounds.get(), seed)).collect();
    report::print(&rows, asked.json)?;
    match rows.iter().map(|row| row.account.problems.len()).sum::<usize>() {
        0 => Ok(()),
        count => Err(format!("{count} violations; seed {seed}").into()),
    }
}

/// Plays the rounds of a case. A round that fails takes its scene along: the
/// next one starts on servers of its own.
#[expect(clippy::print_stderr, reason = "whoever waits wants to know for what; the report goes to standard output")]
fn play(case: &'static Case, rounds: u64, seed: u64) -> Row {
    let mut account = Account::default();
    if let Some(why) = (case.obstacle)() {
        eprintln!("{}: left out: {why}", case.name());
        let left_out = Some(why);
        return Row { fault: case.fault, target: case.target, promise: case.promise, rounds: 0, left_out, account };
    }
    let mut scene: Option<Box<dyn Scene>> = None;
    let clock = SystemClock::default();
    for round in 1..=rounds {
        let seed = seed.wrapping_mul(1_000_003).wrapping_add(round);
        let begun = clock.monotonic();
        let played = match scene.take().map_or_else(case.scene, Ok) {
            Ok(mut ready) => ready.round(seed).map(|played| (played, ready)),
            Err(error) => Err(error),
        };
        let took = clock.monotonic().saturating_sub(begun).as_secs_f64();
        let name = case.name();
        match played {
            Ok((played, ready)) => {
                let Account { acknowledged, in_doubt, retried, lost, .. } = played;
                eprintln!(
                    "{name}: round {round} of {rounds} in {took:.1} s: {acknowledged} acknowledged, {in_doubt} in \
                     doubt, {retried} retried, {lost} lost, {} violations",
                    played.problems.len()
                );
                played.problems.iter().for_each(|problem| eprintln!("  VIOLATION {problem}"));
                scene = Some(ready);
                account.merge(played);
            }
            Err(error) => {
                eprintln!("{name}: round {round} of {rounds} failed after {took:.1} s: {error}");
                account.problems.push(format!("round {round}: {error}"));
            }
        }
    }
    Row { fault: case.fault, target: case.target, promise: case.promise, rounds, left_out: None, account }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Proof;
    use clap::Parser;
    use std::collections::BTreeSet;

    fn asked(line: &str) -> Option<Faults> {
        let proof = Proof::try_parse_from(format!("proofs faults {line}").split_whitespace());
        if let Ok(Proof::Faults(asked)) = proof { Some(asked) } else { None }
    }

    #[test]
    fn what_is_asked_for_is_understood() {
        let Faults { rounds, only, seed, json, .. } = asked("--rounds 3 --only cut --seed 9 --json").unwrap();
        assert_eq!((rounds.unwrap().get(), only, seed, json), (3, vec!["cut".to_owned()], Some(9), true));
        for wrong in ["", "--rounds", "--rounds x", "--rounds 0", "--rounds 1 more", "--overload --only stall,x"] {
            assert!(asked(wrong).is_none_or(|asked| run(&asked).is_err()), "{wrong}");
        }
    }

    #[test]
    fn no_two_cases_share_a_name() {
        let names: BTreeSet<String> = cases().map(Case::name).collect();
        assert_eq!(names.len(), cases().count());
    }
}
