//! Carries calls between the nodes of a cluster.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! ```text
//!  Link ── control connection ──▶ serve ──▶ Handler
//!       ── data connection ─────▶
//!
//!  a connection:  Network (TCP, TLS or pipes) → proof of the secret → HTTP/2
//! ```
//!
//! Messages are opaque bytes. A call is `POST /internal/v1/<route>` on a stream of its own.
//! A link never repeats a request that it has sent. [`Failure`] states whether the handler may have seen it.
//!
//! A call has one response. A *standing question* is a request that stays open, and may receive a stream of
//! [`Answers`]. An [`Endpoint`] belongs to one *incarnation* of a node: the period in which the node has one id and one
//! lease.
//!
//! Time and randomness come from the [`Endpoint`]. On [`Pipes`] and one thread, a seed repeats a run.

mod answers;
mod capacity;
mod connection;
mod endpoint;
mod failure;
mod link;
mod message;
mod network;
mod pipes;
mod proof;
mod respond;
mod serve;
mod settings;
#[cfg(feature = "tcp")]
mod tcp;

pub use answers::Answers;
pub use endpoint::Endpoint;
pub use failure::Failure;
pub use link::{Channel, Link};
pub use network::{Duplex, Incoming, Network};
pub use pipes::Pipes;
pub use respond::{Answer, Handler};
pub use serve::serve;
pub use settings::{CALL_BYTES_MAX, CALLS_MAX, MESSAGE_BYTES_MAX, QUESTIONS_MAX};
#[cfg(feature = "tcp")]
pub use tcp::Reloading;
#[cfg(feature = "tcp")]
pub use tcp::{Tcp, Tls, local_address_towards, public_server};
