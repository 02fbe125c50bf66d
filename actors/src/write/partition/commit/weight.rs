//! Estimates the heap memory of cached records. An estimate errs upwards, and counts shared parts for each record.
//!
//! The record cache has a limit in bytes, and Rust cannot measure the size of a value on the heap. Each function here
//! returns the estimated bytes of the value that it is named after.

use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::record::flow::{FlowRecord, Member};
use leasehold_core::record::{
    Attempt, Blob, Execution, Lineage, Pending, Record, RecordKey, ResultRef, WaitKey, WaitRecord,
};
use std::collections::BTreeMap;

/// The estimated bytes of a wait or flow record, excluding its strings and lists.
const FIXED: usize = 400;

/// The estimated bytes of the names in a lease, an attempt or a grant. Other small records use it too.
const NAMES: usize = 200;

/// Returns the cost of allocating `bytes`, including reference counts and the allocator's rounding.
const fn block(bytes: usize) -> usize {
    bytes + bytes / 8 + 32
}

fn texts<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|text| block(text.capacity())).sum()
}

fn list<T>(list: &Vec<T>) -> usize {
    block(list.capacity() * size_of::<T>())
}

/// Estimates a B-tree with entries of `slot` bytes. Each node has room for eleven, and is about half full.
fn tree(entries: usize, slot: usize) -> usize {
    entries.div_ceil(5) * block(11 * slot)
}

fn tags(tags: &BTreeMap<String, String>) -> usize {
    tree(tags.len(), 2 * size_of::<String>()) + texts(tags.keys().chain(tags.values()))
}

fn policy(policy: &ExecutionPolicy) -> usize {
    let retry = policy.retry_policy.iter().flat_map(|retry| &retry.retryable_categories);
    let tiers = policy.fallback_policy.iter().flat_map(|fallback| &fallback.tiers);
    let routing = policy.routing_requirements.iter();
    let others = routing
        .flat_map(|routing| routing.preferred_locality.iter().chain(&routing.isolation_level))
        .chain(policy.suspension_policy.iter().map(|suspension| &suspension.timeout_behavior))
        .chain(policy.stream_policy.iter().map(|stream| &stream.durability_mode));
    let all = retry.chain(tiers.flat_map(|tier| [&tier.provider, &tier.model])).chain(others);
    block(size_of_val(policy))
        + list(&policy.budget_ids)
        + all.map(|text| 2 * size_of::<String>() + block(text.capacity())).sum::<usize>()
}

fn attempt(attempt: &Attempt) -> usize {
    let lineage = match &attempt.lineage {
        Lineage::Initial => 0,
        Lineage::Retry { retry_reason: reason, .. } | Lineage::Reclaim { reclaim_reason: reason, .. } => {
            texts([reason])
        }
        Lineage::Replay { replay_reason, replay_requested_by, .. } => texts([replay_reason, replay_requested_by]),
    };
    let own = [&attempt.suspension_id, &attempt.failure_reason, &attempt.failure_category, &attempt.policy_json];
    block(size_of_val(attempt)) + NAMES + lineage + texts(own.into_iter().flatten())
}

