//! Lists the metrics. The scrape, the alerts, the dashboard and the manual derive from this table.
//!
//! A worker that serves two lanes has its free slots counted in both. `totals.rs` bounds the values of the labels.

use super::histogram::{CALL, ROWS, Scale, WORK};

pub(crate) const PREFIX: &str = "leasehold";

pub(super) enum Kind {
    Gauge,
    Counter,
    Histogram(&'static Scale),
}

pub(super) struct Row {
    /// The name without the prefix, and without the `_total` of a counter.
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

// Generates `Metric` and `TABLE` from rows of the form `Variant "name" Kind [labels] "help"`.
macro_rules! metrics {
    ($($metric:ident $name:literal $kind:ident $(($scale:ident))? [$($label:ident)*] $help:literal)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Metric { $($metric),* }

        /// The rows in the order of [`Metric`].
        pub(super) const TABLE: &[Row] = &[$(
            Row { name: $name, kind: Kind::$kind $((&$scale))?, labels: &[$(stringify!($label)),*], help: $help }
        ),*];
    };
}

metrics! {
    OldestRunnable "oldest_runnable_seconds" Gauge [lane] "The longest current wait for a worker"
    Wait "wait_seconds" Histogram(WORK) [lane] "The time from runnable to claimed"
    Run "run_seconds" Histogram(WORK) [lane kind] "The time for which a worker held an execution's lease"
    Created "executions_created" Counter [lane kind namespace] "Executions created"
    Ended "executions_ended" Counter [lane kind namespace outcome] "Executions that reached a final state"
    Attempts "attempts" Counter [lane kind namespace result]
        "Finished attempts: ok, retry, failed, timeout, panic, lease_lost"
    Executions "executions" Gauge [lane state] "Stored executions"
    WorkerSlots "worker_slots" Gauge [lane state] "Slots that are free for the lane, or busy with its work"
    LeasesExpired "leases_expired" Counter [lane] "Leases that expired"
    Undelivered "undelivered_claims" Counter []
        "Claimed tasks that were not delivered, because the poll had ended or its response was full"
    FencedCalls "fenced_calls" Counter [reason] "Calls rejected because the caller had lost its lease"
    Suspended "suspended" Gauge [reason] "Suspended executions"
    SuspensionTimeouts "suspension_timeouts" Counter [reason] "Suspensions that reached their deadline"
    Signals "signals" Counter [result] "Signals by effect, or by error code if rejected"
    Steps "step_entries" Counter [kind]
        "Journal entries: result, error, sleep, spawn, forget, ended, message, woke, gave_up, close, kept"
    UndosFailed "undos_failed" Counter [outcome] "Undos that ended without success: failed, expired, cancelled"
    Deadlocks "deadlocks" Counter [lane] "Actor messages that were failed to break a deadlock between ask calls"
    OldestPost "oldest_post_seconds" Gauge []
        "The age of the oldest message, child or child result that waits for delivery to another partition"
    TimerLag "timer_lag_seconds" Histogram(WORK) [] "How late delays, deadlines and timeouts fire"
    ScheduleTimes "schedule_times" Counter [result] "Scheduled runs that came due: started, skipped, missed, refused"
    RepeatedSkips "schedule_repeated_skips" Counter [reason] "Runs skipped by schedules that skip repeatedly: overlap"
    ScheduleLag "schedule_lag_seconds" Histogram(WORK) []
        "The time from a schedule's due time to the creation of its run"
    Stuck "stuck_executions" Gauge [reason] "Executions that the watchdog reports; must be 0"
    Findings "findings" Gauge [code level lane kind]
        "Executions, mailboxes, schedules or API keys that need attention, as `leasehold findings` lists them"
    CommitLosses "commit_losses" Gauge [noticed_at] "1 for each time in the last day that the store has lost commits"
    StoreTime "store_seconds" Gauge [call]
        "The median store latency in the last minute, or 0 if there were too few calls: commit, heartbeat"
    CommitTime "commit_seconds" Histogram(CALL) [result] "Commit latency"
    Commits "commits" Counter [result] "Commits sent: ok, busy, full, unknown, fenced, failed"
    CommitRows "commit_rows" Histogram(ROWS) [] "Rows per commit"
    CommandTime "command_seconds" Histogram(CALL) [operation] "The time from accepting a write until it is durable"
    HttpTime "http_request_seconds" Histogram(CALL) [route status]
        "The time until the response headers are sent, including long polls"
    LiveActors "live_actors" Gauge [kind] "Live actors that are running on this node"
    LiveMessages "live_actor_messages" Gauge [kind] "Messages to live actors that are queued or running"
    LivePanics "live_actor_panics" Counter [kind] "Panics in live actors"
    LiveCalls "live_actor_calls" Counter [kind outcome] "Calls of live actors: ok, error, panic, cancelled, not_run"
    LiveCallTime "live_actor_call_seconds" Histogram(CALL) [kind] "Run times of live actors' methods, in steps of 1 to 10 ms"
    LiveStarts "live_actor_starts" Counter [kind reason] "Starts of live actors: message, subscriber, crash, retry"
    LiveFailedStops "live_actor_failed_stops" Counter [kind] "Stop hooks that failed, panicked or ran out of time"
    LiveDroppedTells "live_actor_dropped_tells" Counter [kind] "Messages that live actors could not deliver"
    LiveGaps "live_actor_gaps" Counter [kind] "Gaps in this node's subscriptions"
    Partitions "partitions" Gauge [state] "Partitions: served, counting (served, with gauges still too low), unserved"
    Takeovers "partition_takeovers" Counter [] "Partitions taken over from a previous owner"
    TakeoverReasons "takeovers" Counter [reason]
        "Partitions acquired in a cluster: free (unowned), given (by another node), again (reacquired)"
    Moves "moves" Counter [reason result]
        "Partitions offered to other nodes, to balance or to leave: moved, refused, failed"
    PartitionPause "partition_pause_seconds" Histogram(CALL) []
        "The time for which a partition was paused during a move"
    Forwarded "forwarded" Counter [call result] "Commands sent to other nodes: answered, moved, unsent, unknown"
    ForwardTime "forward_seconds" Histogram(CALL) [] "The latency of commands forwarded to other nodes"
    LinkUp "link_up" Gauge [peer] "1 if the other live node is reachable, otherwise 0"
    LinkWaiting "link_waiting" Gauge [link] "Pending requests to other nodes: control, data"
    HeldCallers "held_callers" Gauge [] "Callers that wait for a partition to get an owner"
    LeaseLeft "node_lease_left_seconds" Gauge [] "The time until the node's lease expires unless a heartbeat renews it"
    HeartbeatTime "heartbeat_seconds" Histogram(CALL) [] "Heartbeat latency"
    Busy "engine_busy" Gauge [] "The utilisation of the engine's threads since the last scrape, from 0 to 1"
    StartTime "start_time_seconds" Gauge [] "The start of the node, as Unix time"
    BuildInfo "build_info" Gauge [version store] "Always 1"
}
