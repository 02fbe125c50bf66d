//! Evaluates resume conditions against signals.
//!
//! `satisfied` defines the meaning of a condition over all signals so far. `Progress` computes the same result one
//! signal at a time, and is what a suspension stores. It has one entry for each node of the condition tree that listens
//! for signals, a `Single` or a `Count`.

use super::condition::{CompositeBody, CountKind, ResumeCondition};
use crate::ids::SignalId;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use std::collections::{BTreeSet, HashSet};

/// The maximum number of distinct ids over all counting nodes of one suspension. It bounds the size of the record.
pub const COUNTED_IDS_MAX: usize = 16_384;

/// The fields of a signal that a condition evaluates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignalFields<'a> {
    /// The signal.
    pub signal_id: SignalId,
    /// The key of the waitpoint it was sent to.
    pub waitpoint_key: &'a str,
    /// Its name.
    pub signal_name: &'a str,
    /// The kind of sender.
    pub source_type: &'a str,
    /// The sender.
    pub source_identity: &'a str,
}

/// Returns true if these signals satisfy the condition. Their order does not matter, and further signals never make the
/// result false.
pub fn satisfied(condition: &ResumeCondition, heard: &[SignalFields<'_>]) -> bool {
    match condition {
        ResumeCondition::OperatorOnly | ResumeCondition::TimeoutOnly => false,
        ResumeCondition::Single { .. } => heard.iter().any(|signal| matches(condition, signal)),
        ResumeCondition::Composite(CompositeBody::AllOf { members }) => {
            members.iter().all(|member| satisfied(member, heard))
        }
        ResumeCondition::Composite(CompositeBody::Count { n, count_kind, .. }) => {
            let matched = heard.iter().filter(|signal| matches(condition, signal));
            let distinct = match count_kind {
                CountKind::DistinctWaitpoints => {
                    matched.map(|signal| signal.waitpoint_key).collect::<HashSet<_>>().len()
                }
                CountKind::DistinctSignals => matched.map(|signal| signal.signal_id).collect::<HashSet<_>>().len(),
                CountKind::DistinctSources => {
                    matched.map(|signal| (signal.source_type, signal.source_identity)).collect::<HashSet<_>>().len()
                }
            };
            distinct >= *n as usize
        }
    }
}

/// Returns true if the node itself names the signal's waitpoint.
fn names(node: &ResumeCondition, signal: &SignalFields<'_>) -> bool {
    node.own_keys().iter().any(|key| key == signal.waitpoint_key)
}

/// Returns true if the node itself names the signal's waitpoint and accepts the signal's name.
fn matches(node: &ResumeCondition, signal: &SignalFields<'_>) -> bool {
    names(node, signal) && node.own_matcher().is_none_or(|matcher| matcher.accepts(signal.signal_name))
}

/// The effect of a delivered signal.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, bincode::Encode, bincode::Decode, utoipa::ToSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum SignalEffect {
    /// The condition holds through it.
    ResumeConditionSatisfied,
    /// It counts; the condition does not hold yet.
    AppendedToWaitpoint,
    /// It matches, but what it stands for was there before.
    AppendedToWaitpointDuplicate,
    /// It is no part of a condition without members.
    NoOp,
    /// No node names its waitpoint.
    SignalIgnoredNotInCondition,
    /// Nodes name its waitpoint, and none accepts its name.
    SignalIgnoredMatcherFailed,
    /// The waitpoint is not part of a suspension yet.
    BufferedForPendingWaitpoint,
}

impl SignalEffect {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ResumeConditionSatisfied => "resume_condition_satisfied",
            Self::AppendedToWaitpoint => "appended_to_waitpoint",
            Self::AppendedToWaitpointDuplicate => "appended_to_waitpoint_duplicate",
            Self::NoOp => "no_op",
            Self::SignalIgnoredNotInCondition => "signal_ignored_not_in_condition",
            Self::SignalIgnoredMatcherFailed => "signal_ignored_matcher_failed",
            Self::BufferedForPendingWaitpoint => "buffered_for_pending_waitpoint",
        }
    }

    /// Returns true if a node accepted the signal.
    pub const fn is_match(self) -> bool {
        matches!(self, Self::ResumeConditionSatisfied | Self::AppendedToWaitpoint | Self::AppendedToWaitpointDuplicate)
    }
}

