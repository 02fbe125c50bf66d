//! Implements `check_mailboxes`, which compares mailboxes with their messages, states and timers.
//!
//! The records of one mailbox are not read from one snapshot, so a concurrent change can look like damage. A flaw is
//! therefore reported only if a second read finds it too, and the mailbox has not changed.

use super::pages::{Cursor, page};
use crate::engine::EngineHandle;
use leasehold_backend::{Backend, StoreError, StoreResult};
use leasehold_contract::{CheckMailboxes, EngineResult, IndexFlaw, IndexFlawKind, IndexReconciled, ListActors};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{Mailbox, MailboxPage};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, Record, RecordKey, RecordKind, Timer};
use std::collections::BTreeSet;

const OP: &str = "check_mailboxes";
/// A page ends once its mailboxes contain this many messages.
const MESSAGES_MAX: u64 = 10_000;

pub(crate) async fn check_mailboxes(engine: &EngineHandle, args: CheckMailboxes) -> EngineResult<IndexReconciled> {
    let mut range = ListActors::default();
    let mut outcome = IndexReconciled::default();
    let mut messages = 0;
    range.cursor = args.cursor;
    range.limit = args.limit;
    let (found, mut next) = page(engine, OP, &range).await?;
    for (partition, mailbox) in found {
        let home = Partition::flow(partition);
        let address = &mailbox.address;
        outcome.processed += 1;
        if let Some(flaw) = flaw_of(engine, home, &mailbox).await?
            && flaw_of(engine, home, &mailbox).await?.as_ref() == Some(&flaw)
            && engine.load_named::<Mailbox>(OP, home, mailbox.key()).await?.as_ref() == Some(&mailbox)
        {
            tracing::warn!(
                ?address,
                flaw,
                "a mailbox is damaged; this check cannot repair it, so the actor's messages may be stuck"
            );
            let place = format!("the mailbox {address} of {} ({flaw})", address.namespace);
            outcome.flaws.push(IndexFlaw::new(IndexFlawKind::Damaged, place, None, false));
        }

        messages += mailbox.count;
        if messages >= MESSAGES_MAX {
            next = Some(Cursor::after(partition, address));
            break;
        }
    }
    outcome.next = next.as_ref().map(Cursor::cursor);
    Ok(outcome)
}

async fn flaw_of(engine: &EngineHandle, home: Partition, mailbox: &Mailbox) -> EngineResult<Option<String>> {
    match mailbox_flaw(&*engine.env.backend, home, mailbox).await {
        Err(StoreError::Corrupt(error)) => Ok(Some(error.to_string())),
        other => other.map_err(engine.store_failed(OP)),
    }
}

/// Returns true for an open message that its mailbox does not list, so that it would never run.
pub(crate) async fn is_unlisted(engine: &EngineHandle, execution: &Execution) -> EngineResult<bool> {
    let Some(link) = execution.message()?.filter(|_| !execution.vector().is_terminal()) else { return Ok(false) };
    let keys =
        [link.address.record_key(RecordKind::Mailbox), MailboxPage::key_of(&link.address, link.page.unwrap_or(0))];
    let records = engine.read(OP, execution.id.home(), &keys).await?;
    let Some(mailbox) = records.iter().flatten().find_map(Record::named::<Mailbox>) else { return Ok(true) };
    let page = records.iter().flatten().find_map(Record::named::<MailboxPage>);
    Ok(!mailbox.first.contains(&execution.id) && page.is_none_or(|page| !page.ids.contains(&execution.id)))
}

