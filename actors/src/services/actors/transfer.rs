//! Implements `export_actors` and `import_actors`, which copy the states of durable and live actors.
//!
//! An export contains only states. It counts the reminders, messages and pauses that it leaves out. An import reads
//! each stored state, and writes the new one only if the version is still the same.

use super::live;
use super::order::submit_all;
use super::states::{self, MAILBOXES_MAX};
use crate::engine::EngineHandle;
use futures::future::join_all;
use leasehold_contract::{
    ActorExport, ActorSnapshot, ActorsImported, EngineError, EngineResult, ExportActors, ExportedActor,
    IMPORT_ITEMS_MAX, ImportActors, JsonText, ListActors, MailboxAddress, RefusedImport, TRANSFER_BYTES,
};
use leasehold_core::command::{ActorRecords, EditActor, ReadMailbox};
use leasehold_core::mailbox::{Mailbox, ORDERED};

/// The states that an import compares and stores at once.
const ROUND_ITEMS: usize = 128;

pub(crate) async fn export_actors(engine: &EngineHandle, args: ExportActors) -> EngineResult<ActorExport> {
    let mut list = ListActors::default();
    list.namespace = args.namespace;
    list.name = args.name;
    list.prefix = args.prefix;
    list.durable_only = args.durable_only;
    list.cursor = args.cursor;
    list.limit = Some(MAILBOXES_MAX);

    let mut page = ActorExport::default();
    let mut bytes = 0;
    let next = states::walk(engine, "export_actors", &list, |mailbox, state| {
        let address = &mailbox.address;
        // Count what the export leaves out. The mailboxes of ordered keys belong to no actor.
        if address.name != ORDERED {
            page.reminders += mailbox.reminders.iter().filter(|reminder| reminder.due_at.is_some()).count() as u64;
            page.messages += mailbox.count;
            page.pauses += u64::from(mailbox.pause.is_some());
        }
        if let Some(state) = state {
            let mut item = ExportedActor::new(&address.name, &address.key, state.schema, state.json.clone());
            item.namespace = Some(address.namespace.clone());
            item.is_live = mailbox.is_live();
            bytes += state.json.bytes().len();
            page.items.push(item);
        }
        states::until(bytes >= TRANSFER_BYTES)
    });
    page.next = next.await?;
    Ok(page)
}

/// An item of an import: its index in the request, its address, and its state.
type Item<'a> = (u32, MailboxAddress, &'a ExportedActor);

pub(crate) async fn import_actors(engine: &EngineHandle, args: ImportActors) -> EngineResult<ActorsImported> {
    if args.items.len() > IMPORT_ITEMS_MAX {
        return Err(EngineError::invalid_input(format!(
            "items: at most {IMPORT_ITEMS_MAX} are allowed, but got {}; split the import",
            args.items.len()
        )));
    }

    // Validate all items before anything is written.
    let mut rounds: Vec<Vec<Item<'_>>> = Vec::new();
    for (index, item) in (0..).zip(&args.items) {
        let address = item.checked().map_err(|fault| EngineError::invalid_input(format!("items[{index}]: {fault}")))?;
        // The items of a round run concurrently, so a repeated address starts a new round.
        match rounds.last_mut().filter(|round| round.len() < ROUND_ITEMS && round.iter().all(|one| one.1 != address)) {
            Some(round) => round.push((index, address, item)),
            None => rounds.push(vec![(index, address, item)]),
        }
    }

    let mut report = ActorsImported::default();
    for round in rounds {
        import_round(engine, &args, round, &mut report).await?;
    }
    report.refused.sort_by_key(|refused| refused.index);
    Ok(report)
}

