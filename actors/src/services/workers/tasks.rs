//! Implements the catalogue of tasks: the kinds that workers have declared, with their lanes and schemas.

use super::registry;
use crate::engine::EngineHandle;
use leasehold_contract::{
    DeclareTasks, DeclineTask, EngineError, EngineResult, ListTasks, TaskDeclined, TaskEntry, TaskPage, TasksDeclared,
};
use leasehold_core::catalogue::{DeclaredKind, DeclaredTask, Handlers};
use leasehold_core::command::AwaitHandler;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, RecordKey, RecordKind, Registration};
use std::collections::BTreeSet;
use std::sync::Arc;

const LIMIT_MAX: u32 = 256;

/// The declarations in one read of the store. Each may hold a large schema.
const READ_SIZE: usize = 64;

/// The most reads for one page. They cover a full namespace.
const READS_MAX: usize = 65;

/// The most other lanes that [`EngineHandle::handlers_of`] lists as having a handler for a kind.
const ELSEWHERE_MAX: usize = 4;

pub(crate) async fn declare_tasks(engine: &EngineHandle, args: DeclareTasks) -> EngineResult<TasksDeclared> {
    engine.router.submit(args).await
}

/// Handles a task for which its worker has no handler.
///
/// What happens to it depends on whether other workers could run it, so this looks that up and passes it to the rule.
pub(crate) async fn decline_task(engine: &EngineHandle, call: DeclineTask) -> EngineResult<TaskDeclined> {
    const OP: &str = "decline_task";
    let execution = engine.get(OP, call.execution_id).await?;
    let handlers = engine.handlers_of(OP, &execution).await?;
    engine.submit(call.execution_id, AwaitHandler { call, handlers }).await
}

pub(crate) async fn list_tasks(engine: &EngineHandle, args: ListTasks) -> EngineResult<TaskPage> {
    const OP: &str = "list_tasks";
    let limit = args.limit.unwrap_or(LIMIT_MAX);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LIMIT_MAX}, but is {limit}")));
    }
    let malformed =
        || EngineError::invalid_input("cursor: must be a cursor that an earlier page of this list returned");
    let cursor = args.cursor.as_deref().map(|text| parse_cursor(text).ok_or_else(malformed)).transpose()?;

    let namespace = args.namespace.as_ref();
    let kind = args.execution_kind.as_deref();
    // Tasks are stored by namespace, kind and lane. Start at the cursor or at the wanted namespace and kind, whichever
    // comes later.
    let mut after = cursor.max(namespace.map(|name| DeclaredTask::key_of(name.as_str(), kind.unwrap_or_default(), "")));
    let has_kind = |one: &DeclaredTask| kind.is_none_or(|kind| kind == one.task.execution_kind);

    let workers = registry::living(engine, OP).await?;
    let mut page = TaskPage::default();
    for _ in 0..READS_MAX {
        let mut read = scan(engine, OP, after.as_ref(), READ_SIZE).await?;
        // Within a namespace the tasks of a kind are adjacent, so the first other one ends the list.
        read.retain(|one| namespace.is_none_or(|name| *name == one.namespace && has_kind(one)));
        for one in &read {
            if has_kind(one) && args.lane_id.as_ref().is_none_or(|lane| *lane == one.task.lane_id) {
                if page.items.len() == limit as usize {
                    return Ok(page);
                }
                let serving = serving(&workers, &one.task.lane_id, &one.task.execution_kind);
                page.items.push(TaskEntry::new((**one).clone(), serving));
            }
            page.next = Some(cursor_of(one));
        }
        // A read that is short, or that `retain` has shortened, ends the list.
        after = read.get(READ_SIZE - 1).map(|last| last.key());
        if after.is_none() {
            page.next = None;
            break;
        }
    }
    Ok(page)
}

impl EngineHandle {
    /// Looks up the kind of an execution in the catalogue and in the registry.
    pub(crate) async fn handlers_of(&self, op: &'static str, execution: &Execution) -> EngineResult<Handlers> {
        let namespace = &execution.spec.namespace;
        let kind = &*execution.spec.kind;
        let lane = &execution.lane_id;
        let first = DeclaredTask::key_of(namespace.as_str(), kind, "");
        let (declared, tasks, workers) = futures::try_join!(
            self.load_named::<DeclaredKind>(op, Partition::SYSTEM, DeclaredKind::key_of(lane, kind)),
            scan(self, op, Some(&first), ELSEWHERE_MAX + 1),
            registry::living(self, op),
        )?;
        // A tenant may read the result, so it must not name the lanes of other namespaces.
        let tasks = tasks.iter().filter(|one| one.namespace == *namespace && one.task.execution_kind == kind);
        let own = workers.iter().filter(|one| one.namespace == *namespace && one.kinds.contains(kind));
        let lanes: BTreeSet<_> = tasks.map(|one| &one.task.lane_id).chain(own.flat_map(|one| &one.lanes)).collect();

        let mut handlers = Handlers::default();
        handlers.is_declared = declared.is_some();
        handlers.is_served = serving(&workers, lane, kind) > 0;
        handlers.elsewhere = lanes.into_iter().filter(|other| *other != lane).take(ELSEWHERE_MAX).cloned().collect();
        Ok(handlers)
    }
}

async fn scan(
    engine: &EngineHandle,
    op: &'static str,
    after: Option<&RecordKey>,
    limit: usize,
) -> EngineResult<Vec<Arc<DeclaredTask>>> {
    engine.scan_named(op, Partition::SYSTEM, RecordKind::DeclaredTask.into(), after, limit).await
}

/// Counts the workers of a lane that have a handler for a kind.
fn serving(workers: &[Arc<Registration>], lane: &LaneId, kind: &str) -> u32 {
    workers.iter().filter(|worker| worker.lanes.contains(lane) && worker.kinds.contains(kind)).count() as u32
}

/// Writes the namespace and the kind, each after its length, and then the lane.
fn cursor_of(DeclaredTask { namespace, task, .. }: &DeclaredTask) -> String {
    let kind = &task.execution_kind;
    format!("{}:{namespace}{}:{kind}{}", namespace.as_str().len(), kind.len(), task.lane_id)
}

/// Reads what [`cursor_of`] has written.
fn parse_cursor(cursor: &str) -> Option<RecordKey> {
    fn part(text: &str) -> Option<(&str, &str)> {
        let (length, rest) = text.split_once(':')?;
        rest.split_at_checked(length.parse().ok()?)
    }
    let (namespace, rest) = part(cursor)?;
    let (kind, lane) = part(rest)?;
    Some(DeclaredTask::key_of(namespace, kind, lane))
}
