//! Finds and frees workflows that wait for a post which a Valkey Cluster has lost in a failover.
//!
//! A *post* is a stored message between partitions. A posted child is created by a post from its parent, and returns
//! its outcome (its *end*) in another. The *spawn* is the parent's journal entry for that child. Either post can be
//! lost:
//!
//! * A lost end is sent again.
//! * A parent that is already unwinding stops waiting for a lost child. A lost undo counts as a failed undo.
//! * A running parent with a lost child is listed for the operator, because the journal does not keep the child's
//!   payload.
//!
//! One node scans all executions about 30 seconds after each start or failover. This *sweep* covers the results of
//! children and of `ask` calls. A parent is *unwinding* while it runs its undos.

use super::page::READ_ENTRIES;
use crate::engine::EngineHandle;
use crate::env::incidents::Incidents;
use leasehold_contract::EngineResult;
use leasehold_core::command::{ChildStatus, RecoverChild};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Effect, Execution, Intent, Named, RecordKey, RecordKind};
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
            tracing::warn!(
                %error,
                "could not check for workflows that are stuck because the store lost a child or its result; the \
                 check will run again in about 5 minutes"
            );
            false
        });
        swept_epoch = Some(head.epoch);
        repeat_at = (!is_clean).then(|| env.clock.monotonic() + REPEAT_AFTER);
    }
}

/// Returns true if everything could be checked, and nothing is stranded.
async fn sweep(engine: &EngineHandle) -> EngineResult<bool> {
    let mut sweep = Sweep { engine, suspects: Vec::new(), is_incomplete: false };
    for partition in (0..engine.partition_count()).map(Partition::flow) {
        let collected = sweep.collect(partition).await;
        sweep.unless_failed(collected);
    }

    // Clear the suspects whose post is only late. A stored post is deleted only after it has taken effect. The three
    // checks follow the order of events, so a post that is delivered between two of them is seen by the later one:
    // 1. The post that creates the child is still stored.
    // 2. The child is open by now.
    // 3. The post with the child's outcome is still stored.
    sweep.drop_undelivered(|spawn| (spawn.parent, spawn.child)).await;
    for (spawn, _) in std::mem::take(&mut sweep.suspects) {
        sweep.add_unless_open(spawn).await;
    }
    sweep.drop_undelivered(|spawn| (spawn.child, spawn.parent)).await;

    let mut stranded = Vec::new();
    for (spawn, status) in std::mem::take(&mut sweep.suspects) {
        // `Some(false)` leaves the parent to the operator. `None` is a failure, which makes the sweep incomplete.
        if sweep.unless_failed(recover(engine, spawn, status).await) == Some(false) {
            stranded.push((spawn.parent, spawn.seq));
        }
    }
    stranded.dedup_by_key(|(parent, _)| *parent);
    stranded.truncate(LISTED_MAX);

    let stored = Incidents::update(&*engine.env.backend, |incidents| {
        incidents.stranded.clone_from(&stranded);
        incidents.is_sweep_incomplete = sweep.is_incomplete;
    });
    stored.await.map_err(engine.store_failed(OP))?;
    Ok(stranded.is_empty() && !sweep.is_incomplete)
}

/// A posted child that its parent waits for.
#[derive(Clone, Copy)]
struct Spawn {
    parent: ExecutionId,
    /// The number of the child's entry in the parent's journal.
    seq: u64,
    child: ExecutionId,
}

struct Sweep<'a> {
    engine: &'a EngineHandle,
    /// The spawns whose child is not open, so that a post is either on its way or lost.
    suspects: Vec<(Spawn, ChildStatus)>,
    is_incomplete: bool,
}

