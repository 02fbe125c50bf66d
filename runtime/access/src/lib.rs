//! Authenticates callers, checks their permissions, and writes the audit log.
//!
//! ```text
//! token, cookie or proxy ──▶ Access ──▶ Caller ──▶ Guarded ──▶ Engine
//! ```
//!
//! A node has one [`Access`], which turns the credentials of a request into a [`Caller`]. [`Guarded`] wraps the engine
//! and checks each call against that caller. HTTP handlers and dashboard pages get no other engine. Each refusal is a
//! [`Denial`]. Start reading at `guarded/mod.rs`.
//!
//! # Terms
//!
//! * The *root key* is the server's own token, which may do everything. Other *keys* are API keys.
//! * A *row* is an [`Operation`] in the table of operations. It names the [`Scope`] that a caller needs.
//! * A *confined* caller, or *tenant*, is restricted to one namespace. Anything in another namespace is *foreign* to
//!   it.
//! * A lane whose name begins with `shop:` is *private* to the namespace `shop`. Other lanes are *shared*.
//! * A caller's *limits* are the budgets and the quota policy that all its work gets. Its *ceilings* are the highest
//!   priority and the longest retention that it may set.
//! * A *read token* lets a browser read one execution or one actor, which is the token's *target*.

mod access;
mod actor_lanes;
mod caller;
mod denial;
mod guarded;
mod keys;
mod leases;
mod logouts;
mod proxy;
mod signed;
mod watch;

pub use access::{Access, AccessOptions};
pub use caller::{Caller, CallerKind, Rights};
pub use denial::Denial;
pub use guarded::Guarded;
pub use leasehold_operations::{Operation, Scope, Subject, named};
pub use proxy::{Grant, GrantTerms, Proxy};
pub use signed::{LOGIN_TTL, READ_TOKEN_TTL, READ_TOKEN_TTL_MAX, Signed, is_read_token};
