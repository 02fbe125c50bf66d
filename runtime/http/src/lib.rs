//! The engine over HTTP and JSON.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! [`router`] puts an [`Engine`](leasehold_contract::Engine) behind `/v1`;
//! [`serve()`] answers a listener with it until it is told to stop.
//!
//! The routes derive from the table of operations: a row names the module `concern::operation`,
//! which has its handler. A handler that only calls the engine is a row of `handlers!` in its concern;
//! any other has a file with its tests. Requests and answers are the types of [`leasehold_wire`].
//!
//! The gate resolves the caller, and the route's rows admit it before the body is read.
//! A handler then gets an engine that checks each call against that caller.
//!
//! # Conventions
//!
//! * Bytes are base64 strings in the standard alphabet, with padding. Payloads
//!   and results may also be JSON (`payload`).
//! * Unknown fields and query parameters are refused with the nearest known name.
//! * An execution id stands in the path in either of its spellings. A body
//!   may repeat it and must then name the same execution.
//! * A `now` in a request is accepted and not looked at: time is the store's.
//! * Every refusal is the envelope `{error, code, message, kind?, retryable?, …}`.

mod actor_token;
mod actors;
mod answer;
mod api;
mod auth;
mod batch;
mod body;
mod bound;
mod cors;
mod credentials;
mod derived;
mod error;
mod exchange;
mod executions;
mod fallback;
mod flows;
mod gate;
mod guard;
mod handlers;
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
    AdvanceRequest, BackupSource, BodyLimits, Extras, HealthCheck, HealthDetails, HttpOptions, Metrics, Pages,
    StoreTrouble, TestClock,
};
pub use router::{router, router_with};
pub use secret::{Secret, SecretError};
pub use serve::{ConnectionLimits, Tls, TlsError, mounted_router, serve, serve_lingering, serve_on, serve_with};
