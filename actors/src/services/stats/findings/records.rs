//! Finds the schedules, reminders and API keys that need attention.
//!
//! The checks for schedules and stuck mailboxes read every partition, and cover about 32,000 schedules and 32,000
//! mailboxes. If the latency to your store is high, these checks time out after 5 s and appear in `unchecked`.

use super::wording::{counted, finding, rough};
use super::{OP, Scope, last_runs};
use crate::services::access::list_api_keys;
use futures::future::try_join_all;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{ApiKeyView, EngineResult, Finding, FindingPage, ListApiKeys, Severity};
use leasehold_core::mailbox::Mailbox;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Kinded, RecordKind};
use leasehold_core::schedule::Schedule;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::sync::Arc;

/// The most records of one kind that are read. The partitions share them evenly.
const RECORDS_MAX: usize = 32_768;

/// The partitions that are read at once.
const READERS: usize = 8;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 86_400_000;

/// Reads the first records of a kind, and returns one list for each partition, with a page that has no findings.
///
/// If some records were left out, that page has an `unchecked` note. `things` is the plural noun for that note.
pub(super) async fn scan<T: Kinded>(
    scope: Scope<'_>,
    kind: RecordKind,
    things: &str,
) -> EngineResult<(Vec<Vec<Arc<T>>>, FindingPage)> {
    let homes: Vec<_> = (0..scope.engine.partition_count()).map(Partition::flow).collect();
    let limit = (RECORDS_MAX / homes.len()).clamp(16, PAGE_MAX);
    let mut parts = Vec::new();
    for homes in homes.chunks(READERS) {
        let reads: Vec<_> =
            homes.iter().map(|home| scope.engine.scan_named::<T>(OP, *home, kind.into(), None, limit)).collect();
        parts.extend(try_join_all(reads).await?);
    }
    let mut page = FindingPage::default();
    if parts.iter().any(|part| part.len() == limit) {
        page.unchecked.push(format!("There are too many {things} to check them all."));
    }
    Ok((parts, page))
}

/// Reports the schedules that do not fire as planned, and those whose last run has failed.
pub(super) async fn schedules(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let (parts, mut page) = scan::<Schedule>(scope, RecordKind::Schedule, "schedules").await?;
    let now = scope.engine.env.time.now();
    for schedule in parts.iter().flatten().filter(|one| one.timer_at.is_some() && scope.covers(&one.address.namespace))
    {
        // `ahead` is set if the schedule last acted at a time that is now in the future. `hold_up` describes how an
        // unfinished run delays it. `refusal` says why the server rejected its last run.
        let (code, state, detail) = match (schedule.ahead(now), schedule.hold_up(now), &schedule.refusal) {
            (Some(at), ..) => (
                "schedule_ahead",
                "is not firing",
                format!(
                    "The clock has jumped back from {}. Resume the schedule to continue from the current time.",
                    Rfc3339(at)
                ),
            ),
            (_, Some(text), _) if schedule.keeps_skipping() => {
                ("schedule_skips", "keeps skipping runs", format!("It {text}."))
            }
            (_, Some(text), _) => ("schedule_behind", "is held up", format!("It {text}.")),
            (.., Some(refusal)) => ("schedule_refused", "could not start its last run", refusal.clone()),
            _ => continue,
        };

        let name = &schedule.address.name;
        let namespace = &schedule.address.namespace;
        let command = ["schedule", "show", &format!("--namespace={namespace}"), "--", name];
        let mut found = finding(code, Severity::Warning, format!("The schedule {name} {state}."), detail, &command);
        found.namespace = Some(namespace.clone());
        found.subject = Some(name.clone());
        page.items.push(found);
    }

    let occupied: Vec<_> = parts.iter().filter(|part| !part.is_empty()).collect();
    for parts in occupied.chunks(READERS) {
        let checks: Vec<_> = parts.iter().map(|part| last_runs::check(scope, part)).collect();
        page.items.extend(try_join_all(checks).await?.into_iter().flatten());
    }
    Ok(page)
}

