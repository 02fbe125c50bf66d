//! The rows of holds, start times and lanes.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_controls {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_schedules! {
            $then [$($earlier)*]
            /// Keep an execution from starting until it is released.
            ///
            /// Its deadline still applies. A running, suspended or ended execution is refused.
            command hold_execution(HoldExecution) -> HoldOutcome:
                POST "/v1/executions/{execution_id}/hold" [needs(Operate, Execution), repeatable, cli("hold")];
            /// Release the hold on an execution.
            command release_hold(ReleaseHold) -> ReleaseOutcome:
                POST "/v1/executions/{execution_id}/release-hold" [
                    needs(Operate, Execution), repeatable, cli("release-hold")
                ];
            /// Return a claimed task to its queue.
            ///
            /// Unless `started` is set, the claim does not count. If the execution was cancelled or has expired,
            /// this call reports that the handler has stopped, so that undos can start.
            command give_back(GiveBack) -> GivenBack:
                POST "/v1/executions/{execution_id}/give-back" [needs(Work, Lease), by_fence, holder];
            /// Show a lane's state, its backlog, and the capabilities that the backlog needs.
            ///
            /// Counts up to 10,000 ready executions. With `wait_ms` it first waits until no work is open.
            call describe_lane(DescribeLane) -> LaneDescription:
                GET "/v1/lanes/{lane_id}" [needs(Read, Lane), cli("describe-lane")];
            /// Pause, drain, disable or resume a lane.
            ///
            /// Returns once every partition has stored the state. Running attempts continue.
            call set_lane_state(SetLaneState) -> LaneChange:
                PUT "/v1/lanes/{lane_id}/state" [
                    needs(Operate, Lane), everyday, holder, repeatable, cli("lane pause")
                ];
            /// Turn a lane's fair scheduling on or off, or set the weights of its keys.
            ///
            /// An execution's key is its policy's `fair_key`, or else its namespace.
            call set_lane_shares(SetLaneShares) -> LaneSharesSet:
                PUT "/v1/lanes/{lane_id}/shares" [
                    needs(Operate, Lane), holder, body_kib(512), repeatable, cli("lane fair")
                ];
        }
    };
}
