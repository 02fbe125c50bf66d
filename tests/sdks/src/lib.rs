//! The runner of the scenarios that every SDK must pass, and the driver of the Rust SDK.
//!
//! `README.md` describes the scenarios and the contract between the two.

pub mod driver;
pub mod runner;