/// Reports the periodic reminders that last fired on a clock that was ahead.
///
/// There may be millions of actors, so it reads them only on a node that has seen the clock go back.
pub(super) async fn reminders(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    let moment = scope.engine.env.time.moment();
    if moment.steps().back == 0 {
        return Ok(page);
    }

    let (parts, _) = scan::<Mailbox>(scope, RecordKind::Mailbox, "actors").await?;
    let mut silent = Vec::new();
    for mailbox in parts.iter().flatten().filter(|one| scope.covers(&one.address.namespace)) {
        silent.extend(mailbox.reminders_ahead(moment.now)?.into_iter().map(|name| (&mailbox.address, name)));
    }

    let Some((address, name)) = silent.first() else { return Ok(page) };
    let count = silent.len() as u64;
    let summary = format!("{} not firing.", counted(count, "periodic reminder is", "periodic reminders are"));
    let detail = format!(
        "The clock has jumped back. Remove such a reminder with `leasehold actor forget`, and let its actor set it \
         again. The first is {name:?} of {address}."
    );
    let namespace = format!("--namespace={}", address.namespace);
    let command = ["actor", "show", &namespace, "--", &address.name, &address.key];
    let mut found = finding("reminder_ahead", Severity::Warning, summary, detail, &command);
    found.count = count;
    page.items.push(found);
    Ok(page)
}

/// Reports API keys from 14 days before their expiry until a day after it. It names none, because only an admin may see
/// them.
pub(super) async fn keys(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    let mut args = ListApiKeys::default();
    let mut ends = Vec::new();
    let mut old_secret_ends = Vec::new();
    args.namespace = scope.namespace.cloned();
    args.limit = Some(PAGE_MAX as u32);
    for _ in 0..RECORDS_MAX / PAGE_MAX {
        let keys = list_api_keys(scope.engine, args.clone()).await?;
        ends.extend(keys.items.iter().filter_map(|key| Some(key.expires_at?.0)));
        old_secret_ends.extend(keys.items.iter().filter_map(|key| end_of_used_old_secret(scope, key)));
        args.cursor = keys.next;
        if args.cursor.is_none() {
            break;
        }
    }
    page.unchecked.extend(args.cursor.map(|_| "There are too many API keys to check them all.".to_owned()));

    let now = scope.engine.env.time.now();
    ends.retain(|end| (now.minus(DAY_MS)..=now.plus(14 * DAY_MS)).contains(end));
    if let Some(first) = ends.iter().min() {
        let count = ends.len() as u64;
        let summary = format!("{} to be renewed.", counted(count, "API key needs", "API keys need"));
        let detail = match first.since(now) {
            0 => format!("The first expired {} ago.", rough(now.since(*first))),
            left => format!("The first expires in {}.", rough(left)),
        };
        let mut found = finding("key_expiring", Severity::Warning, summary, detail, &["api-key", "list"]);
        found.count = count;
        page.items.push(found);
    }
    page.items.extend(old_secrets(&old_secret_ends, now));
    Ok(page)
}

/// Returns the expiry of a key's old secret, if a caller of this node has used that secret within the last hour.
fn end_of_used_old_secret(scope: Scope<'_>, key: &ApiKeyView) -> Option<TimestampMs> {
    let env = &scope.engine.env;
    let used_at = *env.old_secret_uses.get(&key.key_id)?;
    let is_in_use = used_at >= key.rotated_at?.0 && env.time.now().since(used_at) < HOUR_MS;
    Some(key.old_secret_expires_at.filter(|_| is_in_use)?.0)
}

fn old_secrets(ends: &[TimestampMs], now: TimestampMs) -> Option<Finding> {
    let first = ends.iter().min()?;
    let count = ends.len() as u64;
    let subject = counted(count, "API key is still used with its", "API keys are still used with their");
    let detail = format!("The first stops working in {}. The server's log names the key.", rough(first.since(now)));

    let mut found =
        finding("key_expiring", Severity::Warning, format!("{subject} old secret."), detail, &["api-key", "list"]);
    found.count = count;
    Some(found)
}
