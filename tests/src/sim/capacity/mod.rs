//! The act of capacity: the store takes time for each call, row and byte, and work must only slow down.
//!
//! A seed draws a [`plan`]: the costs of the store, one node or three, a load and perhaps an outage. A [`trial`] plays
//! it with default settings. The [`checks`] judge that trial, and compare it with two others: one on a fast store,
//! and one with half the slots.

mod callers;
mod checks;
mod clock;
mod nodes;
mod plan;
mod trial;
mod worker;

use super::Outcome;
use plan::Plan;
use std::fmt::Write as _;

pub use plan::CAPACITY_CASES;

/// Runs one seed, on one node or on three.
pub fn run_capacity(seed: u64, is_clustered: bool) -> Outcome {
    let plan = Plan::draw(seed, is_clustered);
    let mut outcome = Outcome { seed, lives: plan.nodes, trace: format!("{plan:?}\n"), ..Outcome::default() };
    outcome.faults.insert(plan.case, 1);
    let mut play = |name: &str, plan: &Plan| {
        let history = trial::run(plan);
        writeln!(outcome.trace, "{name}: {history}").expect("writing to a string");
        outcome.executions += history.ends.len();
        outcome.violations.extend(history.violations.iter().map(|found| format!("{name}: {found}")));
        history
    };
    let drawn = play("as drawn", &plan);
    let mut verdicts = vec![
        ("Progress", checks::progress(&plan, &drawn)),
        ("Waste", checks::claims(&drawn)),
        ("Return", checks::goodput_returns(&plan, &drawn)),
        ("Return", checks::connections_stay(&plan, &drawn)),
        ("Refusal", checks::surplus_is_refused(&plan, &drawn)),
        ("No blame", checks::no_blame(&drawn)),
    ];
    if plan.is_drain() {
        verdicts.push(("Waste", checks::traffic(&drawn, &play("on a fast store", &plan.on_fast_store()))));
    }
    if plan.is_drain() && !plan.is_delayed {
        let fewer = play("with half the slots", &Plan { slots: plan.slots / 2, ..plan });
        verdicts.push(("More is not less", checks::more_is_not_less(&plan, &drawn, &fewer)));
    }
    for (check, verdict) in verdicts {
        outcome.violations.extend(verdict.err().map(|found| format!("{check} ({}): {found}", plan.case)));
    }
    outcome.errors = drawn.errors;
    outcome
}
