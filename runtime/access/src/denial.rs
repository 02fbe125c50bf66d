//! Defines the refusals of access, and counts and logs them.
//!
//! `leasehold_access_denials_total` counts the denials by code. The server logs at most one per minute for each code.

use leasehold_contract::EngineError;
use parking_lot::Mutex;
use std::time::Duration;

/// The time between two log lines about one code.
const QUIET: Duration = Duration::from_secs(60);

/// A refusal of access.
///
/// [`EngineError`] cannot gain a variant. So a denial is an `invalid_input` error inside `Contextual`, with its code as
/// the context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Denial {
    /// The key, token or cookie is missing, wrong, revoked or expired.
    Unauthorized,
    /// A read token has expired.
    TokenExpired,
    /// The caller lacks a scope.
    ScopeMissing,
    /// The server refuses all changes.
    ReadOnly,
    /// No grant names a group of the person.
    NoGrant,
    /// The call names another namespace, or concerns all.
    NamespaceRefused,
    /// The call names a lane that the caller may not use in this way.
    LaneRefused,
    /// The call names a limit that the caller does not have, or would escape one of its limits or ceilings.
    LimitRefused,
    /// The caller may not vote at this waitpoint, or has voted.
    VoteRefused,
    /// Another namespace has the chosen id.
    IdTaken,
}

/// Each denial in the order of its variants, with its code and its HTTP status.
const ALL: [(Denial, &str, u16); 10] = [
    (Denial::Unauthorized, "unauthorized", 401),
    (Denial::TokenExpired, "token_expired", 401),
    (Denial::ScopeMissing, "scope_missing", 403),
    (Denial::ReadOnly, "read_only", 403),
    (Denial::NoGrant, "no_grant", 403),
    (Denial::NamespaceRefused, "namespace_refused", 403),
    (Denial::LaneRefused, "lane_refused", 403),
    (Denial::LimitRefused, "limit_refused", 403),
    (Denial::VoteRefused, "vote_refused", 403),
    (Denial::IdTaken, "id_taken", 409),
];

impl Denial {
    /// Returns the denial that an error stands for.
    pub fn of(error: &EngineError) -> Option<Self> {
        let EngineError::Contextual { context, .. } = error else { return None };
        ALL.iter().find(|(_, code, _)| code == context).map(|(denial, ..)| *denial)
    }

    /// Returns the cause and the remedy, if the error is a denial.
    pub fn detail(error: &EngineError) -> Option<&str> {
        match (Self::of(error), error.root()) {
            (Some(_), EngineError::Validation { detail, .. }) => Some(detail),
            _ => None,
        }
    }

    /// Returns its code.
    pub const fn code(self) -> &'static str {
        ALL[self as usize].1
    }

    /// Returns its HTTP status.
    pub const fn status(self) -> u16 {
        ALL[self as usize].2
    }

    /// Returns it as an error.
    pub fn error(self, detail: impl Into<String>) -> EngineError {
        leasehold_core::access::denial(self.code(), detail)
    }
}

/// Returns the denial for invalid credentials. It is always the same, so that it reveals nothing about a key.
pub(crate) fn unauthorized() -> EngineError {
    Denial::Unauthorized.error("the API key is missing, wrong, expired or revoked")
}

/// The count of one kind of denial, and the state of its logging.
#[derive(Clone, Copy, Default)]
struct Tally {
    count: u64,
    /// The count at the last log line.
    logged: u64,
    /// No further line is logged before this monotonic time.
    quiet_until: Duration,
}

/// The denials of a node by code.
#[derive(Default)]
pub(crate) struct Tallies(Mutex<[Tally; ALL.len()]>);

impl Tallies {
    /// Counts a denial. If it should be logged, returns how many were not logged since the last line.
    pub fn add(&self, denial: Denial, now: Duration) -> Option<u64> {
        let tally = &mut self.0.lock()[denial as usize];
        tally.count += 1;
        (now >= tally.quiet_until).then(|| {
            tally.quiet_until = now + QUIET;
            tally.count - 1 - std::mem::replace(&mut tally.logged, tally.count)
        })
    }

    pub fn counts(&self) -> Vec<(&'static str, u64)> {
        let tallies = *self.0.lock();
        ALL.iter().zip(tallies).map(|((_, code, _), tally)| (*code, tally.count)).collect()
    }
}
