//! Measures the time from a kill to the takeover, and checks that the players on the other nodes kept answering.

use super::events::{Entry, Event, Observer};
use super::game::witness_of;
use crate::Fallible;
use std::collections::BTreeMap;

/// The node on which each player and each witness has last run a method.
#[derive(Default)]
pub struct Homes {
    pub players: BTreeMap<u64, usize>,
    witnesses: BTreeMap<u64, usize>,
}

impl Homes {
    pub fn before(entries: &[Entry], before_ms: i64) -> Self {
        let mut earlier: Vec<_> = entries.iter().filter(|entry| entry.at_ms < before_ms).collect();
        earlier.sort_by_key(|entry| entry.at_ms);

        let mut homes = Self::default();
        for entry in earlier {
            match entry.event {
                Event::Ran { player, .. } => homes.players.insert(player, entry.node),
                Event::Seen(Observer::Witness, moved) => homes.witnesses.insert(witness_of(moved.id), entry.node),
                _ => None,
            };
        }
        homes
    }
}

/// The effects of one kill. The counts cover the calls to players on other nodes in the first half of the outage.
pub struct Outage {
    /// The time until the last of the dead node's players has answered again.
    pub length_ms: i64,
    /// Calls that were answered before the takeover, although their witness was on the dead node.
    pub told_the_dead: usize,
    /// Calls that were not answered before the takeover.
    pub stalled: usize,
}

pub fn check(entries: &[Entry], victim: usize, killed_ms: i64) -> Fallible<Outage> {
    let homes = Homes::before(entries, killed_ms);
    let was_killed = |player| homes.players.get(&player) == Some(&victim);
    let later = || entries.iter().filter(|entry| entry.node != victim && entry.at_ms >= killed_ms);

    let mut replies_ms = BTreeMap::new();
    for entry in later() {
        if let Event::Seen(Observer::Caller, moved) = entry.event {
            replies_ms.insert(moved.id, entry.at_ms);
        }
    }
    let mut returns_ms = BTreeMap::new();
    for entry in later() {
        if let Event::Ran { player, id, .. } = entry.event
            && was_killed(player)
            && let Some(&reply_ms) = replies_ms.get(&id)
        {
            let first_ms = returns_ms.entry(player).or_insert(reply_ms);
            *first_ms = reply_ms.min(*first_ms);
        }
    }
    let (Some(&takeover_ms), Some(&end_ms)) = (returns_ms.values().min(), returns_ms.values().max()) else {
        return Err("no player of the killed node has answered again".into());
    };

    let mut outage = Outage { length_ms: end_ms - killed_ms, told_the_dead: 0, stalled: 0 };
    for entry in later().filter(|entry| entry.at_ms < killed_ms.midpoint(takeover_ms)) {
        if let Event::Sent { player, id } = entry.event
            && !was_killed(player)
        {
            if replies_ms.get(&id).is_none_or(|reply_ms| *reply_ms >= takeover_ms) {
                outage.stalled += 1;
            } else if homes.witnesses.get(&witness_of(id)) == Some(&victim) {
                outage.told_the_dead += 1;
            }
        }
    }
    Ok(outage)
}
