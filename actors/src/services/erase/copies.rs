//! Lists the executions that may hold copies of an erased execution's values.
//!
//! | Related execution | What it contains |
//! |---|---|
//! | The parent, or the workflow that sent the `ask` | The result or the error, in its journal |
//! | Children, undos and messages sent with `ask` | Their payloads and results |
//! | Messages and tasks that an actor's method sent with `tell` | Their payloads |
//! | The method call that sent the erased message with `tell` | That call's arguments |
//! | The `after_failure` task | The error |
//! | Other members of the flow | The result, if they received it as their payload |
//!
//! An erasure keeps all these links, so a repeated call lists the same copies. The list omits messages that reminders
//! created, messages from steps that were dropped as duplicates, and children that a workflow started before it
//! restarted.
//!
//! `actor delete --purge` finds copies through the actor's finished messages, but a completed message without steps is
//! usually deleted after an hour. To keep copies traceable, a linked message is kept under the normal rules instead. A
//! message is linked if it has a parent workflow, came from another actor's `tell`, or itself sent a `tell` to a task
//! or another actor.

use super::OP;
use super::records::PAGE;
use crate::engine::EngineHandle;
use crate::engine::records::unless_removed;
use leasehold_contract::{ERASE_COPIES_MAX, EdgeDirection, EngineResult, ErasedExecution, Flows};
use leasehold_core::flow::results::ENCODING;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Execution, Named, Record, RecordKey, RecordKind};
use leasehold_core::steps::StoredStep;
use std::collections::BTreeSet;

/// Adds the copies that exist and are not erased to `item`. `is_taken` is true for those that this call also erases.
pub(super) async fn list(
    engine: &EngineHandle,
    execution: &Execution,
    is_taken: &(impl Fn(ExecutionId) -> bool + Sync),
    item: &mut ErasedExecution,
) -> EngineResult<()> {
    let mut linked = children(engine, execution).await?;
    linked.extend(execution.parent()?.map(|link| link.id));
    linked.extend(execution.tells()?);
    linked.extend(execution.told_by()?);
    if execution.may_have_hooks() {
        linked.extend((0..=execution.replay_count).map(|replays| execution.hook_id(replays)));
    }
    linked.extend(neighbours(engine, execution).await?);

    let mut linked: Vec<_> = linked.into_iter().filter(|id| !is_taken(*id)).collect();
    linked.sort_unstable_by_key(|id| (id.home(), id.uuid()));
    for ids in linked.chunk_by(|one, two| one.home() == two.home()).flat_map(|ids| ids.chunks(PAGE)) {
        let keys: Vec<_> = ids.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
        let records = engine.read(OP, ids[0].home(), &keys).await?;
        for other in records.iter().flatten().filter_map(Record::as_execution) {
            if other.is_being_removed() || other.spec.namespace != execution.spec.namespace || other.is_erased_wholly()
            {
                continue;
            }
            if item.copies.len() == ERASE_COPIES_MAX {
                item.has_more_copies = true;
                return Ok(());
            }
            item.copies.push(other.id);
        }
    }
    Ok(())
}

/// Returns the children, the undos and the receivers of messages that its journal names.
async fn children(engine: &EngineHandle, execution: &Execution) -> EngineResult<BTreeSet<ExecutionId>> {
    let id = execution.id;
    let mut children = BTreeSet::new();
    let mut after = None;
    let mut has_more = execution.journal()?.is_some();
    while has_more {
        let range = RecordKind::StepEntry.under(id.uuid());
        let page = engine.scan_named::<StoredStep>(OP, id.home(), range, after.as_ref(), PAGE).await?;
        children.extend(page.iter().filter_map(|step| step.shown_blank().child_id));
        after = page.last().map(|step| step.key());
        has_more = page.len() == PAGE;
    }
    Ok(children)
}

/// Returns the members of its flow whose result is its payload, or whose payload is its result.
async fn neighbours(engine: &EngineHandle, execution: &Execution) -> EngineResult<Vec<ExecutionId>> {
    let Some(flow_id) = execution.flow_id else { return Ok(Vec::new()) };
    // A member with this encoding receives the results of all its upstreams.
    let takes_all = |member: &Execution| member.spec.payload_encoding.as_deref() == Some(ENCODING);
    let mut found = Vec::new();
    let edges = engine.list_edges(flow_id, EdgeDirection::Incoming(execution.id)).await;
    for edge in unless_removed(edges)?.unwrap_or_default() {
        if edge.data_passing_ref.is_some() || takes_all(execution) {
            found.push(edge.upstream_execution_id);
        }
    }
    let edges = engine.list_edges(flow_id, EdgeDirection::Outgoing(execution.id)).await;
    for edge in unless_removed(edges)?.unwrap_or_default() {
        let id = edge.downstream_execution_id;
        if edge.data_passing_ref.is_some() || engine.find(OP, id).await?.is_some_and(|member| takes_all(&member)) {
            found.push(id);
        }
    }
    Ok(found)
}
