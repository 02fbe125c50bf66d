//! Lists the kinds of actors and tasks, each with its path in the node's supervision tree.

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
    KeyedActor "partition/worker/keyed_actor"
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
        let serves_callers = matches!(self, Self::Census | Self::Findings | Self::Request | Self::KeyedActor);
        !is_upkeep && !serves_callers
    }
}
