//! Durable steps: a handler as straight-line code that survives crashes and deployments.
//!
//! ```no_run
//! use leasehold_sdk::{HandlerError, Steps, TaskDef, Wait};
//! use std::time::Duration;
//! # #[derive(serde::Serialize, serde::Deserialize)] struct Item { id: u64 }
//! # #[derive(serde::Serialize, serde::Deserialize)] struct Order { items: Vec<Item> }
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
//!     if !steps.wait("release", Wait::approval()).await?.is_approved() {
//!         anyhow::bail!(HandlerError::permanent("the order was rejected"));
//!     }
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
//! # Races
//!
//! Stored results are returned in the order in which they were stored, so a race has the same winner on every run.
//! `run` and `wait` start at their first poll, and `spawn` when it is called. No step returns while a body with an undo
//! or a transaction is running, so the winner never cuts such a body short.
//!
//! On later runs, a step that the handler has dropped does not run and never returns. If the handler fails before it
//! has started another step, a retry or a replay runs the dropped step again. So in a race, put any code that can fail
//! in a step.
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
//! * Something that is not a step, such as a Tokio timer, drops a running step that has an undo or a transaction.
//! * The handler completes without a step that it has dropped, although that step has an undo and took effect.
//!
//! If a step's result or undo cannot be stored, the execution parks until an operator promotes it, because each new run
//! would repeat the body.
//!
//! # How a run works
//!
//! This section is for readers of the source. A *body* is the function that a step runs, and a *branch* is one of the
//! futures that a handler awaits at the same time. *News* are the entries that others add to the journal: messages, the
//! ends of children, and proof that a time has come.
//!
//! 1. The driver loads the journal and calls the handler.
//! 2. A step looks for its name in the journal. If there is no outcome, it runs its body or queues an entry, and then
//!    blocks with a `Need`.
//! 3. The driver sends the queued entries, one write at a time. It adds each answer to the journal, and wakes the steps
//!    that it concerns.
//! 4. Steps return one at a time in the journal's order, so that a race has the same winner in every run.
//! 5. If all branches need news, the last write also parks the execution. If the handler ends, the driver stores the
//!    remaining entries and reports the outcome.
//!
//! The Python and TypeScript SDKs use the same names for these files and types, so change all three together.
//!
//! ```text
//! the kinds of steps   api, tries, one_try, body, keys, children, asks, choice, close, suspend, transact
//! one call of a step   site
//! the state of a run   state, with one type in each of names, writes, waiters, order, bodies, holds, pending_choices,
//!                      failures, fallbacks, abandoned and actor_run
//! the driver           driver, plan, parking, entries
//! the end of a run     ending, forget, bugs
//! stored entries       journal, cache
//! ```
//!
//! Rust needs some files of its own. A future moves only when it is polled, so `poller` polls the handler and finds out
//! when it is quiet. Dropping a future cancels it, so `give_up` records dropped steps, and `linger` keeps polling
//! bodies after a cancel. The remaining files hold builders and errors, or do work that the other SDKs do in their
//! workers.

mod abandoned;
mod actor_run;
mod api;
mod asks;
mod bodies;
mod body;
mod bugs;
mod cache;
mod child;
mod child_bugs;
mod child_tasks;
mod children;
mod choice;
mod close;
mod current;
mod driver;
mod ending;
mod entries;
mod failed;
mod failures;
mod fallbacks;
mod forget;
mod give_up;
mod holds;
mod journal;
mod keys;
mod linger;
mod method;
mod names;
mod one_try;
mod options;
mod order;
mod parking;
mod pending_choices;
mod plan;
mod poller;
mod reaction;
mod reads;
mod rerun;
mod retry_mark;
mod saved_waits;
mod site;
mod stale_output;
mod state;
mod suspend;
#[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
pub mod transact;
mod tries;
mod unreadable;
mod waiters;
mod writes;

pub use crate::waits;
pub use api::Steps;
pub use asks::Ask;
pub use child::Child;
pub use child_tasks::SpawnedTask;
pub use children::Spawned;
pub use choice::{Branch, When, Won};
pub(crate) use entries::is_fallback_marker;
pub use failed::StepFailed;
pub use keys::Step;
pub use names::StepName;
pub use options::{OnBug, OnError, StepDefaults};
pub use tries::Run;
pub(crate) use {
    cache::Cache,
    child_bugs::park_on_bug,
    driver::{decline, drive, give_back_if_begun},
    method::{is_in_body, misused},
    retry_mark::{OriginTry, append_marked},
    site::Shared,
    unreadable::{HandlerKind, give_back, unreadable},
};

/// The future of a step that borrows nothing.
pub type StepFuture<T> = futures::future::BoxFuture<'static, Result<T, StepFailed>>;

/// The full name of a step, with its scopes.
type Name = std::sync::Arc<str>;
