//! Lists the metrics. The scrape, the alerts, the dashboard and the manual derive from this table.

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
    Run "run_seconds" Histogram(WORK) [lane kind] "The time from a claim to the return of its lease"
    Created "executions_created" Counter [lane kind namespace] "Executions created"
    Ended "executions_ended" Counter [lane kind namespace outcome] "Executions ended"
    Attempts "attempts" Counter [lane kind namespace result] "Attempts ended: ok, retry, failed, timeout, panic, lease_lost"
    Executions "executions" Gauge [lane state] "Stored executions"
    WorkerSlots "worker_slots" Gauge [lane state] "Slots that are free for the lane, or busy with its work"
    LeasesExpired "leases_expired" Counter [lane] "Leases that lapsed"
    Undelivered "undelivered_claims" Counter [] "Claims whose poll had ended before they were stored, or had no room for them"
    FencedCalls "fenced_calls" Counter [reason] "Calls refused because their lease was gone"
    Suspended "suspended" Gauge [reason] "Suspended executions"
    SuspensionTimeouts "suspension_timeouts" Counter [reason] "Suspensions that reached their deadline"
    Signals "signals" Counter [result] "Signals by effect, or by the code of their refusal"
    Steps "step_entries" Counter [kind] "Entries of journals: result, error, sleep, spawn, forget, ended, message, woke, gave_up, close, kept"
    UndosFailed "undos_failed" Counter [outcome] "Undos that ended without success: failed, expired, cancelled"
    Deadlocks "deadlocks" Counter [lane] "Messages that were failed to break a cycle of asks"
    OldestPost "oldest_post_seconds" Gauge [] "The longest current wait of a tell, a child or its end for another partition"
    TimerLag "timer_lag_seconds" Histogram(WORK) [] "The lateness of delays, deadlines and timeouts"
    ScheduleTimes "schedule_times" Counter [result] "Times of schedules: started, skipped, missed, refused"
    RepeatedSkips "schedule_repeated_skips" Counter [reason] "Skips of schedules that keep skipping: overlap"
    ScheduleLag "schedule_lag_seconds" Histogram(WORK) [] "The time from a schedule's due time to the creation of its run"
    Stuck "stuck_executions" Gauge [reason] "Executions that the watchdog reports; must be 0"
    Findings "findings" Gauge [code level lane kind] "Executions, mailboxes, schedules or keys that need a person, as `leasehold findings` lists them"
    CommitLosses "commit_losses" Gauge [noticed_at] "1 for each time in the last day that the store has lost commits"
    StoreTime "store_seconds" Gauge [call] "The usual time of a call to the store in the last minute, or 0 after too few: commit, heartbeat"
    CommitTime "commit_seconds" Histogram(CALL) [result] "The time of one commit"
    Commits "commits" Counter [result] "Commits sent: ok, busy, full, unknown, fenced, failed"
    CommitRows "commit_rows" Histogram(ROWS) [] "The rows of one commit"
    CommandTime "command_seconds" Histogram(CALL) [operation] "The time from the admission of a write to its durable answer"
    HttpTime "http_request_seconds" Histogram(CALL) [route status] "The time to the head of a response, long polls included"
    Partitions "partitions" Gauge [state] "Partitions: served, counting (served, with gauges still too low), unserved"
    Takeovers "partition_takeovers" Counter [] "Partitions taken that had an owner before"
    TakeoverReasons "takeovers" Counter [reason] "Partitions taken in a cluster: free, given, again (its own)"
    Moves "moves" Counter [reason result] "Partitions offered to other nodes, to balance or to leave: moved, refused, failed"
    PartitionPause "partition_pause_seconds" Histogram(CALL) [] "The time for which a moved partition decided nothing"
    Forwarded "forwarded" Counter [call result] "Commands sent to other nodes: answered, moved, unsent, unknown"
    ForwardTime "forward_seconds" Histogram(CALL) [] "The time from forwarding commands to their answer"
    LinkUp "link_up" Gauge [peer] "1 while another live node answers, else 0"
    LinkWaiting "link_waiting" Gauge [link] "Unanswered requests to other nodes: control, data"
    HeldCallers "held_callers" Gauge [] "Callers that wait for a partition to get an owner"
    LeaseLeft "node_lease_left_seconds" Gauge [] "The time for which the node's lease holds without another heartbeat"
    HeartbeatTime "heartbeat_seconds" Histogram(CALL) [] "The time of one heartbeat"
    Busy "engine_busy" Gauge [] "The part of the time since the last scrape in which the engine's threads worked, 0 to 1"
    StartTime "start_time_seconds" Gauge [] "The start of the node, as Unix time"
    BuildInfo "build_info" Gauge [version store] "Always 1"
}