/// The state of one node that matches signals.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
enum Seen {
    /// True once the signal of a single condition has arrived.
    Single(bool),
    /// The distinct ids that a counting node has counted.
    Count(BTreeSet<[u8; 16]>),
}

/// A signal that brought a condition closer to being satisfied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Satisfier {
    /// The signal.
    pub signal_id: SignalId,
    /// The place of its waitpoint's key among those that the condition names.
    key_at: u32,
}

impl Satisfier {
    /// The key of the waitpoint it was sent to.
    pub fn waitpoint_key<'a>(&self, condition: &'a ResumeCondition) -> Option<&'a str> {
        condition.keys().nth(self.key_at as usize)
    }
}

/// The progress of a condition. It computes [`satisfied`] over all signals so far without storing them.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Progress {
    /// One per node that looks at signals, in the order of the nodes.
    seen: Vec<Seen>,
    /// The signals that brought the condition closer to being satisfied, in order.
    satisfiers: Vec<Satisfier>,
}

impl Progress {
    /// Before the first signal.
    pub fn new(condition: &ResumeCondition) -> Self {
        Self { seen: listening(condition).map(untouched).collect(), satisfiers: Vec::new() }
    }

    /// The signals that made a single condition hold or were counted, in the
    /// order in which they came.
    pub fn satisfiers(&self) -> &[Satisfier] {
        &self.satisfiers
    }

    /// Returns the number of distinct ids stored.
    pub fn counted_ids(&self) -> usize {
        self.seen.iter().map(|seen| if let Seen::Count(ids) = seen { ids.len() } else { 0 }).sum()
    }

    /// Returns true if the progress has one entry of the right kind for each node that matches signals.
    pub fn fits(&self, condition: &ResumeCondition) -> bool {
        self.seen.len() == listening(condition).count()
            && listening(condition)
                .zip(&self.seen)
                .all(|(node, seen)| matches!(node, ResumeCondition::Single { .. }) == matches!(seen, Seen::Single(_)))
    }

    /// Returns true if the condition is satisfied.
    pub fn is_satisfied(&self, condition: &ResumeCondition) -> bool {
        holds(condition, &mut self.seen.iter())
    }

