//! Indexes the executions that a store had before format 7, and tells searches when that is done.
//!
//! The tag index has one *entry* for each indexed tag of an execution. A duty builds it in *steps*: each is one
//! `IndexTags` command, which adds the entries of some executions. The same commit stores the partition's progress, so
//! a crash or the failover of one shard cannot keep the progress and lose the entries.
//!
//! An execution's record has a flag that says whether it is indexed, so other commits know which entries exist even
//! during the build. To set that flag, the build rewrites each tagged execution once.

use crate::engine::EngineHandle;
use futures::{StreamExt, stream};
use leasehold_contract::EngineResult;
use leasehold_core::command::IndexTags;
use leasehold_core::partition::Partition;
use leasehold_core::record::tag_index::{TagEntry, TagProgress};
use leasehold_core::record::{Record, RecordKind};
use std::time::Duration;
use uuid::Uuid;

const OP: &str = "index_tags";

/// The executions of one read.
const PAGE: usize = 256;

/// A commit takes no further execution once it has this many entries.
const COMMIT_ENTRIES: usize = 512;

/// The partitions that are built at once. Their steps share commits.
const PARTITIONS_AT_ONCE: usize = 2;

/// The interval at which the duty checks, in memory, whether the node has a new id.
const INTERVAL: Duration = Duration::from_secs(5);

/// The first store format with the tag index.
const FIRST_FORMAT: u32 = 7;

fn has_always_had_index(engine: &EngineHandle) -> bool {
    engine.env.retention.born_format() >= FIRST_FORMAT
}

/// Returns the progress of one partition, or `None` before its build has started.
pub(super) async fn progress(engine: &EngineHandle, partition: Partition) -> EngineResult<Option<TagProgress>> {
    if has_always_had_index(engine) {
        return Ok(Some(TagProgress::Complete));
    }
    Ok(engine.load_named(OP, partition, TagProgress::only_key()).await?.as_deref().copied())
}

/// Returns true if every execution has its entries.
pub(super) async fn is_complete(engine: &EngineHandle, op: &'static str) -> EngineResult<bool> {
    let env = &engine.env;
    // A restore or a shard's failover can undo part of the build, so "complete" is cached only for one node id.
    let incarnation = engine.identity();
    if has_always_had_index(engine) || incarnation.is_some() && *env.tags_complete_in.lock() == incarnation {
        return Ok(true);
    }

    let partitions: Vec<_> = env.options.partitions.flows().collect();
    let read = env.backend.scan_kept_many(&partitions, RecordKind::TagProgress.into(), None, 1);
    let records = env.search.read(read).await.map_err(engine.store_failed(op))?;
    let complete = records.iter().filter_map(Record::named::<TagProgress>).filter(|one| **one == TagProgress::Complete);
    if complete.count() < partitions.len() {
        return Ok(false);
    }
    *env.tags_complete_in.lock() = incarnation;
    Ok(true)
}

/// Builds the index whenever it is incomplete and this node owns the system partition.
pub(crate) async fn run(engine: EngineHandle) {
    let env = &engine.env;
    if !env.options.automatic || has_always_had_index(&engine) {
        return;
    }

    let mut has_warned = false;
    loop {
        env.clock.sleep(INTERVAL).await;
        if may_build(&engine)
            && let Err(error) = build(&engine).await
        {
            if std::mem::replace(&mut has_warned, true) {
                tracing::debug!(%error, "building the tag index failed again");
            } else {
                tracing::warn!(
                    %error,
                    "building the tag index failed and will be retried; searches by tag will be slower until the \
                     index is complete"
                );
            }
        }
    }
}

/// Returns true if this node should build now. A full store needs its remaining room for running work.
fn may_build(engine: &EngineHandle) -> bool {
    engine.owns_system_partition() && !engine.env.backend.is_full()
}

async fn build(engine: &EngineHandle) -> EngineResult<()> {
    if is_complete(engine, OP).await? {
        return Ok(());
    }

    let builds = stream::iter(0..engine.partition_count()).map(|index| build_partition(engine, Partition::flow(index)));
    let mut builds = builds.buffer_unordered(PARTITIONS_AT_ONCE);
    while let Some(result) = builds.next().await {
        result?;
    }

    if is_complete(engine, OP).await? {
        tracing::info!("the tag index is complete");
    }
    Ok(())
}

async fn build_partition(engine: &EngineHandle, partition: Partition) -> EngineResult<()> {
    while may_build(engine) {
        let from = progress(engine, partition).await?;
        let mut step = IndexTags { partition, ids: Vec::new(), from, to: Some(TagProgress::Started) };
        match from {
            // Start with an empty step. The partition's owner may not have seen the format upgrade yet, and would keep
            // creating executions without entries. It rejects this step until it has seen the upgrade. So once the step
            // is committed, all executions without entries are in the store, where the scan finds them.
            None => {}
            Some(TagProgress::Started) => add_page(engine, &mut step, None).await?,
            Some(TagProgress::Reached(last)) => add_page(engine, &mut step, Some(Uuid::from_u128(last))).await?,
            Some(TagProgress::Complete) => break,
        }
        engine.router.submit(step).await?;
    }
    Ok(())
}

/// Gives a step the next executions that lack their entries, and the progress after them.
async fn add_page(engine: &EngineHandle, step: &mut IndexTags, after: Option<Uuid>) -> EngineResult<()> {
    let read = engine.env.backend.list_executions(step.partition, after, PAGE);
    let page = engine.env.search.read(read).await.map_err(engine.store_failed(OP))?;

    let mut entries = 0;
    for execution in &page {
        if entries >= COMMIT_ENTRIES {
            return Ok(());
        }
        if TagEntry::are_pending(execution) {
            step.ids.push(execution.id);
            entries += execution.tags.len();
        }
        step.to = Some(TagProgress::Reached(execution.id.uuid().as_u128()));
    }
    if page.len() < PAGE {
        step.to = Some(TagProgress::Complete);
    }
    Ok(())
}
