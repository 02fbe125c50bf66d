//! Defines the two parts of a row's `needs(Scope, Subject)`, which decide whether an API key may call an operation.
//!
//! The key must have the [`Scope`]. If the key is restricted to one namespace, the [`Subject`] selects further checks.

use std::fmt;

/// A permission that an API key can have. No scope implies another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Scope {
    /// Calls that every valid key may make. It is not among [`Scope::ALL`], and no key stores it.
    Any,
    /// Reading states, search results, explanations, counts, events, errors and tags.
    Read,
    /// Reading user data: payloads, results, streamed output, the values of steps and signals, and schedules' targets.
    Payloads,
    /// Creating executions, children, undos, flows and schedules, and cancelling.
    Submit,
    /// A worker's calls: claims, writes under a lease, the journal, spending from budgets, and its registration.
    Work,
    /// Sending signals with a waitpoint's token, and sending messages.
    Signal,
    /// Approving or rejecting without a waitpoint's token.
    Approve,
    /// Replays, holds, resumes, bulk jobs, lanes, limits, waitpoint tokens, and ending an execution without its lease.
    Operate,
    /// Keys, the audit, the rules of retention, backups and `/v1/admin`.
    Admin,
}

impl Scope {
    /// The scopes that a key can hold.
    pub const ALL: [Self; 8] =
        [Self::Read, Self::Payloads, Self::Submit, Self::Work, Self::Signal, Self::Approve, Self::Operate, Self::Admin];

    /// Returns the word for it in requests, messages and documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Read => "read",
            Self::Payloads => "payloads",
            Self::Submit => "submit",
            Self::Work => "work",
            Self::Signal => "signal",
            Self::Approve => "approve",
            Self::Operate => "operate",
            Self::Admin => "admin",
        }
    }

    /// Returns the one of [`Scope::ALL`] that has this name, in any letter case.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|scope| scope.name().eq_ignore_ascii_case(name))
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

/// The thing that a call acts on. It selects the check for a key that is restricted to one namespace.
///
/// Each variant states that check. A key's *private lanes* are those whose names begin with `NAMESPACE:`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// Nothing that belongs to anybody, such as the time.
    Nothing,
    /// Work that the call creates. It gets the key's namespace and limits, in a lane that the key may use.
    New,
    /// Executions that the call names. One in another namespace is reported as not found.
    Execution,
    /// A flow and the members that the call names. One in another namespace is reported as not found.
    Flow,
    /// A running execution. It must be in a private lane of the key.
    Lease,
    /// Lanes. Only the key's private lanes count.
    Lane,
    /// An instance of a worker. One of another namespace is treated as unknown.
    Worker,
    /// The filter of a list or a feed, or a schedule by its name. The call is limited to the key's namespace.
    Filter,
    /// A bulk job. Its filter is limited to the key's namespace.
    Bulk,
    /// A budget or a quota policy. It must be one of the key's own.
    Limit,
    /// All namespaces at once. A key that is restricted to one namespace is refused.
    Server,
}
