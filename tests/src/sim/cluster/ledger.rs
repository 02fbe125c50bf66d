//! Names the invariants of a cluster, keeps its trace, and judges the decisions and moves of its nodes.

use super::Cluster;
use leasehold_actors::env::observer::{MoveStep, Observation};
use leasehold_backend::Clock;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The most violations that are kept of a cluster.
const KEPT_MAX: usize = 8;

/// A promise of a cluster.
#[derive(Clone, Copy, Debug)]
pub enum Invariant {
    OneDecider,
    NothingLost,
    LeasesKept,
    CreditsAddUp,
    ServedSoon,
    MovesOnce,
    OneAnswer,
    NothingMissed,
    NoErrors,
}

impl Invariant {
    /// Describes a violation.
    pub fn broken(self, found: &str) -> String {
        let promise = match self {
            Self::OneDecider => "A partition has one decider in each epoch",
            Self::NothingLost => "Nothing acknowledged is lost",
            Self::LeasesKept => "A worker that renews keeps its lease",
            Self::CreditsAddUp => "Credits and handlers add up to the slots",
            Self::ServedSoon => "Every partition is served soon after the last fault",
            Self::MovesOnce => "Balancing ends, and moves no partition twice",
            Self::OneAnswer => "Every call gets one answer by its deadline",
            Self::NothingMissed => "Subscriptions, followers and waits miss nothing",
            Self::NoErrors => "Planned events fail no caller that honours Retry-After",
        };
        format!("({}) {promise}. Found: {found}", self as u8 + 1)
    }
}

/// The record of a cluster's run.
#[derive(Default)]
pub(super) struct Ledger {
    pub faults: BTreeMap<&'static str, u64>,
    /// The time of the last crash.
    pub crashed_at: Option<Duration>,
    /// The time since which all events were planned ones.
    pub planned_since: Option<Duration>,
    /// Receives the partitions of each offer.
    pub offers: Option<mpsc::UnboundedSender<Partition>>,
    found: Vec<String>,
    trace: String,
    /// The decider of each epoch, or `None` once it has given the epoch up.
    deciders: BTreeMap<(Partition, u64), Option<NodeId>>,
    /// The partitions whose last offer only balances.
    balancing: BTreeSet<Partition>,
    /// The partitions that have moved for balance since the last change of members, each with its receiver.
    balanced: BTreeMap<Partition, NodeId>,
    /// The time at which every node has seen that change.
    seen_at: Duration,
}

impl Cluster {
    /// Returns the violations so far.
    pub fn found(&self) -> Vec<String> {
        self.ledger.lock().found.clone()
    }

    /// Returns the faults and moves so far, line by line.
    pub fn take_trace(&self) -> String {
        std::mem::take(&mut self.ledger.lock().trace)
    }

    pub(super) fn trace(&self, line: fmt::Arguments<'_>) {
        writeln!(self.ledger.lock().trace, "{:?} {line}", self.clock.monotonic()).expect("writing to a string");
    }

    /// Counts a fault or a planned event.
    pub(super) fn note(&self, kind: &'static str, detail: &str) {
        *self.ledger.lock().faults.entry(kind).or_default() += 1;
        self.trace(format_args!("{kind} {detail}"));
    }

    pub(super) fn violate(&self, invariant: Invariant, found: &str) {
        let mut ledger = self.ledger.lock();
        if ledger.found.len() < KEPT_MAX {
            ledger.found.push(invariant.broken(&format!("at {:?} {found}", self.now())));
        }
    }

    /// Returns true if all events since a time were planned ones.
    pub(super) fn is_planned_since(&self, began: Duration) -> bool {
        self.ledger.lock().planned_since.is_some_and(|since| since <= began)
    }

    /// Notes the error of a call, which is a violation unless a fault has met the call.
    pub(super) fn planned_error(&self, invariant: Invariant, began: Duration, name: &str, error: &dyn fmt::Debug) {
        self.trace(format_args!("{name} failed: {error:?}"));
        if self.is_planned_since(began) {
            self.violate(invariant, &format!("{name} failed: {error:?}"));
        }
    }

    /// Notes a change of members or links, which all nodes see within a time.
    pub(super) fn unsettle(&self, within: Duration) {
        let mut ledger = self.ledger.lock();
        ledger.balanced.clear();
        ledger.seen_at = ledger.seen_at.max(self.now() + within);
    }

    /// Judges an act of a node, and springs the trap that waits for it.
    pub(super) fn sight(self: &Arc<Self>, sighting: Observation) {
        match sighting {
            Observation::Decided(node, partition, epoch) => {
                let first = *self.ledger.lock().deciders.entry((partition, epoch)).or_insert(Some(node));
                if first != Some(node) {
                    let found = format!("{node} decides in epoch {epoch} of {partition}, which belongs to {first:?}");
                    self.violate(Invariant::OneDecider, &found);
                }
            }
            Observation::GaveUp(partition, epoch) => _ = self.ledger.lock().deciders.insert((partition, epoch), None),
            Observation::Planned(partitions, balances) => {
                let mut ledger = self.ledger.lock();
                ledger.balancing.retain(|partition| !partitions.contains(partition));
                for partition in partitions {
                    ledger.balancing.extend(balances.then_some(partition));
                    ledger.offers.take_if(|offers| offers.send(partition).is_err());
                }
            }
            Observation::Moving { partitions, .. } if partitions.is_empty() => {}
            Observation::Moving { step, giver, receiver, partitions } => {
                let ends = [giver, receiver].map(|node| self.process_of(node));
                let [from, to] = ends.each_ref().map(|end| end.as_ref().map_or("gone", |process| &process.address));
                let names: Vec<_> = partitions.iter().map(ToString::to_string).collect();
                self.trace(format_args!("{step:?} {from} -> {to} {}", names.join(" ")));
                if step == MoveStep::Taken {
                    let routes = ends[0].as_ref().and_then(|giver| giver.engine.get()).map(|at| at.router().routes());
                    for partition in partitions {
                        self.moved(
                            partition,
                            [giver, receiver],
                            routes.is_some_and(|routes| routes.get(partition).is_some()),
                        );
                    }
                }
                self.spring(step, &ends);
            }
        }
    }

    fn moved(&self, partition: Partition, [giver, receiver]: [NodeId; 2], is_still_served: bool) {
        if is_still_served {
            self.violate(Invariant::OneDecider, &format!("{partition} is taken while its giver serves it"));
        }
        // In a storm, faults of the store end lives at any time.
        let (is_stormy, mut ledger) = (self.weather.lock().is_stormy, self.ledger.lock());
        let counts = !is_stormy && self.now() >= ledger.seen_at && ledger.balancing.contains(&partition);
        // A step of the store's clock ends lives too. A receiver with a new identity is another member.
        let is_second = counts && ledger.balanced.insert(partition, receiver) == Some(giver);
        drop(ledger);
        if is_second {
            self.violate(Invariant::MovesOnce, &format!("{partition} moves again among the same members"));
        }
    }
}
