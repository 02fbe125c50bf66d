//! The rows of controls, lanes and schedules.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_controls {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_streams! {
            $then $($earlier)*
            /// Controls of single executions, of lanes and of schedules.
            controls: Controls {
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
                    POST "/v1/executions/{execution_id}/give-back" [needs(Work, Lease), added, by_fence, holder];
                /// Show a lane's state, its backlog, and the capabilities that the backlog needs.
                ///
                /// Counts up to 10,000 ready executions. With `wait_ms` it first waits until no work is open.
                call watch_lane(WatchLane) -> LaneDescription:
                    GET "/v1/lanes/{lane_id}" [needs(Read, Lane), extends(describe_lane), cli("describe-lane")];
                /// Show a lane without waiting for its work to end.
                ///
                /// Counts up to 10,000 executions. An unknown lane is empty.
                call describe_lane(DescribeLane) -> LaneDescription: GET "/v1/lanes/{lane_id}" [needs(Read, Lane)];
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
                        needs(Operate, Lane), added, holder, body_kib(512), repeatable, cli("lane fair")
                    ];
                /// Create a schedule, or replace its definition.
                ///
                /// A paused schedule stays paused. Runs that are already due are kept if they also match the new
                /// timing.
                call put_schedule(PutSchedule) -> ScheduleAnswer:
                    PUT "/v1/schedules/{name}" [
                        needs(Submit, New), declares, redacts, topic(schedules), added, in_namespace, verbatim,
                        body_kib(256),
                        grows, repeatable, cli("schedule set")
                    ];
                /// Show a schedule with its next times and its last runs.
                call get_schedule(GetSchedule) -> ScheduleAnswer:
                    GET "/v1/schedules/{name}" [
                        needs(Read, Filter), redacts, topic(schedules), added, cli("schedule show")
                    ];
                /// List the schedules.
                call list_schedules(ListSchedules) -> SchedulePage:
                    GET "/v1/schedules" [needs(Read, Filter), topic(schedules), added, cli("schedule list")];
                /// Delete a schedule.
                ///
                /// Existing runs continue. A declared schedule must first be removed from its owner's declaration.
                call delete_schedule(DeleteSchedule) -> ScheduleAnswer:
                    DELETE "/v1/schedules/{name}" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, repeatable,
                        cli("schedule delete")
                    ];
                /// Pause a schedule, and skip its runs until it is resumed.
                ///
                /// Existing runs continue.
                call pause_schedule(PauseSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/pause" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule pause")
                    ];
                /// Resume a schedule after a pause, or after the clock has moved backwards.
                call resume_schedule(ResumeSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/resume" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule resume")
                    ];
                /// Create one run of a schedule now.
                ///
                /// The run is created even if the schedule is paused or the previous run has not finished.
                call trigger_schedule(TriggerSchedule) -> ScheduleTriggered:
                    POST "/v1/schedules/{name}/trigger" [
                        needs(Submit, Filter), audited, topic(schedules), added, in_namespace, grows, touches_flow,
                        cli("schedule trigger")
                    ];
                /// Create the missing runs of a schedule for a past period.
                ///
                /// Runs are created even if the schedule is paused or the previous run has not finished. One call
                /// covers 1,000 scheduled times; call again from `next` for more.
                call backfill_schedule(BackfillSchedule) -> ScheduleBackfilled:
                    POST "/v1/schedules/{name}/backfill" [
                        needs(Submit, Filter), audited, topic(schedules), added, in_namespace, grows, touches_flow,
                        repeatable,
                        cli("schedule backfill")
                    ];
                /// Declare all schedules of an owner, and retire those that are not listed.
                ///
                /// Going back to one of the last eight sets takes effect only after nobody has declared the current set
                /// for three minutes.
                call declare_schedules(DeclareSchedules) -> SchedulesDeclared:
                    PUT "/v1/schedule-sets/{owner}" [
                        needs(Submit, New), declares, topic(schedules), added, in_namespace, verbatim, body_kib(2048),
                        grows,
                        repeatable, cli("schedule apply")
                    ];
            }
        }
    };
}
