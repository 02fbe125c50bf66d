//! Judges the [history](super::history) of the act: the succession of instances, their calls and their subscribers.

mod letters;
mod stored;

use super::actor::{KEYS, SINGLETONS, WATCHED};
use super::history::{Answer, Call, Event, Step};
use crate::sim::Outcome;
use leasehold_sdk::live::StopReason;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The time for which accepted work may still be in a node's memory, so that a fault can lose it.
const EXPOSED: Duration = Duration::from_secs(10);

/// Adds the violations and the cases that occurred to the outcome.
pub fn judge(events: &[(Duration, Event)], outcome: &mut Outcome, is_clustered: bool) {
    let troubles = events.iter().filter_map(|(at, event)| match event {
        Event::Trouble { until } => Some(*at..*at + *until),
        _ => None,
    });
    let steady_since = events.iter().find(|(_, event)| matches!(event, Event::Steady)).map(|(at, _)| *at);
    let mut judge = Judge { events, troubles: troubles.collect(), steady_since, is_clustered, outcome };
    for key in KEYS {
        judge.instances(key);
        judge.calls(key);
        judge.subscribers(key);
    }
    judge.shutdowns();
    judge.stored();
    judge.letters();
}

struct Judge<'a> {
    events: &'a [(Duration, Event)],
    troubles: Vec<Range<Duration>>,
    /// The time from which the store's restarts are the only events, in a seed that has one.
    steady_since: Option<Duration>,
    is_clustered: bool,
    outcome: &'a mut Outcome,
}

impl<'a> Judge<'a> {
    fn require(&mut self, holds: bool, rule: &str, found: impl std::fmt::Debug) {
        if !holds {
            self.outcome.violations.push(format!("{rule}. Found: {found:?}"));
        }
    }

    fn count(&mut self, case: &'static str) {
        *self.outcome.faults.entry(case).or_default() += 1;
    }

    /// Returns true if a node may have been unreachable between two times. A single node has nobody to lose.
    fn is_troubled(&self, from: Duration, to: Duration) -> bool {
        self.is_clustered && self.has_fault(from, to)
    }

    /// Returns true if a node or the store may have been unreachable between two times.
    fn has_fault(&self, from: Duration, to: Duration) -> bool {
        self.troubles.iter().any(|trouble| trouble.start <= to && from <= trouble.end)
    }

    fn is_steady(&self, at: Duration) -> bool {
        self.steady_since.is_some_and(|since| since <= at)
    }

