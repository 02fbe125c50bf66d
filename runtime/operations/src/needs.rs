//! The demands of an operation on its caller: a scope, and a subject that lies in the caller's namespace.

use std::fmt;

/// A kind of work that a key may be allowed. No scope implies another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Scope {
    /// All that every valid key may do. It is not among [`Scope::ALL`], and no key stores it.
    Any,
    /// States, search, explanations, counts, events, errors and tags.
    Read,
    /// Payloads, results, frames, the values of steps and signals, and the targets of schedules.
    Payloads,
    /// Creates, spawns, undos, flows, schedules and cancels.
    Submit,
    /// Claims, writes under a lease, the journal, spending and the registration of workers.
    Work,
    /// Signals with a token, and messages.
    Signal,
    /// Votes without a token.
    Approve,
    /// Replays, holds, resumes, bulk jobs, lanes, limits, waitpoint tokens, and ends without a fence.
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

/// The thing that a call is about. It selects the rule for a key that is confined to one namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// Nothing that belongs to anybody, such as the time.
    Nothing,
    /// Work that the call creates. It gets the key's namespace and limits, in a lane that the key may use.
    New,
    /// Executions that the call names. A foreign one is unknown.
    Execution,
    /// A flow and the members that the call names. A foreign one is unknown.
    Flow,
    /// A running execution. It must lie in a private lane of the key.
    Lease,
    /// Lanes. Only the key's private lanes count.
    Lane,
    /// An instance of a worker. A foreign one is unknown.
    Worker,
    /// The selection of a list or a feed, or a schedule by its name. The key's namespace is forced.
    Filter,
    /// A bulk job. Its filter is forced to the key's namespace.
    Bulk,
    /// A budget or a quota policy. It must be one of the key's own.
    Limit,
    /// All namespaces at once. A confined key is refused.
    Server,
}
