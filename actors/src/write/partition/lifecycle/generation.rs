//! Holds the state that a reload discards.
//!
//! After a failed commit, memory reflects changes that the store does not have. A reload therefore replaces this struct
//! as a whole. Put a new field here unless it must survive a reload.

use crate::env::Env;
use crate::env::cache::CachePart;
use crate::supervision::Tasks;
use crate::write::messages::{PartitionMsg, Watcher};
use crate::write::partition::commit::record_cache::RecordCache;
use crate::write::partition::leases::Admissions;
use crate::write::partition::leases::table::LeaseTable;
use crate::write::partition::reconcilers::PendingWork;
use crate::write::partition::reconcilers::flows_left::FlowsLeft;
use crate::write::partition::scanners::backlog::Backlog;
use crate::write::partition::scanners::loads::Loads;
use crate::write::partition::scanners::ready::Ready;
use crate::write::partition::scanners::timers::Timers;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The in-memory state of a partition from one load to the next.
pub(in crate::write::partition) struct Generation {
    /// Counts loads, starting at 1.
    pub number: u64,
    /// The running recovery, scans and admission requests. Dropping this cancels them.
    pub tasks: Tasks,

    pub cache: RecordCache,
    /// The reset count of the buffer of staged changes, if the committer has not yet been told about those changes.
    pub unannounced: Option<u64>,
    /// A commit that has reached its size limit. Commands, claims and timers wait until it is durable.
    pub full_commit: Option<u64>,
    /// The callers that wait for an execution to end.
    pub watchers: BTreeMap<Uuid, Vec<Watcher>>,

    /// The records that commands are waiting for.
    pub loads: Loads,
    /// The start of each ready queue.
    pub ready: Ready,
    /// Ready executions that were read ahead of their claims.
    pub backlog: Backlog,
    /// The next timers of executions.
    pub timers: Timers,

    pub leases: LeaseTable,
    /// The claims that wait for a budget or a quota.
    pub admissions: Admissions,

    /// The intents, stored timers and alarms of limits that the reconcilers must handle.
    pub work: PendingWork,
    /// The flows with changes that did not fit into one commit.
    pub flows: FlowsLeft,
}

impl Generation {
    /// Creates the first generation. `is_empty` means that the store has no record of the partition.
    pub fn new(env: &Env, tasks: Tasks, is_empty: bool) -> Self {
        let part = CachePart::new(env.cache.clone());
        let cache = if is_empty { RecordCache::for_empty_partition(part) } else { RecordCache::new(part) };
        Self {
            number: 1,
            tasks,
            cache: cache.with_partitions(env.options.partitions),
            unannounced: None,
            full_commit: None,
            watchers: BTreeMap::new(),
            loads: Loads::default(),
            ready: Ready::new(&env.options),
            backlog: Backlog::new(env.cache.backlog_share(env.options.partitions.num_flow_partitions)),
            timers: Timers::new(env.options.due_window),
            leases: LeaseTable::default(),
            admissions: Admissions::default(),
            work: PendingWork::default(),
            flows: FlowsLeft::default(),
        }
    }

    /// Starts the next generation and returns the old one. Only what a `successor` method names is carried over.
    pub fn replace(&mut self, env: &Env, tasks: Tasks) -> Self {
        let next = Self {
            number: self.number + 1,
            loads: self.loads.successor(),
            ready: self.ready.successor(&env.options),
            backlog: self.backlog.successor(),
            timers: self.timers.successor(),
            work: self.work.successor(),
            ..Self::new(env, tasks, false)
        };
        std::mem::replace(self, next)
    }

    /// Returns true for the result of work that an earlier generation started.
    ///
    /// Read-aheads, sweeps and reconcilers identify their results by their own numbers or ids instead.
    pub fn is_stale(&self, message: &PartitionMsg) -> bool {
        match message {
            PartitionMsg::Loaded { generation, .. }
            | PartitionMsg::ReadyScanned { generation, .. }
            | PartitionMsg::DueScanned { generation, .. }
            | PartitionMsg::Recovered { generation, .. }
            | PartitionMsg::Settled { generation, .. }
            | PartitionMsg::AdmissionReplied { generation, .. } => *generation != self.number,
            _ => false,
        }
    }
}
