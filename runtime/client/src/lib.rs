//! The HTTP client of a Leasehold server.
//!
//! [`HttpEngine`] implements every trait of [`contract::Engine`] over one or more addresses.
//!
//! A [`Client`] is one address. It sends requests to one server over HTTP or HTTPS and reuses its
//! connections. Every wait has a deadline. The client follows no redirect and
//! repeats no request that it has sent: only the caller knows if that is safe.
//!
//! ```no_run
//! # async fn example() -> Result<(), leasehold_client::Error> {
//! use leasehold_client::{Authority, Client, Request};
//!
//! let client = Client::new("https://work.example", Some("token"))?.trusting(&Authority::from_file("ca.pem")?)?;
//! let response = client.send(Request::get("/v1/time")).await?;
//! assert!(response.status.is_success());
//! # Ok(())
//! # }
//! ```
//!
//! # Retries
//!
//! If a call fails, `HttpEngine` tries the next URL, provided that the call definitely had no effect or is safe to
//! retry. The exception is `shutdown_prepare`, which is meant for one particular node.
//!
//! Reads, creates and other idempotent operations are safe to retry. So are:
//!
//! * a claim or poll with a `request_id`;
//! * a suspension, signal or actor message with an idempotency key;
//! * an approval with its waitpoint's id;
//! * a completion or failure with its handle or fence.
//!
//! # Differences from an embedded engine
//!
//! The server validates input more strictly than an embedded engine. It rejects out-of-range priorities, unknown policy
//! fields, timestamps in seconds and claim grants longer than 60 s. When you suspend an execution, the server ignores
//! `SuspendArgs::now` and uses the store's clock.

mod address;
mod call;
mod client;
mod engine;
mod error;
mod filter;
mod message;
mod overload;
mod rounds;
mod servers;
mod tls;

pub use address::encoded;
pub use call::Call;
pub use client::Client;
pub use engine::HttpEngine;
#[doc(hidden)]
pub use engine::Routes;
pub use error::Error;
#[doc(hidden)]
pub use filter::Filter;
pub use hyper::{Method, StatusCode};
#[doc(hidden)]
pub use leasehold_core as core;
pub use message::{DEADLINE_DEFAULT, Download, Request, Response};
#[doc(hidden)]
pub use overload::TokioTimer;
pub use servers::Cause;
pub use tls::Authority;
pub use {leasehold_contract as contract, leasehold_wire as wire};
