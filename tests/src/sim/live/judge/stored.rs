//! Judges stored state by the commits that the store has applied.
//!
//! Nothing shows an entry before its commit, and no commit removes an entry or adds one twice. Together, these mean
//! that no acknowledged update is lost or applied twice.

use super::{EXPOSED, Judge};
use crate::sim::live::history::{Answer, Entry, Event};
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest time from the end of a method to its reply, without a fault. It is shorter than a slow method.
const REPLY_WITHIN: Duration = Duration::from_millis(2500);

impl Judge<'_> {
    /// Returns the position of the commit of each entry that was ever stored.
    pub(super) fn commits(&self) -> BTreeMap<Entry, u64> {
        let mut commits = BTreeMap::new();
        for (position, (_, event)) in (0..).zip(self.events) {
            if let Event::Committed { added, .. } = event {
                for entry in added {
                    commits.entry(*entry).or_insert(position);
                }
            }
        }
        commits
    }

    pub(super) fn stored(&mut self) {
        let commits = self.commits();
        // For each key, the newest instance that has read its book.
        let mut readers: BTreeMap<&str, u64> = BTreeMap::new();
        for (position, found @ (at, event)) in (0..).zip(self.events) {
            let is_durable = |last: Option<Entry>| {
                last.is_none_or(|last| commits.get(&last).is_some_and(|commit| *commit < position))
            };
            match *event {
                Event::Shown { way, last } => {
                    self.require(is_durable(last), "Nothing shows an update before it is durable", found);
                    self.count(way);
                }
                Event::Loaded { instance, last } => {
                    let Event::Started { key, .. } = self.events[instance as usize].1 else { unreachable!() };
                    let is_current =
                        last.map(|last| commits.get(&last)) >= self.last_commit(key, instance).as_ref().map(Some);
                    self.require(is_durable(last) && is_current, "A start reads the stored value", found);
                    readers.entry(key).and_modify(|reader| *reader = instance.max(*reader)).or_insert(instance);
                }
                Event::Committed { key, ref removed, ref added } => {
                    self.require(removed.is_empty(), "No stored update is lost", found);
                    let is_new =
                        |(index, entry): (usize, &Entry)| commits[entry] == position && !added[..index].contains(entry);
                    self.require(added.iter().enumerate().all(is_new), "No update is stored twice", found);
                    self.commit(found, added, readers.get(key).copied());
                }
                Event::Updated { instance: Some(_), is_partial, .. } if !commits.contains_key(&position) => {
                    let is_excused = is_partial || self.is_troubled(*at, *at + EXPOSED);
                    self.require(is_excused, "Only a crash or a takeover loses an update", (position, found));
                    self.count(if is_partial { "rolled_back" } else { "update_lost" });
                }
                _ => {}
            }
        }
        self.replies();
    }

    /// Returns the position of the last commit that has added to a key's book before this position.
    fn last_commit(&self, key: &str, before: u64) -> Option<u64> {
        let adds = |event: &Event| matches!(event, Event::Committed { key: own, added, .. } if *own == key && !added.is_empty());
        self.events[..before as usize].iter().rposition(|(_, event)| adds(event)).map(|position| position as u64)
    }

    /// Judges the entries that one commit adds. `reader` is the newest instance that has read the book.
    fn commit(&mut self, found: &(Duration, Event), added: &[Entry], reader: Option<u64>) {
        // The previous entry, if it needs another to complete it.
        let mut partial = None;
        let mut methods = 0;
        for entry in added {
            let Event::Updated { instance, completes, is_partial } = self.events[*entry as usize].1 else {
                unreachable!("an entry is the position of its update")
            };
            self.require(completes == partial, "A method's changes commit together", found);
            self.require(instance.is_none() || instance >= reader, "A start fences out the earlier instances", found);
            partial = is_partial.then_some(*entry);
            methods += u32::from(!is_partial);
            if instance.is_none() {
                self.count("edit_stored");
            }
        }
        self.require(partial.is_none(), "A method's changes commit together", found);
        if methods > 1 {
            self.count("commit_shared");
        }
    }

    /// Judges the time for which replies are held.
    fn replies(&mut self) {
        let mut returned = BTreeMap::new();
        for found @ (at, event) in self.events {
            match *event {
                Event::Returned { call } => {
                    returned.insert(call, *at);
                }
                Event::Answered { call, answer: Answer::Replied, .. } => {
                    let Some(since) = returned.remove(&call) else { continue };
                    let is_prompt = *at <= since + REPLY_WITHIN || self.has_fault(since, *at);
                    self.require(is_prompt, "A reply waits only for its commit", found);
                }
                _ => {}
            }
        }
    }
}
