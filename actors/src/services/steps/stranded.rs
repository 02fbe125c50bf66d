//! Finds parents that wait for a post which a sharded store has lost, and frees those that need no decision.
//!
//! A lost end is sent again, and a parent that unwinds stops waiting for a lost child. A running parent with a lost
//! child is listed for the operator, because the journal does not keep the child's payload.

use super::page::READ_ENTRIES;
use crate::engine::EngineHandle;
use crate::env::incidents::Incidents;
use leasehold_contract::EngineResult;
use leasehold_core::command::{ChildStatus, RecoverChild};
use leasehold_core::format::Format;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Effect, Execution, Intent, KeptKind, Named, RecordKey};
use leasehold_core::steps::StoredStep;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const OP: &str = "find_stranded";

/// The interval at which a node decides whether to sweep. That reads only its memory.
const LOOK_EVERY: Duration = Duration::from_secs(30);

/// The pause between two sweeps while work is stranded.
const REPEAT_AFTER: Duration = Duration::from_secs(300);

/// The most parents that are listed at once. A later sweep lists the next ones.
const LISTED_MAX: usize = 100;

const PAGE: usize = 256;

/// Sweeps whenever this node has taken the system partition, as some node does after every failover and restore.
pub(crate) async fn watch(engine: &EngineHandle) {
    let env = &engine.env;
    let mut swept_epoch = None;
    let mut repeat_at = None;
    while env.options.automatic && env.backend.is_sharded() {
        env.clock.sleep(LOOK_EVERY).await;
        let system = env.log.own_heads().into_iter().find(|(partition, _)| *partition == Partition::SYSTEM);
        let Some((_, head)) = system else { continue };
        if swept_epoch == Some(head.epoch) && repeat_at.is_none_or(|at| env.clock.monotonic() < at) {
            continue;
        }

        let is_clean = sweep(engine).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the search for stranded work failed, and will be repeated");
            false
        });
        swept_epoch = Some(head.epoch);
        repeat_at = (!is_clean).then(|| env.clock.monotonic() + REPEAT_AFTER);
    }
}

/// Returns true if nothing is stranded.
async fn sweep(engine: &EngineHandle) -> EngineResult<bool> {
    let env = &engine.env;
    let mut stranded = Vec::new();
    for partition in (0..engine.partition_count()).map(Partition::flow) {
        let mut after = None;
        loop {
            let page = env.search.read(env.backend.list_executions(partition, after, PAGE)).await;
            let page = page.map_err(engine.store_failed(OP))?;
            for parent in page.iter().filter(|execution| execution.has_open_children()) {
                stranded.extend(recover(engine, parent).await?.map(|seq| (parent.id, seq)));
            }
            stranded.truncate(LISTED_MAX);

            let Some(last) = page.last() else { break };
            after = Some(last.id.uuid());
        }
    }

    let stored = Incidents::update(&*env.backend, |incidents| incidents.stranded.clone_from(&stranded)).await;
    stored.map_err(engine.store_failed(OP))?;
    Ok(stranded.is_empty())
}

/// Recovers what it can. Returns the `seq` of a spawn that stays stranded.
async fn recover(engine: &EngineHandle, parent: &Execution) -> EngineResult<Option<u64>> {
    let Some(journal) = parent.journal()? else { return Ok(None) };
    let mut stranded = None;
    for (seq, child) in awaited_children(engine, parent.id, journal.floor).await? {
        let Some(status) = lost_post(engine, (parent.id, seq), child).await? else { continue };
        let needs_no_decision = status == ChildStatus::Reported || journal.is_unwinding();
        if needs_no_decision && engine.env.format.in_force() >= Format::SEVEN {
            tracing::warn!(execution = %parent.id, %child, ?status, "ending a wait for a post that the store has lost");
            engine.router.submit(RecoverChild { execution_id: parent.id, seq }).await?;
        } else {
            stranded = Some(seq);
        }
    }
    Ok(stranded)
}

async fn awaited_children(engine: &EngineHandle, id: ExecutionId, floor: u64) -> EngineResult<Vec<(u64, ExecutionId)>> {
    let range = KeptKind::StepEntry.under(id.uuid());
    let mut after = StoredStep::key_of(id, floor - 1);
    let mut children = Vec::new();
    loop {
        let page = engine.scan_named::<StoredStep>(OP, id.home(), range, Some(&after), READ_ENTRIES).await?;
        for step in &page {
            children.extend(awaited_child(step)?.map(|child| (step.seq(), child)));
        }

        let Some(last) = page.get(READ_ENTRIES - 1) else { return Ok(children) };
        after = last.key();
    }
}

fn awaited_child(step: &StoredStep) -> EngineResult<Option<ExecutionId>> {
    Ok(step.posted()?.and_then(|tag| step.child_id().filter(|_| tag.is_awaited())))
}

/// Returns the parent if it still waits for the child of this spawn.
pub(crate) async fn waiting_parent(
    engine: &EngineHandle,
    (id, seq): (ExecutionId, u64),
) -> EngineResult<Option<Arc<Execution>>> {
    let records = engine.read(OP, id.home(), &[RecordKey::Execution(id.uuid()), StoredStep::key_of(id, seq)]).await?;
    let [Some(parent), Some(spawn)] = &records[..] else { return Ok(None) };
    let Some(spawn) = spawn.named::<StoredStep>() else { return Ok(None) };
    Ok(awaited_child(&spawn)?.and_then(|_| parent.as_execution().cloned()))
}

/// Returns the status of a child if the parent waits for it in vain.
async fn lost_post(
    engine: &EngineHandle,
    (parent, seq): (ExecutionId, u64),
    child: ExecutionId,
) -> EngineResult<Option<ChildStatus>> {
    let read_status = || async move {
        let stored = engine.read_one::<Execution>(OP, child.home(), RecordKey::Execution(child.uuid())).await?;
        ChildStatus::of(stored.as_deref(), parent, seq)
    };
    if read_status().await? == ChildStatus::Open {
        return Ok(None);
    }

    // An intent is deleted only after it has taken effect. These reads follow the path from the spawn to the end,
    // so a post that moves on between two of them is seen by a later one.
    if undelivered(engine, parent.home()).await?.contains(&(child, child)) {
        return Ok(None);
    }
    let status = read_status().await?;
    if status == ChildStatus::Open || undelivered(engine, child.home()).await?.contains(&(parent, child)) {
        return Ok(None);
    }
    Ok(waiting_parent(engine, (parent, seq)).await?.map(|_| status))
}

/// Returns the recipient and the child of each stored post that starts or ends a child.
async fn undelivered(engine: &EngineHandle, sender: Partition) -> EngineResult<BTreeSet<(ExecutionId, ExecutionId)>> {
    let mut found = BTreeSet::new();
    let mut after = None;
    loop {
        let page = engine.scan_named::<Intent>(OP, sender, KeptKind::Intent.into(), after.as_ref(), PAGE).await?;
        let posts = page.iter().flat_map(|intent| &intent.effects).filter_map(Effect::as_post);
        found.extend(posts.filter_map(|post| Some((post.to, post.child()?))));

        let Some(last) = page.get(PAGE - 1) else { return Ok(found) };
        after = Some(last.key());
    }
}
