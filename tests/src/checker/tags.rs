//! Checks the tag index against the executions.

use super::contents::{Contents, listed};
use super::{Report, Rule};
use leasehold_backend::Backend;
use leasehold_core::record::Named;
use leasehold_core::record::tag_index::{TagEntry, TagProgress};
use std::collections::BTreeMap;

pub(super) async fn check(backend: &dyn Backend, contents: &Contents, report: &mut Report) {
    let entries = listed::<TagEntry>(backend, contents.partition, report).await;
    let mut entries: BTreeMap<_, _> = entries.into_iter().map(|entry| (entry.key(), entry)).collect();
    let mut executions = contents.executions.values().map(|stored| &stored.execution);

    for expected in executions.clone().flat_map(|execution| TagEntry::stored(execution)) {
        let is_stored = entries.remove(&expected.key()).as_deref() == Some(&expected);
        report.ensure(is_stored, expected.place.1, Rule::StoredIndex, || format!("{expected:?} is missing"));
    }
    for entry in entries.values() {
        report.add(Some(entry.place.1), Rule::StoredIndex, format!("{entry:?} is left over"));
    }

    if let Some(pending) = executions.find(|execution| TagEntry::are_pending(execution)) {
        let progress = listed::<TagProgress>(backend, contents.partition, report).await;
        let is_building = progress.iter().all(|progress| **progress != TagProgress::Complete);
        report.ensure(is_building, pending.id, Rule::StoredIndex, || "the complete tag index lacks it".to_owned());
    }
}
