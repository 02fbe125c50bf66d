//! Lists the kinds of actors and tasks, each with its path in the node's supervision tree.
//!
//! `leasehold supervision` shows the running count and the failures under each path. The paths mean:
//!
//! `partition`: Processes the commands for one partition. After a failure, it reloads from the store. Pending calls get
//! a retryable error.
//!
//! `partition/scanner/…`, `partition/worker/admission`: Read queues and timers, and check quotas and budgets for a
//! claim. After a failure, the read is retried, or the partition restarts.
//!
//! `partition/reconciler/…`: Delivers changes to other partitions, maintains limits and fires timers. After a failure,
//! only this component restarts, and no call fails.
//!
//! `partition/worker/attempt`: Represents an execution that a worker has claimed. A restart here means that a lease
//! expired. That is not reported to operators as a problem.
//!
//! `partition/worker/live_actor`: One of your live actors. After a failure, the next message starts a new instance.
//!
//! `duty/…`: A background loop, such as retention. After a failure, only this component restarts.
//!
//! `dispatcher`, `committer`, `heartbeat`, `inbox/…`, `task/peer`: Serve all partitions on a node. If a single call
//! fails, it is retried. If a commit or the component itself fails, the node registers again under a new node id.
//!
//! `fleet`: A worker inside the node's process. After a failure, it restarts. If handlers panic too often, the worker
//! stops claiming tasks until you call its `resume` method.
//!
//! Other `task/…`: Load records, serve event feeds and acquire partitions. After a failure, each waiting call gets an
//! error.

// Generates `Role` from a list of variants and their paths.
macro_rules! roles {
    ($($(#[$doc:meta])* $role:ident $path:literal)*) => {
        /// A kind of actor or task.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Role {
            $($(#[$doc])* $role,)*
        }

        impl Role {
            /// All roles, each listed after its supervisor.
            pub const ALL: &[Self] = &[$(Self::$role),*];

            /// Returns its name in the API.
            pub const fn path(self) -> &'static str {
                match self {
                    $(Self::$role => $path,)*
                }
            }
        }
    };
}

roles! {
    Partition "partition"
    Recovery "partition/scanner/recovery"
    Scan "partition/scanner/scan"
    /// Wakes a partition at its next timer.
    Alarm "partition/scanner/alarm"
    Delivery "partition/reconciler/delivery"
    Upkeep "partition/reconciler/limits"
    Timers "partition/reconciler/timers"
    /// Checks a claim against its budgets and quotas.
    Admission "partition/worker/admission"
    /// A leased execution, wherever its worker runs.
    Attempt "partition/worker/attempt"
    LiveActor "partition/worker/live_actor"
    Cluster "duty/cluster"
    Census "duty/census"
    Findings "duty/findings"
    Cache "duty/cache"
    Bulk "duty/bulk"
    Ageing "duty/ageing"
    LaneOrders "duty/lane_orders"
    WorkerSweep "duty/worker_sweep"
    TagIndex "duty/tag_index"
    Retention "duty/retention"
    Dispatcher "dispatcher"
    Committer "committer"
    Heartbeat "heartbeat"
    Inbox "inbox"
    /// Waits for entries of the inbox, reads them or submits them.
    Intake "inbox/intake"
    Fleet "fleet"
    /// Registers the node, takes partitions, or marks the node as dead.
    Ownership "task/ownership"
    /// Loads records, or reads for many partitions in one call to the store.
    Read "task/read"
    /// Listens to a peer, claims there, or moves partitions.
    Peer "task/peer"
    /// Serves a streaming response, or finishes what a caller has begun.
    Request "task/request"
}

impl Role {
    /// Returns true if commands, claims or timers wait for its reads. Those go before the reads of callers.
    pub const fn is_urgent(self) -> bool {
        let is_upkeep = matches!(
            self,
            Self::Bulk | Self::Ageing | Self::LaneOrders | Self::WorkerSweep | Self::TagIndex | Self::Retention
        );
        let serves_callers = matches!(self, Self::Census | Self::Findings | Self::Request | Self::LiveActor);
        !is_upkeep && !serves_callers
    }
}
