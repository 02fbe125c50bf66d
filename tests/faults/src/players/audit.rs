//! Compares the stored states with the events.
//!
//! A state names its last move, and each move has printed the one before it. That gives the exact list of each player's
//! stored moves, so a lost move cannot hide behind an uncertain one.

use super::events::{Entry, Event, Observer};
use super::game::Profile;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

#[derive(Debug, Default)]
pub struct Audit {
    pub problems: Vec<String>,
    pub acknowledged: usize,
    /// Calls that failed and may have run, or whose caller was killed.
    pub uncertain: usize,
    pub stored: usize,
    /// Moves that a player has made in memory, but that were never stored.
    pub lost: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Acknowledged,
    Uncertain,
    NotRun,
}

struct Call {
    player: u64,
    sent_ms: i64,
    outcome: Outcome,
    error: String,
}

struct Run {
    previous: u64,
    boost: u64,
}

/// Checks all moves. Those that were sent during `planned` must have been acknowledged, and have reached their witness.
pub fn check(entries: &[Entry], profiles: &[Profile], planned: &[Range<i64>]) -> Audit {
    let mut problems = Vec::new();
    let calls = calls(entries);
    let runs = runs(entries, &mut problems);
    let count_calls = |outcome, player: Option<u64>| {
        calls.values().filter(|call| call.outcome == outcome && player.is_none_or(|it| it == call.player)).count()
    };

    // The count that each stored move has given its player.
    let mut stored = BTreeMap::new();
    for (player, profile) in (0..).zip(profiles) {
        let least = count_calls(Outcome::Acknowledged, Some(player));
        let most = least + count_calls(Outcome::Uncertain, Some(player));
        if !(least..=most).contains(&(profile.count as usize)) {
            problems.push(format!("player {player} has counted {} moves, not {least} to {most}", profile.count));
        }
        match history(profile, &runs) {
            Some(ids) => stored.extend(ids.into_iter().zip(1_u64..)),
            None => problems.push(format!("the moves of player {player} do not add up to {profile:?}")),
        }
    }

    let mut witnessed = BTreeSet::new();
    for entry in entries {
        let Event::Seen(observer, moved) = entry.event else { continue };
        if stored.get(&moved.id) != Some(&moved.count) {
            problems.push(format!("a {observer:?} on node {} has seen {moved:?}, which was lost", entry.node));
        }
        if observer == Observer::Witness && !witnessed.insert(moved.id) {
            problems.push(format!("a witness was told {moved:?} twice"));
        }
    }
    if !entries.iter().any(|entry| matches!(entry.event, Event::Seen(Observer::Subscriber, _))) {
        problems.push("no subscriber has seen a move".to_owned());
    }

    for (id, Call { player, sent_ms, outcome, error }) in &calls {
        let is_planned = planned.iter().any(|during| during.contains(sent_ms));
        let problem = match outcome {
            Outcome::NotRun if runs.contains_key(id) => "has run, but its caller was told that it had not",
            Outcome::NotRun | Outcome::Uncertain if is_planned => "has failed during a deploy or scaling",
            Outcome::Acknowledged if is_planned && !witnessed.contains(id) => "has never reached its witness",
            _ => continue,
        };
        problems.push(format!("move {id} of player {player}, sent at {sent_ms}, {problem} {error}"));
    }

    Audit {
        problems,
        acknowledged: count_calls(Outcome::Acknowledged, None),
        uncertain: count_calls(Outcome::Uncertain, None),
        stored: stored.len(),
        lost: runs.keys().filter(|id| !stored.contains_key(id)).count(),
    }
}

fn calls(entries: &[Entry]) -> BTreeMap<u64, Call> {
    let mut calls = BTreeMap::new();
    for entry in entries {
        let (id, outcome, error) = match &entry.event {
            &Event::Sent { player, id } => {
                let error = String::new();
                calls.insert(id, Call { player, sent_ms: entry.at_ms, outcome: Outcome::Uncertain, error });
                continue;
            }
            Event::Seen(Observer::Caller, moved) => (&moved.id, Outcome::Acknowledged, ""),
            Event::Failed { id, may_have_run: true, error } => (id, Outcome::Uncertain, error.as_str()),
            Event::Failed { id, may_have_run: false, error } => (id, Outcome::NotRun, error.as_str()),
            _ => continue,
        };
        let call = calls.get_mut(id).expect("a node prints a call before its outcome");
        call.outcome = outcome;
        error.clone_into(&mut call.error);
    }
    calls
}

fn runs(entries: &[Entry], problems: &mut Vec<String>) -> BTreeMap<u64, Run> {
    let mut runs = BTreeMap::new();
    for entry in entries {
        if let Event::Ran { player, id, previous, boost } = entry.event
            && runs.insert(id, Run { previous, boost }).is_some()
        {
            problems.push(format!("move {id} of player {player} has run twice"));
        }
    }
    runs
}

/// Returns the ids of a player's stored moves, oldest first, or `None` if those do not give the state's totals.
fn history(profile: &Profile, runs: &BTreeMap<u64, Run>) -> Option<Vec<u64>> {
    let mut ids = Vec::new();
    let mut boosts = 0;
    let mut id = profile.last;
    for _ in 0..profile.count {
        let run = runs.get(&id)?;
        ids.push(id);
        boosts += run.boost;
        id = run.previous;
    }
    ids.reverse();
    (id == 0 && boosts == profile.boosts).then_some(ids)
}

#[cfg(test)]
mod tests {
    use super::super::events::Moved;
    use super::*;

    /// Audits move 1, which is acknowledged, move 2, which a kill has lost, and move 3, which has taken its place.
    fn problems(more: Option<Event>, profile: Profile) -> String {
        let mut events = Vec::new();
        for (id, previous) in [(1, 0), (2, 1), (3, 1)] {
            events.extend([Event::Sent { player: 0, id }, Event::Ran { player: 0, id, previous, boost: 1 }]);
        }
        let first = Moved { player: 0, id: 1, count: 1 };
        events.extend([Event::Seen(Observer::Caller, first), Event::Seen(Observer::Subscriber, first)]);

        let entries: Vec<_> = events.into_iter().chain(more).map(|event| Entry { node: 0, at_ms: 0, event }).collect();
        check(&entries, &[profile], &[]).problems.join("\n")
    }

    #[test]
    fn a_lost_move_is_a_problem_only_if_somebody_has_seen_it() {
        let profile = || Profile { count: 2, last: 3, boosts: 2 };
        assert_eq!(problems(None, profile()), "");
        for observer in [Observer::Caller, Observer::Subscriber, Observer::Witness] {
            let seen = Event::Seen(observer, Moved { player: 0, id: 2, count: 2 });
            assert!(problems(Some(seen), profile()).contains("which was lost"));
        }
    }

    #[test]
    fn a_wrong_total_is_a_problem() {
        assert!(problems(None, Profile::default()).contains("has counted 0 moves, not 1 to 3"));
        assert!(problems(None, Profile { count: 3, last: 3, boosts: 2 }).contains("do not add up"));
        assert!(problems(None, Profile { count: 2, last: 3, boosts: 1 }).contains("do not add up"));
    }
}