/// Returns the first contradiction between a mailbox and the records that it names.
///
/// # Errors
///
/// Those of the store.
pub async fn mailbox_flaw(store: &dyn Backend, home: Partition, mailbox: &Mailbox) -> StoreResult<Option<String>> {
    let (keys, expected): (Vec<_>, Vec<_>) = companions(mailbox).into_iter().unzip();
    for (record, (exists, what)) in store.load(home, &keys, &[]).await?.records.iter().zip(expected) {
        if record.is_some() != exists {
            return Ok(Some(format!("{what} is {}", if exists { "missing" } else { "left over" })));
        }
    }

    // Follow the list of messages. The first ones are in the mailbox's own record, and the rest in linked pages.
    // `number` is the page that `ids` came from.
    let mut ids = mailbox.first.clone();
    let mut number = None;
    let mut seen = BTreeSet::new();
    let mut next = mailbox.pages.map(|(first, _)| first);
    while !ids.is_empty() {
        let keys: Vec<_> = ids.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
        let records = store.load(home, &keys, &[]).await?.records;
        for (&id, record) in ids.iter().zip(records) {
            let flaw = if seen.insert(id) {
                message_flaw(mailbox, id, number, record.as_ref())
            } else {
                Some("is listed twice")
            };
            if let Some(flaw) = flaw {
                return Ok(Some(format!("{} {flaw}", id.plain())));
            }
        }

        let Some(wanted) = next else { break };
        let loaded = store.load(home, &[MailboxPage::key_of(&mailbox.address, wanted)], &[]).await?;
        let page = loaded.records.iter().flatten().find_map(Record::named::<MailboxPage>);
        let Some(page) = page.filter(|page| number.is_none_or(|before| before == page.previous)) else {
            return Ok(Some(format!("page {wanted} is missing or out of order")));
        };
        ids.clone_from(&page.ids);
        number = next;
        next = mailbox.pages.filter(|(_, last)| *last != wanted).map(|_| page.next);
    }

    // These checks need the complete list.
    let flaws = [
        (seen.len() as u64 != mailbox.count, "its message count is wrong"),
        (mailbox.is_empty(), "it is empty, but its record still exists"),
        (mailbox.pause.is_some() && mailbox.stuck_since.is_none(), "it is paused, but not listed as stuck"),
        (
            mailbox.reminders.iter().filter_map(|one| one.message).any(|id| !seen.contains(&id)),
            "a reminder has lost its message",
        ),
    ];
    Ok(flaws.into_iter().find_map(|(is_flawed, flaw)| is_flawed.then(|| flaw.to_owned())))
}

/// Returns the keys of the other records of a mailbox, each with whether it must exist, and its name for people.
fn companions(mailbox: &Mailbox) -> Vec<(RecordKey, (bool, &'static str))> {
    let mut all = vec![
        (mailbox.address.record_key(RecordKind::ActorState), (mailbox.has_state, "its state")),
        (mailbox.address.record_key(RecordKind::StuckMailbox), (mailbox.stuck_since.is_some(), "its stuck marker")),
    ];

    // Each due time of a reminder has a timer. The mailbox has at most one more, with an empty name: for its next check
    // whether it is stuck (`look`), or else for its expiry.
    let reminders = mailbox.reminders.iter().filter_map(|one| Some((one.due_at?, one.name.as_str())));
    let own = mailbox.look.map(|(at, _)| at).or_else(|| mailbox.expires_at());
    let timers = reminders.chain(own.map(|at| (at, "")));
    all.extend(timers.map(|(at, name)| (Timer::key_of(at, &mailbox.timer_name(name)), (true, "a timer"))));
    all.extend(mailbox.poison().map(|id| (RecordKey::Execution(id.uuid()), (true, "its failed message"))));
    all
}

/// Checks one listed message. `page` is `None` if the mailbox's own record lists it.
fn message_flaw(
    mailbox: &Mailbox,
    id: ExecutionId,
    page: Option<u64>,
    record: Option<&Record>,
) -> Option<&'static str> {
    let Some(execution) = record.and_then(Record::as_execution) else { return Some("is missing") };
    let is_linked = matches!(execution.message(), Ok(Some(link))
        if link.address == mailbox.address && link.page.is_some() && (page.is_none() || page == link.page));
    // Only the first message may run. In a paused mailbox, it may do so only if it is already unblocked (`is_free`).
    let may_run = (mailbox.is_free || mailbox.pause.is_none()) && mailbox.front() == Some(id);
    if !is_linked {
        Some("has no link to the mailbox")
    } else if execution.vector().is_terminal() {
        (!matches!(execution.is_settled(), Ok(false))).then_some("has finished, but is still listed")
    } else if may_run {
        (execution.is_behind_in_mailbox() && !execution.may_end_unrun())
            .then_some("is the first message, but still waits for its turn")
    } else {
        (!execution.is_behind_in_mailbox()).then_some("can run before its turn")
    }
}
