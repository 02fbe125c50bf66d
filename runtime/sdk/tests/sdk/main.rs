//! Workers and clients, in the process of an engine and over HTTP.

mod diagnostics;
mod engine;
mod nodes;
#[cfg(feature = "remote")]
mod remote;
