//! Selects the events of a subscription.

use leasehold_contract::{EngineError, EngineResult, Subscribe};
use leasehold_core::ids::LaneId;
use leasehold_core::log::{EventFamily, LogEntry, Notice};
use leasehold_core::partition::Partition;
use leasehold_core::search::is_listed;
use leasehold_core::tags::validate_tag_key;

/// Returns the key and value of the tag filter.
pub(super) fn tag(args: &Subscribe) -> EngineResult<Option<(String, String)>> {
    let Some(text) = &args.tag else { return Ok(None) };
    let (key, value) =
        text.split_once('=').ok_or_else(|| EngineError::invalid_input("tag: must have the form key=value"))?;
    validate_tag_key(key.trim())?;
    Ok(Some((key.trim().to_owned(), value.to_owned())))
}

/// Returns false if no event of the partition can match.
pub(super) fn concerns(args: &Subscribe, partition: Partition) -> bool {
    use EventFamily::{Audit, Completion, Lease, Signal, Tag};
    let has_family = match args.family {
        Some(Lease | Completion | Signal | Tag) => partition.holds_executions(),
        Some(Audit) => partition == Partition::SYSTEM,
        _ => true,
    };
    has_family && args.execution_id.is_none_or(|id| id.home() == partition)
}

/// Returns true if one event (a `Notice`) of a log entry matches all filters.
pub(super) fn accepts(args: &Subscribe, tag: Option<&(String, String)>, entry: &LogEntry, notice: &Notice) -> bool {
    let labels = entry.labels.as_ref();
    let lane = match notice {
        Notice::LaneStateChanged { lane_id, .. } => Some(lane_id),
        _ => labels.map(|labels| &labels.lane_id),
    };
    let namespace = labels.map(|labels| &labels.namespace).or(notice.namespace());
    // A subscriber to a tag also receives the event that removes that tag.
    let has_tag = |tag: &(String, String)| {
        entry.has_tag(&tag.0, &tag.1)
            || matches!(notice, Notice::TagCleared { key, value } if *key == tag.0 && *value == tag.1)
    };
    // Only a subscription that names the audit receives it.
    args.family.map_or(notice.family() != EventFamily::Audit, |family| family == notice.family())
        && is_unset_or_equal(args.execution_id, entry.execution())
        && is_unset_or_equal(args.namespace.as_ref(), namespace)
        && is_unset_or_lists(args.lane_id.as_ref().map(LaneId::as_str), lane.map(LaneId::as_str))
        && is_unset_or_lists(args.kind.as_deref(), labels.map(|labels| &*labels.kind))
        && tag.is_none_or(has_tag)
}

fn is_unset_or_equal<T: PartialEq>(wanted: Option<T>, found: Option<T>) -> bool {
    wanted.is_none() || wanted == found
}

fn is_unset_or_lists(wanted: Option<&str>, found: Option<&str>) -> bool {
    wanted.is_none_or(|list| found.is_some_and(|name| is_listed(name, list)))
}
