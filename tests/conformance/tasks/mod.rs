//! The catalogue of tasks.

pub mod declare_tasks;
pub mod decline_task;
pub mod list_tasks;

use crate::case::Case;
use crate::registry::worker;
use leasehold_contract::{DeclareTasks, ListTasks, RegisterWorker, TaskDeclaration, TaskEntry, TasksDeclared};
use leasehold_core::ids::{LaneId, Namespace};

fn task(kind: &str, lane: &'static str) -> TaskDeclaration {
    TaskDeclaration::new(kind, LaneId::new(lane))
}

async fn declare(case: &Case, namespace: &'static str, tasks: Vec<TaskDeclaration>) -> TasksDeclared {
    let mut args = DeclareTasks::new(tasks);
    args.namespace = Some(Namespace::new(namespace));
    case.engine.declare_tasks(args).await.unwrap()
}

async fn listed(case: &Case) -> Vec<TaskEntry> {
    case.engine.list_tasks(ListTasks::default()).await.unwrap().items
}

/// Registers a worker of the usual lane that lists a kind.
async fn serve(case: &Case, kind: &str) {
    case.engine.register_worker(RegisterWorker { kinds: vec![kind.to_owned()], ..worker("other") }).await.unwrap();
}
