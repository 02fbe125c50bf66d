//! Durable steps: a handler as straight-line code that survives crashes and deployments.
//!
//! ```no_run
//! use leasehold_sdk::{Steps, TaskDef, Wait};
//! use std::time::Duration;
//! # #[derive(serde::Serialize, serde::Deserialize)] struct Item { id: u64 }
//! # #[derive(serde::Deserialize)] struct Order { items: Vec<Item> }
//! # type Parcel = String;
//! # type Label = String;
//! # async fn pay(_: &Order, _key: String) -> std::io::Result<u64> { Ok(7) }
//!
//! const ORDER: TaskDef<Order, Label> = TaskDef::new("order");
//! const PACK: TaskDef<Item, Parcel> = TaskDef::new("pack");
//! const SHIP: TaskDef<Vec<Parcel>, Label> = TaskDef::new("ship");
//! const REFUND: TaskDef<u64> = TaskDef::new("refund");
//!
//! async fn order(order: Order, steps: Steps) -> anyhow::Result<Label> {
//!     steps.run("charge", |step| pay(&order, step.idempotency_key())).undo(|paid| REFUND.child(paid)).await?;
//!     let packs = order.items.iter().map(|item| steps.spawn_task(("pack", item.id), PACK, item));
//!     let parcels = steps.all_tasks(packs).await?;
//!     steps.sleep("cool-off", Duration::from_hours(24)).await?;
//!     steps.wait("release", Wait::approval()).await?;
//!     Ok(steps.call_task("ship", SHIP, &parcels).await?)
//! }
//! # fn register(worker: leasehold_sdk::WorkerBuilder) -> leasehold_sdk::WorkerBuilder { worker.task(ORDER, order) }
//! ```
//!
//! Each *run* of the handler starts at its first line. A step whose name is in the execution's journal returns the
//! stored outcome at once. When all branches wait, the run *parks*: its future is dropped and its slot is free.
//!
//! * Effects belong in steps.
//! * Code between steps runs again on every run.
//! * Join or race branches in the handler's own task. Wrap their other awaits in [`Steps::busy`].
//!
//! # Misuse
//!
//! A handler cannot catch these mistakes. The worker logs the line and the remedy, and parks the execution.
//! It tries again at most an hour apart, so a corrected deployment heals it.
//!
//! * A name is used twice in one run, is empty, or has more than 256 bytes.
//! * A step is called in the body of a step, or in a spawned task.
//! * A stored entry no longer fits its call, or a stored value no longer decodes.
//! * A step [undoes](Run::undoes) one that has no result, or has an undo of its own too.
//! * The handler waits only for a step that it has given up, or for a topic that it has closed.
//! * [`Steps::wait`] stands beside another wait.
//!
//! # Model
//!
//! ```text
//! steps    check the journal, queue entries, and state their needs     handle, run, children, choice, close, suspend
//! state    plans the next write or park from the queue and the needs   state, plan, order, bodies, holds, give_up
//! driver   polls the handler, sends one write at a time, reads news    driver, turns, link, cache, ending, linger
//! journal  folds entries into the outcome of each name                 journal
//! ```

mod asks;
mod bodies;
mod bugs;
mod cache;
mod child;
mod child_tasks;
mod children;
mod choice;
mod close;
mod current;
mod driver;
mod ending;
mod failed;
mod fallbacks;
mod give_up;
mod handle;
mod holds;
mod journal;
mod linger;
mod link;
mod method;
mod name;
mod options;
mod order;
mod plan;
mod reaction;
mod rerun;
mod retry_mark;
mod run;
mod running;
mod site;
mod state;
mod suspend;
#[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
pub mod transact;
mod turns;
mod unreadable;

pub use crate::waits;
pub use asks::Ask;
pub use child::Child;
pub use child_tasks::SpawnedTask;
pub use children::Spawned;
pub use choice::{Branch, When, Won};
pub use failed::StepFailed;
pub(crate) use fallbacks::is_fallback_marker;
pub use handle::Steps;
pub use name::{Step, StepName};
pub use options::{OnBug, OnError, StepDefaults};
pub use run::Run;
pub(crate) use {
    cache::Cache,
    driver::{decline, drive, give_back_if_begun},
    link::engine_time,
    method::{is_in_body, misused},
    retry_mark::append_marked,
    site::Shared,
    unreadable::{give_back, unreadable},
};

/// The future of a step that borrows nothing.
pub type StepFuture<T> = futures::future::BoxFuture<'static, Result<T, StepFailed>>;

/// The full name of a step, with its scopes.
type Name = std::sync::Arc<str>;
