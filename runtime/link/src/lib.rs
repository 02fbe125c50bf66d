//! Carries calls between the nodes of a cluster.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! ```text
//!  Link ── control connection ──▶ serve ──▶ Handler
//!       ── data connection ─────▶
//!       ── actors connection ───▶
//!
//!  a connection:  Network (TLS over TCP, or pipes) → proof of the secret → HTTP/2 or a shared stream
//! ```
//!
//! Messages are opaque bytes. A call is `POST /internal/v1/<route>` on an HTTP/2 stream of its own, except that the
//! many small calls of live actors share one stream (`shared/`).
//! A link never repeats a request that it has sent. [`Failure`] states whether the handler may have seen it.
//!
//! A call has one response. A *standing question* is a request that stays open, and may receive a stream of
//! [`Answers`]. An [`Endpoint`] belongs to one *incarnation* of a node: the period in which the node has one id and one
//! lease.
//!
//! Time and randomness come from the [`Endpoint`]. So a test that runs on one thread over [`Pipes`], the in-memory
//! network, can be reproduced from its seed.

mod answers;
mod capacity;
mod connection;
mod endpoint;
mod failure;
mod limit;
mod link;
mod message;
mod network;
mod pipes;
mod proof;
mod respond;
mod serve;
mod settings;
mod shared;
#[cfg(feature = "tcp")]
mod tcp;

pub use answers::Answers;
pub use capacity::Pool;
pub use endpoint::Endpoint;
pub use failure::Failure;
pub use limit::Limit;
pub use link::{Channel, Link};
pub use network::{Duplex, Incoming, Network};
pub use pipes::Pipes;
pub use respond::{Answer, Handler};
pub use serve::{Closer, Connections, serve};
pub use settings::{CALL_BYTES_MAX, CALLS_MAX, MESSAGE_BYTES_MAX, QUESTIONS_MAX, SUBSCRIPTIONS_MAX};
#[cfg(feature = "tcp")]
pub use tcp::Reloading;
#[cfg(feature = "tcp")]
pub use tcp::{Tcp, Tls, local_address_towards, public_server};
