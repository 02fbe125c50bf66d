//! Durable actors: a stored state with a mailbox, whose messages run once each, one at a time and in order.
//!
//! ```no_run
//! use leasehold_sdk::{Client, DurableActor, HandlerError, Me, Method, WorkerBuilder};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Cart {
//!     items: Vec<String>,
//! }
//!
//! impl DurableActor for Cart {
//!     const NAME: &str = "cart";
//! }
//!
//! const ADD: Method<Cart, String, usize> = Method::new("add");
//!
//! async fn add(me: &mut Me<Cart>, item: String) -> Result<usize, HandlerError> {
//!     me.items.push(item);
//!     Ok(me.items.len())
//! }
//!
//! # async fn example(worker: WorkerBuilder, client: Client) -> Result<(), Box<dyn std::error::Error>> {
//! worker.method(ADD, add).start().await?;
//! assert_eq!(client.durable(Cart::at("ann")).ask(ADD, "tea".into()).await?, 1);
//! # Ok(())
//! # }
//! ```
//!
//! One commit ends a message and stores its state, tells and reminders. A method that fails changes nothing.
//! A method may run more than once, so its effects on the outside belong in steps.
//!
//! A pure method (`pure_method`) uses no steps and touches nothing outside its actor. Up to 64 of its queued messages
//! run as a batch with one commit. Methods run in the lane `leasehold.actors` and have their own worker slots, so tasks
//! that wait for an actor cannot use up the slots that the actor needs.
//!
//! # Failures
//!
//! An uncaught permanent error from a step or from `Steps::ask` rejects the message. Steps keep their own retries in a
//! method that a client asks, and get 150 retries each in a `tell`. A `Steps::ask` from a method that was started by
//! `tell` gets 150 retries, or 3 if the called method has already stored a step's result. After the third retry, the
//! called actor runs other messages between retries. When a periodic reminder uses up its retries, `leasehold doctor`
//! reports `period_lost`.
//!
//! Otherwise the actor is blocked while a message waits for a retry. After a timeout, it stays blocked until the old
//! handler has returned. If a worker lacks the method, the message waits for a worker that has it, but a reminder with
//! `every` skips that period.
//!
//! If a state has a newer schema than the worker's code, or the worker cannot read it without losing data, the worker
//! logs the reason and does not run the message. The message does not fail, and the state is not reset. A migrated
//! state is stored when the next message completes. If a state does not survive a round trip through JSON, the method
//! fails with `handler_result`, and the old state is kept.
//!
//! These mistakes fail a message with `actor_misused`:
//!
//! * Changing the state, calling `tell` or setting a reminder inside a step. A change is detected only if it is made
//!   through `me`, not through a reference that was taken earlier.
//! * Calling `Steps::wait` or waiting for a topic without `holds_key`.
//! * Calling `Steps::tell` or `Steps::restart`.
//! * Using a client to ask the method's own actor, or to send outside a step.
//!
//! # Mistakes that do not compile
//!
//! A wrong argument:
//!
//! ```compile_fail,E0308
//! # use leasehold_sdk::{Client, DurableActor, Method};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart {}
//! # impl DurableActor for Cart { const NAME: &str = "cart"; }
//! # const ADD: Method<Cart, String, usize> = Method::new("add");
//! # async fn example(client: Client) {
//! client.durable(Cart::at("ann")).ask(ADD, 7).await.unwrap();
//! # }
//! ```
//!
//! A method of another actor:
//!
//! ```compile_fail,E0308
//! # use leasehold_sdk::{Client, DurableActor, Method};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart {}
//! # impl DurableActor for Cart { const NAME: &str = "cart"; }
//! # const ADD: Method<Cart, String, usize> = Method::new("add");
//! # struct Wallet;
//! const DEBIT: Method<Wallet, u64> = Method::new("debit");
//! # async fn example(client: Client) {
//! client.durable(Cart::at("ann")).ask(DEBIT, 7).await.unwrap();
//! # }
//! ```
//!
//! A function with another result than its method:
//!
//! ```compile_fail,E0271
//! # use leasehold_sdk::{DurableActor, HandlerError, Me, Method, WorkerBuilder};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart {}
//! # impl DurableActor for Cart { const NAME: &str = "cart"; }
//! # const ADD: Method<Cart, String, usize> = Method::new("add");
//! async fn add(_: &mut Me<Cart>, item: String) -> Result<String, HandlerError> { Ok(item) }
//! # fn example(worker: WorkerBuilder) -> WorkerBuilder {
//! worker.method(ADD, add)
//! # }
//! ```
//!
//! An ask in a handler that names neither `undo` nor `no_undo`:
//!
//! ```compile_fail,E0277
//! # use leasehold_sdk::{DurableActor, Method, Steps};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart {}
//! # impl DurableActor for Cart { const NAME: &str = "cart"; }
//! # const ADD: Method<Cart, String, usize> = Method::new("add");
//! # async fn example(steps: Steps) {
//! steps.ask("add", Cart::at("ann"), ADD, "tea".into()).await;
//! # }
//! ```

#![cfg_attr(not(any(feature = "engine", feature = "remote")), allow(unused, reason = "no worker calls methods"))]

mod batch;
mod codec;
mod defaults;
mod definition;
mod function;
mod guard;
mod me;
mod members;
mod middleware;
mod serve;

#[cfg(feature = "engine")]
pub(crate) use codec::{Baseline, Layout};
pub use definition::{Address, AnyActor, DurableActor, Method};
pub use function::{MethodFn, StepsMethodFn};
pub use leasehold_core::mailbox::OnFailure;
pub use me::{Me, Remind};
pub(crate) use {codec::read, function::Registered, guard::check_send, serve::Serving};
