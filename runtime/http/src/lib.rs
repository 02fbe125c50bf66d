//! The HTTP server, which offers the engine's operations as a JSON API.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! [`router`] builds the routes under `/v1` for an [`Engine`](leasehold_contract::Engine). [`serve()`] serves them on a
//! listener until it is told to stop.
//!
//! `table.rs` generates the routes from the table of operations ([`leasehold_operations`]), which has one *row* for
//! each operation. A row marked `by_hand` has a handwritten handler in its group's module, such as `leases::renew`.
//!
//! Where the JSON of a request or response differs from the contract's types, its type is in [`leasehold_wire`]. An
//! error response is a `Refusal` (`error.rs`).
//!
//! # The path of a request
//!
//! 1. `serve.rs` accepts the connection.
//! 2. The *gate*, a middleware, resolves the caller (`gate.rs`, `auth.rs`). On a server without a token, `guard.rs`
//!    first rejects requests from foreign web pages.
//! 3. The route checks the caller's scopes, before the body is read (`routes.rs`).
//! 4. `body.rs` reads the body, within the memory limit that all requests share (`bound.rs`).
//! 5. The handler gets an `Api`, whose engine checks each call against the caller.
//!
//! # Conventions
//!
//! * Bytes are base64 strings in the standard alphabet, with padding. Payloads
//!   and results may also be JSON (`payload`).
//! * Unknown fields and query parameters are refused, and the error suggests the nearest known name.
//! * An execution id in a path may be written as `{fp:N}:UUID` or as `fpN-UUID`. If the body repeats the id, it must
//!   name the same execution.
//! * A field `now` in a request is accepted but ignored, because the engine uses the store's clock.
//! * Every error response has the form `{error, code, message, kind?, retryable?, …}`.

mod actor_token;
mod actors;
mod answer;
mod api;
mod arguments;
mod auth;
mod batch;
mod body;
mod bound;
mod cors;
mod credentials;
mod error;
mod exchange;
mod executions;
mod fallback;
mod flows;
mod gate;
mod guard;
mod health;
mod horizon;
mod ids;
mod lease;
mod leases;
mod listener;
mod maintenance;
mod metrics;
mod operator;
mod options;
mod path;
mod placement;
mod probes;
mod query;
mod read_token;
mod reads;
mod router;
mod routes;
mod schedules;
mod secret;
mod serve;
mod signature;
mod suspension;
mod table;
mod test_clock;
mod throttle;
mod trace;
mod verbatim;
mod whoami;
mod work;

#[cfg(test)]
mod docs;
#[cfg(test)]
mod testing;

pub use cors::{Cors, CorsError};
pub use guard::{Hosts, HostsError};
pub use leasehold_access::AccessOptions;
pub use listener::{InsecureListener, check_listener};
pub use options::{
    AdvanceRequest, BackupSource, BodyLimits, HealthCheck, HealthDetails, HttpOptions, Metrics, Pages, StoreTrouble,
    TestClock,
};
pub use router::router;
pub use secret::{Secret, SecretError};
pub use serve::{ConnectionLimits, Tls, TlsError, mounted_router, serve, serve_on};