    /// Returns the steps of all instances of a key.
    fn steps(&self, key: &'static str) -> impl Iterator<Item = (Duration, u64, Step)> + use<'a> {
        let events = self.events;
        events.iter().filter_map(move |(at, event)| {
            let Event::Step { instance, step } = *event else { return None };
            matches!(events[instance as usize].1, Event::Started { key: own, .. } if own == key)
                .then_some((*at, instance, step))
        })
    }

    fn calm(&self) -> (Duration, &'a [usize]) {
        let calm = self.events.iter().find_map(|(at, event)| match event {
            Event::Calm { nodes } => Some((*at, &nodes[..])),
            _ => None,
        });
        calm.expect("the act ends calmly")
    }

    /// Judges the succession of a key's instances.
    fn instances(&mut self, key: &'static str) {
        let mut latest: Option<(u64, usize, u64)> = None;
        // The instances that are not dropped yet, with their last step.
        let mut open: BTreeMap<u64, Option<Step>> = BTreeMap::new();
        for (position, (at, event)) in (0..).zip(self.events) {
            match *event {
                Event::Started { key: own, node, fence } if own == key => {
                    let may_overlap = self.is_troubled(*at, *at);
                    self.require(
                        open.is_empty() || may_overlap,
                        "A start hook follows the last stop hook",
                        (at, event),
                    );
                    if let Some((last, last_node, last_fence)) = latest.replace((position, node, fence)) {
                        let is_ordered = if node == last_node { fence >= last_fence } else { fence > last_fence };
                        self.require(is_ordered, "Each new owner has a higher fence", (at, event));
                        if node != last_node {
                            let has_moved = self.is_steady(self.events[last as usize].0);
                            self.require(!has_moved, "A store restart moves no actor", (at, event));
                            self.count("moved");
                        }
                    }
                    open.insert(position, None);
                }
                Event::Step { instance, step } if open.contains_key(&instance) => {
                    let last = open.insert(instance, Some(step)).flatten();
                    let is_latest = latest.is_some_and(|(latest, ..)| latest == instance);
                    self.step(key, (*at, instance), (last, step), is_latest);
                    open.retain(|_, last| *last != Some(Step::Dropped));
                }
                _ => {}
            }
        }

        if SINGLETONS.contains(&key) {
            let (calm, _) = self.calm();
            let has_ticked = |(at, _, step)| step == Step::Tick && at < calm && calm < at + Duration::from_secs(1);
            self.require(self.steps(key).any(has_ticked), "A singleton runs without a message", key);
        }
    }

    fn step(
        &mut self,
        key: &str,
        (at, instance): (Duration, u64),
        (last, step): (Option<Step>, Step),
        is_latest: bool,
    ) {
        let found = (at, instance, last, step);
        let is_call = !matches!(step, Step::StopHook(_) | Step::Dropped);
        self.require(is_latest || !is_call, "No instance continues after another has started", found);
        let follows = match last {
            Some(Step::StopHook(_) | Step::Panics) => step == Step::Dropped,
            Some(Step::Quits) => !is_call,
            _ => true,
        };
        self.require(follows, "Nothing runs after a stop or a panic", found);

        let is_evicted = match step {
            Step::StopHook(Some(StopReason::Idle)) => SINGLETONS.contains(&key),
            Step::StopHook(Some(StopReason::Operator)) => self.is_steady(at),
            Step::StopHook(_) => last != Some(Step::Quits),
            Step::Dropped => !matches!(last, Some(Step::StopHook(_) | Step::Panics)),
            _ => false,
        };
        let must_stay = !self.is_clustered || self.is_steady(at);
        self.require(!(is_evicted && must_stay), "An outage or a restart of the store stops no actor", found);
        let started_at = self.events[instance as usize].0;
        if is_call && self.troubles.iter().any(|trouble| started_at < trouble.start && trouble.end < at) {
            self.count("memory_survived");
        }
    }

    /// Judges the delivery and the order of a key's calls.
    fn calls(&mut self, key: &'static str) {
        let mut runs: BTreeMap<Call, (usize, Duration)> = BTreeMap::new();
        for (position, (at, _, step)) in self.steps(key).enumerate() {
            if let Step::Call(sender, number) = step {
                let is_first = runs.insert((sender, number), (position, at)).is_none();
                self.require(is_first, "A call runs at most once", (key, step));
            }
        }

        // For each sender, the position of the last run that later calls must follow.
        let mut last_runs: BTreeMap<usize, usize> = BTreeMap::new();
        let (calm, _) = self.calm();
        for (at, event) in self.events {
            let Event::Answered { key: own, call, answer } = *event else { continue };
            if own != key {
                continue;
            }
            let run = runs.get(&call).copied();
            // An accepted tell can be lost, or delayed, only on a node that has crashed or was cut off.
            let is_excused = self.is_troubled(*at, run.map_or(*at + EXPOSED, |(_, ran_at)| ran_at.max(*at)));
            let is_consistent = match answer {
                Answer::Replied => run.is_some(),
                Answer::Accepted => run.is_some() || is_excused,
                Answer::NotRun => run.is_none(),
                Answer::Unknown => true,
            };
            self.require(is_consistent, "A call has run exactly if its answer says so", (at, event));
            self.require(*at < calm || answer == Answer::Replied, "Calls succeed after the faults", (at, event));

            if let Some((position, _)) = run.filter(|_| answer != Answer::Unknown) {
                let is_in_order = last_runs.get(&call.0).is_none_or(|last| *last < position);
                self.require(is_in_order, "The calls of one sender keep their order", (at, event));
                if answer == Answer::Replied || !is_excused {
                    last_runs.insert(call.0, position);
                }
            }
        }
    }

    fn subscribers(&mut self, key: &'static str) {
        let (calm, alive) = self.calm();
        let mut last_items: BTreeMap<usize, (Duration, Option<(u64, u64)>)> = BTreeMap::new();
        for (at, event) in self.events {
            let Event::Heard { key: own, node, item } = *event else { continue };
            if own != key {
                continue;
            }
            match (last_items.insert(node, (*at, item)), item) {
                (Some((_, Some((instance, count)))), Some(item)) => {
                    self.require(
                        item == (instance, count + 1),
                        "A subscriber misses no item without a gap",
                        (at, event),
                    );
                }
                (_, None) => self.count("gap"),
                _ => {}
            }
        }

        for node in alive.iter().filter(|_| WATCHED.contains(&key)) {
            let is_current = last_items.get(node).is_some_and(|(at, item)| *at >= calm && item.is_some());
            self.require(is_current, "A subscription continues by itself", (key, node));
        }
    }

    fn shutdowns(&mut self) {
        for (at, event) in self.events {
            if let Event::Left { lost: 1.. } = event {
                let is_troubled = self.is_troubled(at.saturating_sub(Duration::from_secs(40)), *at);
                self.require(is_troubled, "A graceful shutdown loses nothing", (at, event));
            }
        }
    }
}