/// Compares states with the stored ones, and writes each under the version that it was compared with.
async fn import_round(
    engine: &EngineHandle,
    args: &ImportActors,
    round: Vec<Item<'_>>,
    report: &mut ActorsImported,
) -> EngineResult<()> {
    let reads =
        round.iter().map(|(_, address, _)| ReadMailbox { address: address.clone(), with_state: true }).collect();

    // `written` has an entry for each edit: the item's index, and whether the actor already had a state.
    let mut edits = Vec::new();
    let mut written = Vec::new();
    for (read, (index, address, item)) in submit_all(engine, reads).await.into_iter().zip(round) {
        let ActorRecords { mailbox, stored, .. } = read?;
        if let Some(reason) = other_owner(engine, &mailbox, item).await? {
            report.refused.push(RefusedImport::new(index, false, reason));
        } else if is_same(&stored, item) {
            report.unchanged += 1;
        } else if stored.version.is_some() && !args.overwrite {
            report.refused.push(RefusedImport::new(
                index,
                true,
                format!("{address} already has a different state or schema"),
            ));
        } else {
            written.push((index, stored.version.is_some()));
            edits.push(EditActor {
                address,
                state: item.state.clone(),
                schema: Some(item.schema),
                if_version: stored.version,
                version: engine.env.entropy.uuid(),
                force: false,
                is_live: item.is_live,
                reencrypts: false,
            });
        }
    }

    let outcomes = if args.dry_run {
        vec![Ok(ActorSnapshot::default()); edits.len()]
    } else {
        join_all(edits.into_iter().map(|edit| store(engine, edit, args.overwrite))).await
    };
    for ((index, had_state), outcome) in written.into_iter().zip(outcomes) {
        match outcome {
            Ok(_) if had_state => report.replaced += 1,
            Ok(_) => report.created += 1,
            Err(EngineError::Validation { detail, .. }) => {
                report.refused.push(RefusedImport::new(index, false, detail));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn store(engine: &EngineHandle, edit: EditActor, overwrites: bool) -> EngineResult<ActorSnapshot> {
    if edit.is_live { live::edit(engine, edit, overwrites).await } else { engine.router.submit(edit).await }
}

/// Returns the reason to refuse an item: it is a live actor's while the address is a durable actor's, or the reverse.
///
/// It also refuses a live actor whose name is invalid.
async fn other_owner(engine: &EngineHandle, mailbox: &Mailbox, item: &ExportedActor) -> EngineResult<Option<String>> {
    let address = &mailbox.address;
    if !item.is_live {
        let is_live = live::is_live(engine, mailbox).await?;
        return Ok(
            is_live.then(|| format!("{address} belongs to a live actor; set `is_live` in the item to import it"))
        );
    }
    if !mailbox.is_live() && !mailbox.is_empty() {
        return Ok(Some(format!("{address} belongs to a durable actor; delete it before you import a live actor")));
    }
    Ok(live::check_name(&address.name).err())
}

fn is_same(stored: &ActorSnapshot, item: &ExportedActor) -> bool {
    stored.schema == Some(item.schema)
        && stored.state.as_ref().is_some_and(|state| normalized(state) == normalized(&item.state))
}

/// Returns JSON without the differences that an export causes: space between tokens, and escapes of control characters.
fn normalized(json: &JsonText) -> String {
    let decode = |escape: &str| {
        let code = u32::from_str_radix(escape.strip_prefix('u')?.get(..4)?, 16).ok()?;
        char::from_u32(code).filter(|c| *c > '~')
    };

    let json = String::from_utf8_lossy(json.bytes());
    let mut chars = json.chars();
    let mut normalized = String::with_capacity(json.len());
    let mut is_in_text = false;
    while let Some(c) = chars.next() {
        is_in_text ^= c == '"';
        if c != '\\' {
            normalized.extend((is_in_text || !c.is_ascii_whitespace()).then_some(c));
        } else if let Some(decoded) = decode(chars.as_str()) {
            normalized.push(decoded);
            chars.nth(4);
        } else {
            normalized.push(c);
            normalized.extend(chars.next());
        }
    }
    normalized
}
