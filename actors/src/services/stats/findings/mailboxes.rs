//! Finds the mailboxes that are paused, or whose first message (the front) does not finish.
//!
//! Such mailboxes have a `StuckMailbox` marker, so the others are not read. Those with the same name and the same
//! trouble are combined into one finding.

use super::wording::{counted, finding, rough};
use super::{OP, Scope, records};
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};
use leasehold_core::explain::{Cause, command_line, mailbox_pause};
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::mailbox::{Mailbox, StuckMailbox};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey, RecordKind};
use leasehold_core::search::{headline, shown_error};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The reason for which a mailbox stands still.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    /// A message of this kind has failed, and has paused the mailbox. Such a message is called its *poison*.
    Poison { kind: Option<String> },
    /// An operator has paused it.
    Paused,
    /// Its first message, of this kind and in this state, does not finish.
    Stuck { kind: String, state: &'static str },
}

/// The mailboxes of one name with one trouble.
struct Group {
    /// The number of mailboxes.
    count: u64,
    /// The number of messages in all of them.
    messages: u64,
    /// The one that has stood still for the longest time.
    oldest: Arc<Mailbox>,
    /// The last error of the message that blocks the oldest mailbox.
    error: Option<String>,
}

type Groups = BTreeMap<(Namespace, String, Trouble), Group>;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let engine = scope.engine;
    let (parts, mut page) = records::scan::<StuckMailbox>(scope, RecordKind::StuckMailbox, "stuck mailboxes").await?;
    let mut groups = Groups::new();
    for (index, stuck) in (0..engine.partition_count()).zip(parts) {
        let own = stuck.iter().filter(|one| scope.covers(&one.address.namespace));
        let keys: Vec<_> = own.map(|one| one.address.record_key(RecordKind::Mailbox)).collect();
        let records = engine.read(OP, Partition::flow(index), &keys).await?;
        let mailboxes: Vec<_> = records.iter().flatten().filter_map(Record::named::<Mailbox>).collect();

        // Read the message that blocks each mailbox. A mailbox without one has no entry in `records`.
        let keys: Vec<_> =
            mailboxes.iter().filter_map(|one| Some(RecordKey::Execution(culprit(one)?.uuid()))).collect();
        let mut records = engine.read(OP, Partition::flow(index), &keys).await?.into_iter();
        for mailbox in mailboxes {
            let record = culprit(&mailbox).and_then(|_| records.next()?);
            add(&mut groups, mailbox, record.as_ref().and_then(Record::as_execution).map(|message| &**message));
        }
    }
    let now = engine.env.time.now();
    page.items.extend(groups.into_iter().map(|((_, _, trouble), group)| describe(trouble, &group, now)));
    Ok(page)
}

/// Returns the message that holds the others up.
fn culprit(mailbox: &Mailbox) -> Option<ExecutionId> {
    mailbox.poison().or_else(|| mailbox.front())
}

/// Counts a mailbox, unless it has moved on since its list was read.
fn add(groups: &mut Groups, mailbox: Arc<Mailbox>, message: Option<&Execution>) {
    let trouble = match (&mailbox.pause, message) {
        _ if mailbox.stuck_since.is_none() => return,
        (Some(pause), _) if pause.poison.is_some() => {
            Trouble::Poison { kind: message.map(|one| one.spec.kind.to_string()) }
        }
        (Some(_), _) => Trouble::Paused,
        (None, Some(front)) => {
            let state = Cause::of(front).map_or(front.vector().public_state().as_str(), Cause::as_str);
            Trouble::Stuck { kind: front.spec.kind.to_string(), state }
        }
        (None, None) => return,
    };
    let cause = (mailbox.address.namespace.clone(), mailbox.address.name.clone(), trouble);
    let group =
        groups.entry(cause).or_insert_with(|| Group { count: 0, messages: 0, oldest: mailbox.clone(), error: None });
    group.count += 1;
    group.messages += mailbox.count;
    if mailbox.stuck_since <= group.oldest.stuck_since {
        group.error = message.and_then(shown_error).map(|error| headline(error).to_owned());
        group.oldest = mailbox;
    }
}

/// Builds the finding for one group, with a command that resumes or explains its mailboxes.
fn describe(trouble: Trouble, group: &Group, now: TimestampMs) -> Finding {
    let Group { count, oldest, .. } = group;
    let address = &oldest.address;
    let is_one = *count == 1;
    let which =
        if is_one { format!("the mailbox {address}") } else { format!("{count} mailboxes of {}", address.name) };
    let messages = counted(group.messages, "message", "messages");
    let held = if is_one {
        format!("It holds {messages}.")
    } else {
        format!("They hold {messages}. The oldest is {address}.")
    };
    let error = group.error.as_ref().map_or_default(|error| format!(" Last error: {error}"));

    // Builds the finding for paused mailboxes. `options` go into the command that resumes several at once.
    let paused = |severity, summary, options: &[&str]| {
        let mut found = Finding::new(Cause::MailboxPaused.as_str(), severity, summary);
        found.detail = format!("{held}{error}");
        found.command = if is_one {
            mailbox_pause(oldest).and_then(|pause| pause.command)
        } else {
            Some(resume_all(oldest, options))
        };
        found
    };

    let mut found = match &trouble {
        Trouble::Poison { kind } => {
            let by = if is_one { "A failed message has" } else { "Failed messages have" };
            let only = kind.as_ref().map(|kind| format!("--kind={kind}"));
            let options: Vec<_> = ["--retry"].into_iter().chain(only.as_deref()).collect();
            paused(Severity::Failure, format!("{by} paused {which}."), &options)
        }
        Trouble::Paused => paused(Severity::Warning, format!("An operator has paused {which}."), &[]),
        Trouble::Stuck { kind, state } => {
            let age = rough(oldest.stuck_since.map_or(0, |since| now.since(since)));
            let state = state.replace('_', " ");
            let (summary, detail) = if is_one {
                (
                    format!("The mailbox {address} has been stuck for {age}."),
                    format!("{held} The first message is {kind} ({state}).{error}"),
                )
            } else {
                let skip = resume_all(oldest, &["--skip", &format!("--kind={kind}")]);
                let detail =
                    format!("{held} The first message in each is {kind} ({state}). `{skip}` cancels them.{error}");
                (format!("{which} have been stuck for up to {age}."), detail)
            };
            let front = oldest.front().map_or_default(|id| id.plain());
            finding("mailbox_stuck", Severity::Warning, summary, detail, &["explain", &front])
        }
    };

    found.count = *count;
    found.kind = match trouble {
        Trouble::Poison { kind } => kind,
        Trouble::Paused => None,
        Trouble::Stuck { kind, .. } => Some(kind),
    };
    found.namespace = Some(address.namespace.clone());
    found.subject = Some(address.to_string());
    found.execution_id = culprit(oldest);
    found
}

/// Returns the command that resumes all mailboxes with the name and the namespace of one.
fn resume_all(mailbox: &Mailbox, options: &[&str]) -> String {
    let address = &mailbox.address;
    let namespace = format!("--namespace={}", address.namespace);
    let mut words = [&["actor", "resume", "--all"], options].concat();
    words.extend((address.namespace.as_str() != "default").then_some(namespace.as_str()));
    words.extend(address.name.starts_with('-').then_some("--"));
    words.push(&address.name);
    command_line(&words)
}
