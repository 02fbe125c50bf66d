//! Finds out who calls, and decides what that caller may do.
//!
//! ```text
//! token, cookie or proxy ──▶ Access ──▶ Caller ──▶ Guarded ──▶ Engine
//! ```
//!
//! A node has one [`Access`]. It turns the credentials of a request into a [`Caller`].
//! [`Guarded`] is the engine as that caller may use it. Handlers and pages get no other.
//! Each refusal is a [`Denial`].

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
