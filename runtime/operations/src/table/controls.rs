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
                /// Let a held execution go on.
                command release_hold(ReleaseHold) -> ReleaseOutcome:
                    POST "/v1/executions/{execution_id}/release-hold" [
                        needs(Operate, Execution), repeatable, cli("release-hold")
                    ];
                /// Return a claimed task to its queue.
                ///
                /// Unless it has `started`, it is as if it had not been claimed.
                /// After a cancel or an expiry, it reports that the handler has stopped, so that undos may start.
                command give_back(GiveBack) -> GivenBack:
                    POST "/v1/executions/{execution_id}/give-back" [needs(Work, Lease), added, by_fence, holder];
                /// Show a lane's state, its open and its ready work, and which capabilities that needs.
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
                /// Returns once every partition has stored the state. Running attempts go on.
                call set_lane_state(SetLaneState) -> LaneChange:
                    PUT "/v1/lanes/{lane_id}/state" [
                        needs(Operate, Lane), everyday, holder, repeatable, cli("lane pause")
                    ];
                /// Let the keys of a lane take turns, set their weights, or end the turns.
                ///
                /// An execution's key is its policy's `fair_key`, or else its namespace.
                call set_lane_shares(SetLaneShares) -> LaneSharesSet:
                    PUT "/v1/lanes/{lane_id}/shares" [
                        needs(Operate, Lane), added, holder, body_kib(512), repeatable, cli("lane fair")
                    ];
                /// Create a schedule, or replace its definition.
                ///
                /// A pause stays. A new timing keeps those due times that it has too.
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
                /// Its runs go on. A declared schedule must be retired first.
                call delete_schedule(DeleteSchedule) -> ScheduleAnswer:
                    DELETE "/v1/schedules/{name}" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, repeatable,
                        cli("schedule delete")
                    ];
                /// Drop the times of a schedule until it is resumed.
                ///
                /// Its runs go on.
                call pause_schedule(PauseSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/pause" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule pause")
                    ];
                /// Let a schedule run again, after a pause or a step of the clock backwards.
                call resume_schedule(ResumeSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/resume" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule resume")
                    ];
                /// Create one run of a schedule now.
                ///
                /// It ignores a pause and an open run.
                call trigger_schedule(TriggerSchedule) -> ScheduleTriggered:
                    POST "/v1/schedules/{name}/trigger" [
                        needs(Submit, Filter), audited, topic(schedules), added, in_namespace, grows, touches_flow,
                        cli("schedule trigger")
                    ];
                /// Create the runs of a schedule's past times that have none.
                ///
                /// It ignores a pause and an open run. A call deals with 1,000 times; repeat it from `next`.
                call backfill_schedule(BackfillSchedule) -> ScheduleBackfilled:
                    POST "/v1/schedules/{name}/backfill" [
                        needs(Submit, Filter), audited, topic(schedules), added, in_namespace, grows, touches_flow,
                        repeatable,
                        cli("schedule backfill")
                    ];
                /// Declare all schedules of an owner, and retire its others.
                ///
                /// One of the last eight sets wins only once nobody has declared the present set for three minutes.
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
