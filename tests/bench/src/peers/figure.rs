//! Names the figures, the languages and the stores of the comparison.

use crate::options::BackendName;

/// The stores, in the order of the tables.
pub(super) const STORES: [BackendName; 3] = [BackendName::Postgres, BackendName::Redis, BackendName::Sqlite];

pub(super) const fn store_title(store: BackendName) -> &'static str {
    match store {
        BackendName::Postgres => "PostgreSQL",
        BackendName::Redis => "Valkey",
        BackendName::Sqlite => "SQLite",
    }
}

/// The language of a side's callers and handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Language {
    Node,
    Python,
    Rust,
}

impl Language {
    /// In the order of the tables. Most readers write Rust.
    pub const ALL: [Self; 3] = [Self::Rust, Self::Node, Self::Python];

    pub const fn title(self) -> &'static str {
        match self {
            Self::Node => "Node",
            Self::Python => "Python",
            Self::Rust => "Rust",
        }
    }

    /// Returns true if we meet the peers of `theirs` from this language. Rust lacks peers for some rows, and meets all.
    pub fn meets(self, theirs: Self) -> bool {
        self == theirs || self == Self::Rust
    }
}

/// The quantity that is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Figure {
    Drain,
    /// A drain by a node that has restarted since the submission, and so reads each job from the store.
    Restarted,
    /// A drain of jobs with retries and a timeout.
    Timeout,
    /// The first tenth of a large backlog, after a restart of all programs but the store.
    Cold,
    Bulk,
    /// A bulk submission with retries and a timeout.
    Retries,
    Submit,
    /// The p99 of tasks at a fixed rate.
    P99,
    /// The processor time for each of those tasks.
    Processor,
    Steps,
    Ask,
    HotKey,
    Keys,
}

impl Figure {
    pub const ALL: [Self; 13] = [
        Self::Drain,
        Self::Restarted,
        Self::Timeout,
        Self::Cold,
        Self::Bulk,
        Self::Retries,
        Self::Submit,
        Self::P99,
        Self::Processor,
        Self::Steps,
        Self::Ask,
        Self::HotKey,
        Self::Keys,
    ];

    /// Returns its name in the CSV and in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Restarted => "restarted",
            Self::Timeout => "timeout",
            Self::Cold => "cold",
            Self::Bulk => "bulk",
            Self::Retries => "retries",
            Self::Submit => "submit",
            Self::P99 => "p99",
            Self::Processor => "cpu",
            Self::Steps => "steps",
            Self::Ask => "ask",
            Self::HotKey => "hot",
            Self::Keys => "keys",
        }
    }

    /// Returns the name of the figure that a script measures for it.
    pub const fn source(self) -> &'static str {
        if matches!(self, Self::Processor) { Self::P99.name() } else { self.name() }
    }

    /// Returns the figure of the peers that ours is compared with. Their drains always read the jobs from the store.
    pub const fn of_peers(self) -> Self {
        if matches!(self, Self::Restarted) { Self::Drain } else { self }
    }

    pub const fn title(self) -> &'static str {
        match self {
            Self::Drain => "Drain",
            Self::Restarted => "Drain after a restart",
            Self::Timeout => "Drain, timeout",
            Self::Cold => "Cold backlog",
            Self::Bulk => "Bulk submit",
            Self::Retries => "Bulk, retries",
            Self::Submit => "Submit",
            Self::P99 => "Paced p99",
            Self::Processor => "Paced CPU",
            Self::Steps => "Ten steps",
            Self::Ask => "Ask",
            Self::HotKey => "Hot key",
            Self::Keys => "New key",
        }
    }

    /// Returns a label for the README, whose readers have not seen the definitions of the titles.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Drain => "Jobs completed",
            Self::Restarted => "Jobs completed after a restart",
            Self::Timeout => "Jobs with retries and a timeout completed",
            Self::Cold => "Jobs run from a large backlog after a restart",
            Self::Bulk => "Jobs submitted in batches",
            Self::Retries => "Jobs with retries submitted in batches",
            Self::Submit => "Jobs submitted one by one",
            Self::P99 => "p99 latency under steady load",
            Self::Processor => "CPU time per job under steady load",
            Self::Steps => "Ten-step workflows completed",
            Self::Ask => "Sequential calls to one durable actor",
            Self::HotKey => "Queued messages processed by one durable actor",
            Self::Keys => "Calls to new durable actors",
        }
    }

    pub const fn is_rate(self) -> bool {
        !matches!(self, Self::P99 | Self::Processor)
    }

    pub const fn unit(self) -> &'static str {
        if self.is_rate() { "1/s" } else { "ms" }
    }

    /// Returns how many times better `value` is than `other`.
    pub fn ratio(self, value: f64, other: f64) -> f64 {
        if self.is_rate() { value / other } else { other / value }
    }
}
