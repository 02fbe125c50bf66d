//! Runs `leasehold serve` processes under a load, and audits their store afterwards.
//!
//! ```text
//! load ── HTTP ──▶ nodes ──▶ store
//!   │                          │
//!   └──▶ ledger ──▶ audit ◀────┘
//! ```
//!
//! The load runs in this process, which nobody kills. It enters every response in the ledger, and repeats a call until
//! the outcome is known. In the end all work finishes, the nodes stop, and the audit compares ledger and store.

pub mod audit;
pub(crate) mod busy;
mod clients;
pub mod contents;
pub(crate) mod ledger;
pub mod load;
pub mod nodes;
mod operators;
pub mod options;
pub mod owners;
pub mod site;
pub mod time;
pub mod work;

use crate::Fallible;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit on file handles where the system has no hard one. macOS allows no more.
const HANDLES: u64 = 10_240;

/// Raises the limit on file handles, because each call that waits for a node holds a connection.
pub fn raise_handle_limit() -> Fallible {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum.or(Some(HANDLES)), ..limit })?)
}

/// Fails with the first ten problems, if there is one.
pub(crate) fn verdict(problems: &[String]) -> Fallible {
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!("{} problems, first:\n{}", problems.len(), problems[..problems.len().min(10)].join("\n")).into())
}
