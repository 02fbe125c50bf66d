//! `declare_tasks`: stores the tasks that a worker declares it can run. A timer removes a declaration once no worker
//! has refreshed it for 30 days.
//!
//! A "task" here is a kind of job in a lane, not one claimed execution. The declarations form the
//! [catalogue](crate::catalogue), which shows that a kind has a handler even while no worker is running.

use super::workers::{NAMESPACE, REGISTRY, within};
use crate::catalogue::{DECLARE_TASKS_MAX, DeclareTasks, DeclaredCount, DeclaredKind, DeclaredTask, TasksDeclared};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, text};
use crate::ids::Namespace;
use crate::record::{Extensions, Kinded, Named, RecordKey, StoredCommand, Timer};
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

const HOUR_MS: u64 = 3_600_000;

/// An unchanged declaration is written again at this age.
const REFRESH_MS: u64 = 24 * HOUR_MS;

/// Keeps a declaration for 30 days after its last worker stops. That worker's last call may be a day after the last
/// write, and the worker may run for another hour after that call.
const KEPT_MS: u64 = 30 * 24 * HOUR_MS + REFRESH_MS + HOUR_MS;

/// The maximum number of declarations in a namespace.
const TASKS_MAX: u32 = 4096;

impl PartitionRule for DeclareTasks {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<TasksDeclared, Halt> {
        within("tasks", self.tasks.len() as u64, 0..=DECLARE_TASKS_MAX as u64)?;
        self.tasks.iter().try_for_each(|task| text::name("tasks.execution_kind", &task.execution_kind))?;

        let view = &mut view.view;
        let now = on.context.now;
        let namespace = self.namespace.clone().unwrap_or_else(|| Namespace::new(NAMESPACE));
        // Keep only the last entry for each task. Otherwise two entries would overwrite each other in every call.
        let last: BTreeMap<_, _> =
            self.tasks.iter().map(|task| ((&task.execution_kind, &task.lane_id), task)).collect();

        let mut outcome = TasksDeclared::default();
        for ((kind, _), task) in last {
            let task = task.fitted(&mut outcome.warnings);
            let mut extensions = Extensions::default();
            extensions.keep(self.actor_of(kind).as_ref())?;
            let new = DeclaredTask { namespace: namespace.clone(), task, declared_at: now, extensions };
            let key = new.key();
            // Name the timer after the declaration. `kept` returns the kind and name under which a record is
            // stored.
            let timer_name = key.kept().map_or_default(|(_, timer_name)| timer_name);

            let is_same = |old: &DeclaredTask| old.task == new.task && old.extensions == new.extensions;
            match view.named::<DeclaredTask>(&key) {
                Some(old) if is_same(&old) && now < old.declared_at.plus(REFRESH_MS) => continue,
                Some(old) => view.cancel_timer(old.declared_at.plus(KEPT_MS), &timer_name),
                None if tasks_of(view, &namespace) >= TASKS_MAX => {
                    let full = format!(
                        "the task {kind:?} was not declared, because a namespace can declare at most {TASKS_MAX} tasks"
                    );
                    outcome.warnings.push(full);
                    continue;
                }
                None => adjust_counts(view, &new, 1),
            }

            view.set_timer(Timer::new(now.plus(KEPT_MS), &timer_name, StoredCommand::of(&ExpireDeclaration { key })?));
            view.put_named(new);
            outcome.written += 1;
        }
        Ok(outcome)
    }
}

/// Removes a declaration. Its timer holds this command, and each write replaces that timer.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ExpireDeclaration {
    /// The key of the declaration.
    pub key: RecordKey,
}

impl PartitionRule for ExpireDeclaration {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        if let Some(old) = view.view.named::<DeclaredTask>(&self.key) {
            adjust_counts(&mut view.view, &old, -1);
            view.view.set(old.key(), None);
        }
        Ok(())
    }
}

/// Returns the number of tasks that a namespace has declared.
fn tasks_of(view: &mut View<'_>, namespace: &Namespace) -> u32 {
    view.named::<DeclaredCount>(&DeclaredCount::key_of(namespace)).map_or(0, |count| count.tasks)
}

/// Adds a declaration to the counts of its namespace and of its kind, or subtracts it.
fn adjust_counts(view: &mut View<'_>, DeclaredTask { namespace, task, .. }: &DeclaredTask, by: i32) {
    let tasks = tasks_of(view, namespace).saturating_add_signed(by);
    put_unless_zero(view, tasks, DeclaredCount { namespace: namespace.clone(), tasks });

    let lane_id = task.lane_id.clone();
    let kind = task.execution_kind.clone();
    let old = view.named::<DeclaredKind>(&DeclaredKind::key_of(&lane_id, &kind));
    let namespaces = old.map_or(0, |old| old.namespaces).saturating_add_signed(by);
    put_unless_zero(view, namespaces, DeclaredKind { lane_id, kind, namespaces });
}

/// Stores a counter's record, or deletes it if the count is 0.
fn put_unless_zero(view: &mut View<'_>, count: u32, record: impl Kinded) {
    view.set(record.key(), (count > 0).then(|| Arc::new(record).into_record()));
}
