//! Keeps a busy durable actor from filling the event log. Each of its messages is an execution, and would otherwise log
//! its tags, its claim, its renewals and the release of its lease.

use crate::decision::ChangeSet;
use crate::event::{Fact, LeaseFact};
use crate::log::Notice;
use crate::state::PublicState;

/// Drops the routine events of actor messages without a journal. One that completes on its first attempt logs only its
/// completion.
pub fn thin_events(set: &mut ChangeSet) {
    let staged = set.changes.iter().filter_map(|change| Some((&change.old, change.new.as_ref()?.as_execution()?)));
    // `is_brief` is true for an actor's message without a journal.
    for (old, new) in staged.filter(|(_, new)| new.is_brief() && new.total_attempt_count <= 1) {
        let Some(at) = set.events.iter().position(|entry| entry.execution_id == new.id) else { continue };
        let entry = &mut set.events[at];
        // Only the tags of a new execution are dropped. A tag that is added later is still logged.
        entry.notices.retain(|notice| old.is_some() || !matches!(notice, Notice::TagAttached { .. }));
        entry.event.facts.retain(|fact| match fact {
            Fact::Lease { what: LeaseFact::Acquired { .. } | LeaseFact::Renewed, .. } => false,
            Fact::Lease { what: LeaseFact::Released { .. }, .. } => {
                new.vector().public_state() != PublicState::Completed
            }
            _ => true,
        });
        if entry.notices.is_empty() && entry.facts.is_empty() {
            set.events.remove(at);
        }
    }
}
