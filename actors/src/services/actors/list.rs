//! Implements `list_actors`. It reads the actors' states only if the caller asks for details, or filters by the states.

use super::pages::{Cursor, page};
use super::states::{self, MAILBOXES_MAX};
use crate::engine::EngineHandle;
use crate::services::limits::pages::page_limit;
use leasehold_contract::{ActorPage, EngineResult, ListActors, MailboxView};
use leasehold_core::mailbox::{ActorState, Mailbox};
use leasehold_core::time::{Rfc3339, TimestampMs};

pub(crate) async fn list_actors(engine: &EngineHandle, args: ListActors) -> EngineResult<ActorPage> {
    const OP: &str = "list_actors";
    let mut listed = ActorPage::default();
    if args.details || args.filters_states() {
        let limit = page_limit(args.limit)?;
        let now = engine.env.time.now();
        // A condition on states may reject most mailboxes, so read as many as one call allows.
        let mut wide = args.clone();
        wide.limit = Some(if args.filters_states() { MAILBOXES_MAX } else { limit });
        let next = states::walk(engine, OP, &wide, |mailbox, state| {
            if !args.filters_states() || state.is_some_and(|state| matches(&args, mailbox, state, now)) {
                let mut view = MailboxView::of(mailbox);
                view.changed_at = state.and_then(ActorState::changed_at).map(Rfc3339);
                view.state_bytes = state.map(|state| state.json.bytes().len() as u64);
                view.schema = state.map(|state| state.schema);
                listed.items.push(view);
            }
            states::until(listed.items.len() == limit as usize)
        });
        listed.next = next.await?;
    } else {
        let (found, next) = page(engine, OP, &args).await?;
        listed.items.extend(found.iter().map(|(_, mailbox)| MailboxView::of(mailbox)));
        listed.next = next.as_ref().map(Cursor::cursor);
    }

    // Hide the live actors that have stored no state. Their record exists only to reject the writes of an earlier
    // instance.
    listed.items.retain(|view| view.has_state || !view.is_live);
    listed
        .items
        .sort_by(|one, other| (&one.namespace, &one.name, &one.key).cmp(&(&other.namespace, &other.name, &other.key)));
    Ok(listed)
}

/// Returns true if a state meets the query's conditions. A state without a change time counts as idle for long enough.
fn matches(args: &ListActors, mailbox: &Mailbox, state: &ActorState, now: TimestampMs) -> bool {
    args.idle_ms.is_none_or(|idle| mailbox.count == 0 && state.changed_at().is_none_or(|at| now.since(at) >= idle))
        && args.min_bytes.is_none_or(|least| state.json.bytes().len() as u64 >= least)
        && args.schema_below.is_none_or(|schema| state.schema < schema)
}
