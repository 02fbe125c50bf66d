//! The requests and answers of the HTTP API, for the server and the client alike.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! * A request holds ids and words as text. [`Request::read`] or the handler parses them, so that a refusal names its
//!   field.
//! * An answer is the contract's own type where their JSON is the same.
//! * An existing answer may gain fields, but never loses or changes one. Most tag their outcome
//!   externally (`{"Created": {…}}`); states are snake_case.
//! * A new answer has instants as RFC 3339 named `…_at`, durations named `…_ms`, its outcome as
//!   `{"outcome": …}` and lists as `{"items": […], "next": …}`.

mod access;
mod actors;
mod assignment;
mod base64;
mod batch;
mod condition;
mod error;
#[doc(hidden)]
pub mod exchange;
mod executions;
pub mod fields;
mod flow_reads;
mod flows;
mod grants;
mod keys;
mod lease;
mod leases;
mod maintenance;
pub mod openapi;
mod operator;
mod payload;
mod reads;
mod request;
mod signals;
mod suspension;
mod values;
mod work;

pub use self::access::*;
pub use self::actors::*;
pub use self::assignment::*;
pub use self::base64::*;
pub use self::batch::*;
pub use self::condition::*;
pub use self::error::*;
pub use self::executions::*;
pub use self::flow_reads::*;
pub use self::flows::*;
pub use self::grants::*;
pub use self::keys::*;
pub use self::lease::*;
pub use self::leases::*;
pub use self::maintenance::*;
pub use self::operator::*;
pub use self::payload::*;
pub use self::reads::*;
pub use self::request::*;
pub use self::signals::*;
pub use self::suspension::*;
pub use self::values::*;
pub use self::work::*;
pub use leasehold_core::wire::intern;

pub use leasehold_input::Instant;