impl Sweep<'_> {
    /// Notes a failure, and logs the first. One unreadable record must not hide all other stranded work.
    fn unless_failed<T>(&mut self, result: EngineResult<T>) -> Option<T> {
        if let Err(error) = &result
            && !std::mem::replace(&mut self.is_incomplete, true)
        {
            tracing::warn!(
                %error,
                "could not check whether some workflows are stuck because the store lost a child or its result; the \
                 check will run again in about 5 minutes"
            );
        }
        result.ok()
    }

    /// Adds the suspects among the children that this partition's executions wait for.
    async fn collect(&mut self, partition: Partition) -> EngineResult<()> {
        let engine = self.engine;
        let mut after = None;
        loop {
            let page = engine.env.search.read(engine.env.backend.list_executions(partition, after, PAGE)).await;
            let page = page.map_err(engine.store_failed(OP))?;
            for parent in page.iter().filter(|execution| execution.has_open_children()) {
                for spawn in self.unless_failed(awaited_spawns(engine, parent).await).unwrap_or_default() {
                    self.add_unless_open(spawn).await;
                }
            }

            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.id.uuid());
        }
    }

    /// Reads the child, and makes its spawn a suspect unless the child is still open.
    async fn add_unless_open(&mut self, spawn: Spawn) {
        let key = RecordKey::Execution(spawn.child.uuid());
        let child = self.engine.read_one::<Execution>(OP, spawn.child.home(), key).await;
        let status = child.and_then(|child| ChildStatus::of(child.as_deref(), spawn.parent, spawn.seq));
        if let Some(status) = self.unless_failed(status).filter(|status| *status != ChildStatus::Open) {
            self.suspects.push((spawn, status));
        }
    }

    /// Drops the suspects whose post is still stored. `route` returns the post's sender and its recipient.
    async fn drop_undelivered(&mut self, route: fn(Spawn) -> (ExecutionId, ExecutionId)) {
        let partitions: BTreeSet<_> = self.suspects.iter().map(|(spawn, _)| route(*spawn).0.home()).collect();
        for partition in partitions {
            let posts = undelivered(self.engine, partition).await;
            let posts = self.unless_failed(posts);
            // If the posts could not be read, drop this partition's suspects too, because nothing is known of them.
            self.suspects.retain(|(spawn, _)| {
                let (sender, recipient) = route(*spawn);
                sender.home() != partition
                    || posts.as_ref().is_some_and(|posts| !posts.contains(&(recipient, spawn.child)))
            });
        }
    }
}

/// Ends the wait for a lost post. Returns false if that is left to the operator.
async fn recover(
    engine: &EngineHandle,
    Spawn { parent, seq, child }: Spawn,
    status: ChildStatus,
) -> EngineResult<bool> {
    let Some(waiting) = waiting_parent(engine, (parent, seq)).await? else { return Ok(true) };
    let is_unwinding = waiting.journal()?.is_some_and(|journal| journal.is_unwinding());
    if status == ChildStatus::Missing && !is_unwinding {
        return Ok(false);
    }

    tracing::warn!(
        execution = %parent,
        %child,
        ?status,
        "recovering a workflow that waits for a child, or a child's result, that the store has lost"
    );
    engine.router.submit(RecoverChild { execution_id: parent, seq }).await?;
    Ok(true)
}

async fn awaited_spawns(engine: &EngineHandle, parent: &Execution) -> EngineResult<Vec<Spawn>> {
    let id = parent.id;
    let floor = parent.journal()?.map_or(1, |journal| journal.floor);
    let range = RecordKind::StepEntry.under(id.uuid());
    let mut after = StoredStep::key_of(id, floor - 1);
    let mut children = Vec::new();
    loop {
        let page = engine.scan_named::<StoredStep>(OP, id.home(), range, Some(&after), READ_ENTRIES).await?;
        for step in &page {
            children.extend(awaited_child(step)?.map(|child| Spawn { parent: id, seq: step.seq(), child }));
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

/// Returns the recipient and the child of each stored post that starts or ends a child.
async fn undelivered(engine: &EngineHandle, sender: Partition) -> EngineResult<BTreeSet<(ExecutionId, ExecutionId)>> {
    let mut found = BTreeSet::new();
    let mut after = None;
    loop {
        let page = engine.scan_named::<Intent>(OP, sender, RecordKind::Intent.into(), after.as_ref(), PAGE);
        let page = engine.env.search.read(page).await?;
        let posts = page.iter().flat_map(|intent| &intent.effects).filter_map(Effect::as_post);
        found.extend(posts.filter_map(|post| Some((post.to, post.child()?))));

        let Some(last) = page.get(PAGE - 1) else { return Ok(found) };
        after = Some(last.key());
    }
}
