//! The requests and answers of the HTTP API, for the server and the client alike.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! The types follow these conventions, where an *answer* is the body of a response:
//!
//! * A request holds ids and enum values as text. [`Request::read`] or the route's handler parses them, so that an
//!   error can name the field.
//! * If a type of `leasehold-contract` already has the right JSON, it is the answer, and this crate adds no type.
//! * An existing answer may gain fields, but never loses or changes one. Most existing answers have their outcome as
//!   the outer key (`{"Created": {…}}`). States are snake_case.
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