    /// Returns the number of signals that the condition lacks, and the keys at which one would count.
    pub fn lacking<'a>(&self, condition: &'a ResumeCondition) -> (u32, BTreeSet<&'a str>) {
        let mut count = 0_u32;
        let mut keys = BTreeSet::new();
        for (node, seen) in listening(condition).zip(&self.seen) {
            // `lacks` is the number of signals that this node still needs. If the node counts distinct waitpoints,
            // `counted` has those that it has counted already, at which another signal would not help.
            let (lacks, counted) = match (node, seen) {
                (ResumeCondition::Composite(CompositeBody::Count { n, count_kind, .. }), Seen::Count(ids)) => {
                    (n.saturating_sub(ids.len() as u32), (*count_kind == CountKind::DistinctWaitpoints).then_some(ids))
                }
                _ => (u32::from(*seen == Seen::Single(false)), None),
            };
            count = count.saturating_add(lacks);
            let is_open = |key: &&str| lacks > 0 && counted.is_none_or(|ids| !ids.contains(&digest(["", key])));
            keys.extend(node.own_keys().iter().map(String::as_str).filter(is_open));
        }
        (count, &keys - &self.rejecting(condition))
    }

    /// Returns the keys of the waitpoints that have voted against a *quorum*, a condition that counts distinct
    /// waitpoints. Such a vote is listed among the satisfiers, but its key is not counted.
    pub(crate) fn rejecting<'a>(&self, condition: &'a ResumeCondition) -> BTreeSet<&'a str> {
        match (condition, self.seen.first()) {
            (
                ResumeCondition::Composite(CompositeBody::Count { count_kind: CountKind::DistinctWaitpoints, .. }),
                Some(Seen::Count(ids)),
            ) if ids.len() < self.satisfiers.len() => {
                let keys = self.satisfiers.iter().filter_map(|satisfier| satisfier.waitpoint_key(condition));
                keys.filter(|key| !ids.contains(&digest(["", key]))).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Adds a signal to those that counted.
    pub(crate) fn note(&mut self, condition: &ResumeCondition, signal: &SignalFields<'_>) {
        let key_at = condition.keys().take_while(|key| *key != signal.waitpoint_key).count() as u32;
        self.satisfiers.push(Satisfier { signal_id: signal.signal_id, key_at });
    }

    /// Applies a signal to the progress, and returns its effect.
    pub fn hear(&mut self, condition: &ResumeCondition, signal: &SignalFields<'_>) -> SignalEffect {
        let mut named = false;
        let mut matched = false;
        let mut has_advanced = false;
        let before = self.is_satisfied(condition);
        for (node, seen) in listening(condition).zip(&mut self.seen) {
            named |= names(node, signal);
            if !matches(node, signal) {
                continue;
            }
            matched = true;
            has_advanced |= match seen {
                Seen::Single(came) => !std::mem::replace(came, true),
                Seen::Count(ids) => ids.insert(counted_as(node, signal)),
            };
        }
        if has_advanced {
            self.note(condition, signal);
        }

        match (matched, has_advanced) {
            // A single condition reports every unmatched signal alike. Only a composite one says why.
            (false, _) if !condition.is_composite() => SignalEffect::NoOp,
            (false, _) if named => SignalEffect::SignalIgnoredMatcherFailed,
            (false, _) => SignalEffect::SignalIgnoredNotInCondition,
            (true, false) => SignalEffect::AppendedToWaitpointDuplicate,
            (true, true) if !before && self.is_satisfied(condition) => SignalEffect::ResumeConditionSatisfied,
            (true, true) => SignalEffect::AppendedToWaitpoint,
        }
    }
}

/// The nodes that look at signals.
fn listening(condition: &ResumeCondition) -> impl Iterator<Item = &ResumeCondition> {
    condition.nodes().filter(|node| {
        matches!(node, ResumeCondition::Single { .. } | ResumeCondition::Composite(CompositeBody::Count { .. }))
    })
}

/// Returns the state of a listening node before its first signal.
const fn untouched(node: &ResumeCondition) -> Seen {
    if matches!(node, ResumeCondition::Single { .. }) { Seen::Single(false) } else { Seen::Count(BTreeSet::new()) }
}

/// Evaluates the condition from the stored entries. Each listening node consumes one entry of `seen`, so the walk must
/// not skip a member even if the result is already known.
fn holds(condition: &ResumeCondition, seen: &mut std::slice::Iter<'_, Seen>) -> bool {
    match condition {
        ResumeCondition::OperatorOnly | ResumeCondition::TimeoutOnly => false,
        ResumeCondition::Single { .. } => matches!(seen.next(), Some(Seen::Single(true))),
        ResumeCondition::Composite(CompositeBody::AllOf { members }) => {
            let mut all = true;
            for member in members {
                all &= holds(member, seen);
            }
            all
        }
        ResumeCondition::Composite(CompositeBody::Count { n, .. }) => {
            matches!(seen.next(), Some(Seen::Count(ids)) if ids.len() >= *n as usize)
        }
    }
}

/// Returns the sixteen-byte id under which a counting node counts a signal. A sender's id is a digest of its type and
/// identity. The type's length comes first, so that no two pairs give the same input.
fn counted_as(node: &ResumeCondition, signal: &SignalFields<'_>) -> [u8; 16] {
    match node {
        ResumeCondition::Composite(CompositeBody::Count { count_kind: CountKind::DistinctSources, .. }) => {
            digest([signal.source_type, signal.source_identity])
        }
        ResumeCondition::Composite(CompositeBody::Count { count_kind: CountKind::DistinctWaitpoints, .. }) => {
            digest(["", signal.waitpoint_key])
        }
        _ => signal.signal_id.as_uuid().into_bytes(),
    }
}

/// Hashes two texts into a sixteen-byte id, so that a counted value has a fixed size.
fn digest(parts: [&str; 2]) -> [u8; 16] {
    let mut hash = Sha1::new();
    hash.update((parts[0].len() as u64).to_le_bytes());
    hash.update(parts[0]);
    hash.update(parts[1]);
    let mut short = [0_u8; 16];
    short.copy_from_slice(&hash.finalize()[..16]);
    short
}

#[cfg(test)]
mod tests;
