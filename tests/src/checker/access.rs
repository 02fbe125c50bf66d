//! Checks the names of API keys, and the audit.

use super::contents::answer;
use super::{Report, Rule};
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::access::{ApiKey, ApiKeyName, AuditEntry, AuditRange};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Kinded, Record, RecordKey, RecordKind, Timer};
use std::sync::Arc;

async fn listed<T: Kinded>(backend: &dyn Backend, report: &mut Report) -> Vec<Arc<T>> {
    let mut all: Vec<Arc<T>> = Vec::new();
    loop {
        let after = all.last().map(|last| last.key());
        let page = backend.scan_kept(Partition::SYSTEM, T::KEPT.into(), after.as_ref(), PAGE_MAX).await;
        let page = answer(page, "scan_kept", report);
        all.extend(page.iter().filter_map(Record::named));
        if page.len() < PAGE_MAX {
            return all;
        }
    }
}

async fn load<T: Kinded>(backend: &dyn Backend, key: RecordKey, report: &mut Report) -> Option<Arc<T>> {
    let loaded = answer(backend.load(Partition::SYSTEM, &[key], &[]).await, "load", report);
    loaded.records.iter().flatten().find_map(Record::named)
}

pub(super) async fn check(backend: &dyn Backend, report: &mut Report) {
    for name in listed::<ApiKeyName>(backend, report).await {
        let key = load::<ApiKey>(backend, ApiKey::key_of(name.id), report).await;
        if key.as_ref().is_none_or(|key| key.name != name.name || key.namespace != name.namespace) {
            report.add(None, Rule::Access, format!("{name:?} has {key:?}"));
        }
    }
    let range = load::<AuditRange>(backend, AuditRange::only_key(), report).await.unwrap_or_default();
    let ids: Vec<_> = listed::<AuditEntry>(backend, report).await.iter().map(|entry| entry.id.0).collect();
    let timers = listed::<Timer>(backend, report).await;
    let timers = timers.iter().filter(|timer| timer.name == [RecordKind::AuditRange.byte()]).count();
    if !ids.iter().copied().eq((range.removed + 1..=range.last).rev()) || timers != ids.len().min(1) {
        report.add(None, Rule::Access, format!("{range:?} has {timers} timers and the entries {ids:?}"));
    }
}

#[tokio::test]
async fn an_audit_without_its_timer_is_found() {
    use crate::harness::{self, Options, Target};
    use leasehold_contract::{AuditCall, Keystore};
    let harness = harness::start(Target::Memory, Options::default()).await;
    let (store, mut report) = (&*harness.backend, Report::default());
    harness.handle.begin_audit(&AuditCall::new("root", "login")).await.unwrap();
    check(store, &mut report).await;
    report.assert_sound();
    let timer = listed::<Timer>(store, &mut report).await.remove(0);
    let cancel = leasehold_core::command::Defer::new(Partition::SYSTEM).cancel(timer.at, &timer.name);
    harness.handle.router().submit(cancel).await.unwrap();
    check(store, &mut report).await;
    assert_eq!(report.broken(), [Rule::Access].into());
}
