//! Explains why an execution waits for a [mailbox](crate::mailbox), or for a child in another partition. Each reason is
//! a `Blocker`, with a sentence for the operator and usually a command that helps.
//!
//! Only the message at the front of a mailbox can run, and a message that fails permanently can pause the whole
//! mailbox.

use super::{Blocker, Cause, ENGINE, Explanation, OPERATOR, Tree, WORKER, command_line};
use crate::mailbox::{Mailbox, MailboxAddress};
use crate::record::Execution;

/// Returns a call of `leasehold actor` for an address.
pub fn actor_command(words: &[&str], address: &MailboxAddress) -> String {
    let namespace = format!("--namespace={}", address.namespace);
    let shown = address.to_string();
    let mut words = [&["actor"][..], words].concat();
    words.extend((address.namespace.as_str() != "default").then_some(namespace.as_str()));
    // Without `--`, the command line would read an address that starts with a dash as an option.
    words.extend(shown.starts_with('-').then_some("--"));
    words.push(&shown);
    command_line(&words)
}

/// Returns the pause of a mailbox, with the command that ends it.
pub fn mailbox_pause(mailbox: &Mailbox) -> Option<Blocker> {
    let pause = mailbox.pause.as_ref()?;
    let address = &mailbox.address;
    let (detail, words): (_, &[&str]) = match pause.poison.map(|id| id.plain()) {
        Some(id) => (
            format!("mailbox {address} is paused until its failed message {id} is retried or skipped"),
            &["resume", "--retry"],
        ),
        None => (format!("an operator has paused mailbox {address}"), &["resume"]),
    };
    let blocker = Blocker::new(Cause::MailboxPaused, OPERATOR, detail).because(pause.reason.as_deref());
    Some(Blocker { command: Some(actor_command(words, address)), ..blocker })
}

/// Returns the blockers of a message that waits behind the *front* (the first message of its mailbox), or for a pause.
pub(super) fn behind(execution: &Execution, tree: &Tree) -> Vec<Blocker> {
    let mut found = Vec::new();
    if let Some((mailbox, front)) = tree.mailbox.as_ref().zip(tree.front.as_ref()) {
        // The details of the front may describe a lane or a limit that the caller must not see.
        let causes: Vec<_> = front.blockers.iter().map(|blocker| blocker.cause.as_str()).collect();
        let state = if causes.is_empty() { front.state.to_string() } else { causes.join(", ") };
        let id = front.execution_id.plain();
        let place = mailbox.first.iter().position(|queued| *queued == execution.id);
        let place = place.map_or_else(|| "one".to_owned(), |place| format!("number {}", place + 1));
        let detail = format!(
            "it is {place} of {} messages in mailbox {}, behind the first message {id} ({state})",
            mailbox.count, mailbox.address
        );
        found.push(Blocker::new(Cause::BehindInMailbox, WORKER, detail).help(&["explain", &id]));
    }

    found.extend(tree.mailbox.as_deref().and_then(mailbox_pause));
    if found.is_empty() {
        found.push(Blocker::new(Cause::BehindInMailbox, ENGINE, "it waits for its turn in its mailbox"));
    }
    found
}

/// Warns if the execution's failure has paused its mailbox. If it waits for children, also says which actor it has
/// asked, and which child is still in transit between partitions.
pub(super) fn add(execution: &Execution, tree: &Tree, explanation: &mut Explanation) {
    let poisoned = tree.mailbox.as_deref().filter(|mailbox| mailbox.poison() == Some(execution.id));
    explanation.warnings.extend(poisoned.and_then(mailbox_pause));

    let is_for_children = |blocker: &&mut Blocker| blocker.cause == Cause::WaitsForChildren.as_str();
    let Some(waits) = explanation.blockers.iter_mut().find(is_for_children) else { return };
    if let Some((id, address)) = &tree.asked {
        waits.detail.extend(["; it is waiting for a reply from ", &address.to_string()]);
        waits.command = Some(command_line(&["explain", &id.plain()]));
    }
    explanation.blockers.extend(tree.in_transit.map(|id| {
        let detail = format!(
            "the request to start its child {}, or that child's result, is still in transit between partitions",
            id.plain()
        );
        Blocker::new(Cause::ChildInTransit, ENGINE, detail).help(&["doctor"])
    }));
}
