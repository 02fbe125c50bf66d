//! Implements `delete_actors` and `forget_reminder`, which change many actors of one name.
//!
//! Each actor is changed by its own command, so one rejection does not affect the others.

use super::live;
use super::order::submit_all;
use super::pages::{self, Cursor};
use super::states::{self, MAILBOXES_MAX};
use crate::engine::EngineHandle;
use futures::future::join_all;
use leasehold_contract::{
    DeleteActors, DescribeMailbox, EngineError, EngineResult, ForgetReminder, KeysChanged, ListActors, MailboxAddress,
    RefusedKey,
};
use leasehold_core::command::{ReadMailbox, RemoveActor, RemoveReminder};
use leasehold_core::ids::Namespace;
use uuid::Uuid;

/// The keys that change at once. A deletion loads the state of each.
const ROUND_KEYS: usize = 128;

/// Builds the query for the selected keys. An empty prefix is rejected, because it is usually an unset variable.
fn chosen(
    name: &str,
    namespace: Option<&Namespace>,
    prefix: Option<&str>,
    all: bool,
    cursor: Option<String>,
) -> EngineResult<ListActors> {
    MailboxAddress::check_name(name)?;
    if prefix == Some("") || prefix.is_some() == all {
        return Err(EngineError::invalid_input(
            "prefix: set either a non-empty key prefix, or `all` to select every key",
        ));
    }
    let mut list = ListActors::default();
    list.name = Some(name.to_owned());
    list.namespace = Some(namespace.cloned().unwrap_or_else(|| Namespace::new("default")));
    list.prefix = prefix.map(str::to_owned);
    list.cursor = cursor;
    list.limit = Some(MAILBOXES_MAX);
    Ok(list)
}

pub(crate) async fn delete_actors(engine: &EngineHandle, args: DeleteActors) -> EngineResult<KeysChanged> {
    let list = chosen(&args.name, args.namespace.as_ref(), args.prefix.as_deref(), args.all, args.cursor)?;
    let mut report = KeysChanged::default();
    let mut removals = Vec::new();
    let mut live_actors = Vec::new();
    let next = states::walk(engine, "delete_actors", &list, |mailbox, state| {
        let address = mailbox.address.clone();
        if mailbox.count > 0 {
            let reason = format!("{address} has open messages ({})", mailbox.count);
            report.refused.push(RefusedKey::new(address.key, reason));
        } else if mailbox.is_live() {
            live_actors.push(address);
        } else {
            removals.push(RemoveActor { address, if_version: state.map(|state| Uuid::from_u128(state.version)) });
        }
        std::ops::ControlFlow::Continue(())
    });
    report.next = next.await?;

    for round in removals.chunks(ROUND_KEYS) {
        let outcomes = if args.dry_run { vec![Ok(()); round.len()] } else { submit_all(engine, round.to_vec()).await };
        for (removal, outcome) in round.iter().zip(outcomes) {
            add_outcome(&mut report, &removal.address, outcome)?;
        }
    }
    for round in live_actors.chunks(ROUND_KEYS) {
        let removals = round.iter().map(|address| live::remove(engine, address.clone()));
        let outcomes = if args.dry_run { vec![Ok(()); round.len()] } else { join_all(removals).await };
        for (address, outcome) in round.iter().zip(outcomes) {
            add_outcome(&mut report, address, outcome)?;
        }
    }
    Ok(report)
}

/// Lists a key as deleted or as refused. Returns any other error.
fn add_outcome(report: &mut KeysChanged, address: &MailboxAddress, outcome: EngineResult<()>) -> EngineResult<()> {
    let key = address.key.clone();
    match outcome {
        Ok(()) => report.keys.push(key),
        Err(EngineError::Validation { detail, .. }) => report.refused.push(RefusedKey::new(key, detail)),
        Err(error) => return Err(error),
    }
    Ok(())
}

pub(crate) async fn forget_reminder(engine: &EngineHandle, args: ForgetReminder) -> EngineResult<KeysChanged> {
    const OP: &str = "forget_reminder";
    let mut report = KeysChanged::default();
    let mailboxes = if args.key.is_some() == (args.all || args.prefix.is_some()) {
        return Err(EngineError::invalid_input("key: set exactly one of `key`, `prefix` and `all`"));
    } else if let Some(key) = &args.key {
        let address = DescribeMailbox::new(&args.name, key).in_namespace(args.namespace).address()?;
        vec![engine.router.submit(ReadMailbox { address, with_state: false }).await?.mailbox]
    } else {
        let list = chosen(&args.name, args.namespace.as_ref(), args.prefix.as_deref(), args.all, args.cursor)?;
        let (found, next) = pages::page(engine, OP, &list).await?;
        report.next = next.as_ref().map(Cursor::cursor);
        found.into_iter().map(|(_, mailbox)| mailbox).collect()
    };

    let removals: Vec<_> = mailboxes
        .iter()
        .filter(|mailbox| mailbox.reminders.iter().any(|reminder| reminder.name == args.reminder))
        .map(|mailbox| RemoveReminder { address: mailbox.address.clone(), name: args.reminder.clone() })
        .collect();

    for round in removals.chunks(ROUND_KEYS) {
        let outcomes =
            if args.dry_run { vec![Ok(true); round.len()] } else { submit_all(engine, round.to_vec()).await };
        for (removal, existed) in round.iter().zip(outcomes) {
            report.keys.extend(existed?.then(|| removal.address.key.clone()));
        }
    }
    Ok(report)
}
