//! Judges the delivery and the order of the letters that actors send through their outboxes and their clients.

use super::{EXPOSED, Judge};
use crate::sim::live::history::Event;
use std::collections::{BTreeMap, BTreeSet};

impl Judge<'_> {
    pub(super) fn letters(&mut self) {
        let mut received = BTreeSet::new();
        // For each sending key and witness, the newest letter that has arrived, and the instance that has sent it.
        let mut newest: BTreeMap<(&str, &str), (u64, u64)> = BTreeMap::new();
        for found @ (at, event) in self.events {
            let Event::Received { letter, instance: receiver } = *event else { continue };
            self.require(received.insert(letter), "A letter runs at most once", found);
            self.count("letter_received");

            let (sent_at, Event::Sent { instance, witness, .. }) = self.events[letter as usize] else { unreachable!() };
            let Event::Started { key, .. } = self.events[instance as usize].1 else { unreachable!() };
            let newest = newest.entry((key, witness)).or_insert((letter, instance));
            // Only a takeover of the sender or of the witness changes the order, and that starts a new instance.
            let has_restarted = newest.1 != instance || receiver > letter;
            let is_in_order = newest.0 <= letter || has_restarted && self.is_troubled(sent_at, *at);
            self.require(is_in_order, "Letters to one address keep their order", found);
            *newest = (letter, instance).max(*newest);
        }

        let commits = self.commits();
        for (letter, found @ (at, event)) in (0..).zip(self.events) {
            let Event::Sent { last, .. } = *event else { continue };
            // A letter is dropped together with the update that it shows.
            let is_due = last.is_none_or(|last| commits.contains_key(&last)) && !self.has_fault(*at, *at + EXPOSED);
            self.require(!is_due || received.contains(&letter), "Only a fault loses a letter", (letter, found));
        }
    }
}
