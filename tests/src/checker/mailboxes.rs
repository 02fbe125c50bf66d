//! Checks mailboxes against their messages, states and timers, in both directions.

use super::contents::{Contents, answer, listed};
use super::{Report, Rule};
use leasehold_actors::mailbox_flaw;
use leasehold_backend::Backend;
use leasehold_core::mailbox::{Mailbox, MailboxAddress, StuckMailbox};
use leasehold_core::partition::Partition;
use leasehold_core::record::Timer;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns true for the timer of a reminder, or of the look at a front.
pub fn is_of_mailbox(timer: &Timer) -> bool {
    timer.name.get(16..).is_some_and(|name| name.starts_with(b"mailbox"))
}

/// Checks a partition with these timers.
pub async fn check(backend: &dyn Backend, contents: &Contents, timers: &[Arc<Timer>], report: &mut Report) {
    let mailboxes = listed::<Mailbox>(backend, contents.partition, report).await;
    let (mut unsettled, mut dates) = (BTreeMap::<MailboxAddress, u64>::new(), 0);
    for execution in contents.executions.values().map(|stored| &stored.execution) {
        let Ok(Some(message)) = execution.message() else { continue };
        // The replay of a failed undo unwinds a message again, after it has left its mailbox.
        let unwinds = message.page.is_some() && matches!(execution.is_settled(), Ok(false));
        let is_open = unwinds || !execution.vector().is_terminal();
        let is_outside = execution.retries_outside() && !execution.is_behind_in_mailbox() && execution.lease.is_none();
        report.ensure(
            is_open == message.page.is_some() || (is_open && is_outside),
            execution.id,
            Rule::Mailbox,
            || format!("{message:?}"),
        );
        *unsettled.entry(message.address).or_default() += u64::from(is_open && message.page.is_some());
    }
    let mut flaws = Vec::new();
    for mailbox in &mailboxes {
        let flaw = answer(mailbox_flaw(backend, Partition::flow(contents.partition), mailbox).await, "load", report);
        flaws.extend(flaw.map(|flaw| format!("{flaw}: {mailbox:?}")));
        unsettled.entry(mailbox.address.clone()).and_modify(|open| *open = open.saturating_sub(mailbox.count));
        dates +=
            mailbox.reminders.iter().filter(|one| one.due_at.is_some()).count() + usize::from(mailbox.look.is_some());
    }
    unsettled.retain(|_, open| *open > 0);
    flaws.extend(unsettled.iter().map(|(address, open)| format!("{address} does not list {open} of its messages")));
    if timers.iter().filter(|timer| is_of_mailbox(timer)).count() > dates {
        flaws.push(format!("mailboxes have {dates} dates, and more timers"));
    }
    let stuck = listed::<StuckMailbox>(backend, contents.partition, report).await;
    if !stuck.iter().map(|one| (**one).clone()).eq(mailboxes.iter().filter_map(|one| one.stuck())) {
        flaws.push(format!("other mailboxes are listed as stuck: {stuck:?}"));
    }
    for flaw in flaws {
        report.add(None, Rule::Mailbox, flaw);
    }
}