fn execution(one: &Execution) -> usize {
    let spec = &*one.spec;
    let names = [one.lane_id.as_str(), spec.namespace.as_str(), &spec.kind, &spec.creator_identity];
    let names = names.into_iter().chain(spec.payload_encoding.as_deref());
    // The policy has a second copy of the requirements.
    let requirements = tree(spec.requirements.len(), size_of::<String>())
        + spec.requirements.iter().map(|token| block(token.len())).sum::<usize>();

    let own = [
        &one.blocking_detail,
        &one.lease_revoke_reason,
        &one.progress.message,
        &one.failure_reason,
        &one.cancellation_reason,
        &one.cancelled_by,
        &one.result_encoding,
    ];
    let pending = one.pending.as_ref().map_or(0, |pending| match pending {
        Pending::Retry { reason, .. } => texts([reason]),
        Pending::Replay { reason, requested_by, .. } => texts([reason, requested_by]),
    });
    let grant = one.grant.as_ref().map_or(0, |grant| {
        let own = [&grant.capability_hash, &grant.route_snapshot_json, &grant.admission_summary];
        block(size_of_val(&**grant)) + NAMES + texts(own.into_iter().flatten())
    });
    let extras = one.extras.get().map_or(0, |extras| {
        let key = extras.idempotency_key.as_ref().map_or(0, |key| block(key.len()));
        let trace = extras.trace_context.as_ref().map_or(0, |trace| NAMES + trace.tracestate().map_or(0, str::len));
        let tagged = extras.extensions.weight();
        block(size_of_val(extras)) + key + trace + if tagged > 0 { FIXED + tagged } else { 0 }
    });
    let result = if let Some(ResultRef::Inline(bytes)) = &one.result { list(bytes) } else { 0 };

    let blocks = block(size_of_val(one)) + block(size_of_val(spec)) + block(size_of_val(&*one.tags));
    blocks
        + names.map(|name| block(name.len())).sum::<usize>()
        + spec.policy.as_deref().map_or(0, policy)
        + 2 * requirements
        + tags(&one.tags)
        + texts(own.into_iter().flatten())
        + one.attempt.as_deref().map_or(0, attempt)
        + one.lease.as_deref().map_or(0, |lease| block(size_of_val(lease)) + NAMES)
        + pending
        + grant
        + extras
        + result
}

fn member(member: &Member) -> usize {
    let slots = member.inbound.applied as usize;
    list(&member.first_out) + list(&member.first_in) + texts(&member.name) + block(slots)
}

/// Returns the memory that a record holds.
pub(crate) fn of_record(record: &Record) -> usize {
    match record {
        Record::Execution(one) => execution(one),
        Record::Attempt(one) => attempt(one),
        Record::Idempotency(_) | Record::Lane(_) => NAMES,
        Record::Named(one) => block(one.weight()),
        Record::Wait(WaitRecord::SignalBytes(one)) => NAMES + list(&one.bytes),
        Record::Flow(FlowRecord::Summary(_) | FlowRecord::Build(_)) => FIXED,
        Record::Flow(FlowRecord::Flow(one)) => {
            let reason = one.cancelled.as_ref().map(|cancelled| &cancelled.reason);
            FIXED + tags(&one.tags) + texts(reason.into_iter().chain([&one.flow_kind]))
        }
        Record::Flow(FlowRecord::Member(one)) => block(size_of::<Member>()) + member(one),
        Record::Flow(FlowRecord::Edge(one)) => NAMES + texts(&one.data_passing_ref),
        Record::Flow(FlowRecord::MemberPage(one)) => NAMES + list(&one.members),
        Record::Flow(FlowRecord::OutPage(one)) => NAMES + list(&one.edges),
        Record::Flow(FlowRecord::InPage(one)) => NAMES + list(&one.edges),
        // These records are nested and rare, so estimate from their encoded size. An encoding error fails the commit
        // anyway.
        Record::Wait(_) | Record::Flow(_) => {
            FIXED + 3 * record.kept_bytes().and_then(Result::ok).map_or(0, |bytes| bytes.len())
        }
    }
}

/// Returns the heap memory of a key, excluding its slot in the table.
pub(crate) fn of_key(key: &RecordKey) -> usize {
    match key {
        RecordKey::Idempotency(key) => block(key.key.len()) + block(key.namespace.as_str().len()),
        RecordKey::Wait(WaitKey::SignalDedup(_, key)) => block(key.key.len()),
        RecordKey::Wait(WaitKey::SuspendDedup(key)) => block(key.key.len()),
        RecordKey::Lane(lane) => block(lane.as_str().len()),
        // The table and the order of eviction each have a copy.
        RecordKey::Named(key) => 2 * block(key.name.len()),
        _ => 0,
    }
}

/// Returns the memory that a payload or a result holds.
pub(crate) fn of_blob(blob: Option<&Blob>) -> usize {
    blob.map_or(0, |blob| block(blob.len()) + block(0))
}
