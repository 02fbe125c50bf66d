//! Records what the live actors, their callers and their subscribers see, and judges it.

use super::actor::{KEYS, SINGLETON, UNWATCHED};
use crate::sim::Outcome;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// A sender, and the number of its call.
type Call = (usize, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Call(usize, u64),
    Tick,
    Quits,
    Panics,
    StopHook,
    Dropped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Replied,
    Accepted,
    NotRun,
    Unknown,
}

#[derive(Clone, Debug)]
pub enum Event {
    /// The position of this event identifies the instance.
    Started {
        key: &'static str,
        node: usize,
        fence: u64,
    },
    Step {
        instance: u64,
        step: Step,
    },
    Answered {
        key: &'static str,
        call: Call,
        answer: Answer,
    },
    /// `None` is a gap.
    Heard {
        key: &'static str,
        node: usize,
        item: Option<(u64, u64)>,
    },
    /// For this long, a node may be unreachable or without a lease, so a new owner need not wait for it.
    Trouble {
        until: Duration,
    },
    Left {
        lost: u64,
    },
    /// All faults are long over, and these nodes are alive.
    Calm {
        nodes: Vec<usize>,
    },
}

pub struct History {
    began: Instant,
    events: Mutex<Vec<(Duration, Event)>>,
}

impl History {
    pub fn new() -> Self {
        Self { began: Instant::now(), events: Mutex::default() }
    }

    pub fn note(&self, event: Event) {
        self.events.lock().push((self.began.elapsed(), event));
    }

    /// Records a start, and returns the instance's number.
    pub fn start(&self, key: &'static str, node: usize, fence: u64) -> u64 {
        self.note(Event::Started { key, node, fence });
        self.events.lock().len() as u64 - 1
    }

    pub fn judge(&self, outcome: &mut Outcome, is_clustered: bool) {
        let events = self.events.lock();
        for (at, event) in events.iter() {
            writeln!(outcome.trace, "{} {event:?}", at.as_millis()).expect("a string has room");
        }

        let troubles = events.iter().filter_map(|(at, event)| match event {
            Event::Trouble { until } => Some(*at..*at + *until),
            _ => None,
        });
        let mut judge = Judge { events: &events, troubles: troubles.collect(), is_clustered, outcome };
        for key in KEYS {
            judge.instances(key);
            judge.calls(key);
            judge.subscribers(key);
        }
        judge.shutdowns();
    }
}

struct Judge<'a> {
    events: &'a [(Duration, Event)],
    troubles: Vec<Range<Duration>>,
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
        self.is_clustered && self.troubles.iter().any(|trouble| trouble.start <= to && from <= trouble.end)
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
                    if let Some((_, last_node, last_fence)) = latest.replace((position, node, fence)) {
                        let is_ordered = if node == last_node { fence >= last_fence } else { fence > last_fence };
                        self.require(is_ordered, "Each new owner has a higher fence", (at, event));
                        if node != last_node {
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

        if key == SINGLETON {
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
        let is_call = !matches!(step, Step::StopHook | Step::Dropped);
        self.require(is_latest || !is_call, "No instance continues after another has started", found);
        let follows = match last {
            Some(Step::StopHook | Step::Panics) => step == Step::Dropped,
            Some(Step::Quits) => !is_call,
            _ => true,
        };
        self.require(follows, "Nothing runs after a stop or a panic", found);

        let has_no_reason = step == Step::StopHook && last != Some(Step::Quits);
        let must_stay = !self.is_clustered && key == SINGLETON;
        self.require(!(has_no_reason && must_stay), "An outage stops no actor on a single node", found);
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
            let is_excused =
                self.is_troubled(*at, run.map_or(*at + Duration::from_secs(10), |(_, ran_at)| ran_at.max(*at)));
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

        for node in alive.iter().filter(|_| key != SINGLETON && key != UNWATCHED) {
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
