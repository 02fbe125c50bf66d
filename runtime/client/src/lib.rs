//! The engine of a server, for programs that only speak HTTP.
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
pub use message::{DEADLINE_DEFAULT, Download, Request, Response};
#[doc(hidden)]
pub use overload::TokioTimer;
pub use servers::Cause;
pub use tls::Authority;
pub use {leasehold_contract as contract, leasehold_core as core, leasehold_wire as wire};
