//! The rows of schedules.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro. `$same_trait` holds earlier
//! rows that belong to the same trait as this file's.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_schedules {
    ($then:ident [$($earlier:tt)*] $($same_trait:tt)*) => {
        $crate::rows_of_streams! {
            $then $($earlier)*
            /// Controls of single executions, of lanes and of schedules.
            controls: Controls {
                $($same_trait)*
                /// Create a schedule, or replace its definition.
                ///
                /// A paused schedule stays paused. Runs that are already due are kept if they also match the new
                /// timing.
                call put_schedule(PutSchedule) -> ScheduleAnswer:
                    PUT "/v1/schedules/{name}" [
                        needs(Submit, New), declares, redacts, topic(schedules), in_namespace, verbatim,
                        body_kib(256),
                        grows, repeatable, cli("schedule set")
                    ];
                /// Show a schedule with its next times and its last runs.
                call get_schedule(GetSchedule) -> ScheduleAnswer:
                    GET "/v1/schedules/{name}" [
                        needs(Read, Filter), redacts, topic(schedules), cli("schedule show")
                    ];
                /// List the schedules.
                call list_schedules(ListSchedules) -> SchedulePage:
                    GET "/v1/schedules" [needs(Read, Filter), topic(schedules), cli("schedule list")];
                /// Delete a schedule.
                ///
                /// Existing runs continue. A declared schedule must first be removed from its owner's declaration.
                call delete_schedule(DeleteSchedule) -> ScheduleAnswer:
                    DELETE "/v1/schedules/{name}" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), repeatable,
                        cli("schedule delete")
                    ];
                /// Pause a schedule, and skip its runs until it is resumed.
                ///
                /// Existing runs continue.
                call pause_schedule(PauseSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/pause" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), in_namespace, repeatable,
                        cli("schedule pause")
                    ];
                /// Resume a schedule after a pause, or after the clock has moved backwards.
                call resume_schedule(ResumeSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/resume" [
                        needs(Submit, Filter), audited, redacts, topic(schedules), in_namespace, repeatable,
                        cli("schedule resume")
                    ];
                /// Create one run of a schedule now.
                ///
                /// The run is created even if the schedule is paused or the previous run has not finished.
                call trigger_schedule(TriggerSchedule) -> ScheduleTriggered:
                    POST "/v1/schedules/{name}/trigger" [
                        needs(Submit, Filter), audited, topic(schedules), in_namespace, grows, touches_flow,
                        cli("schedule trigger")
                    ];
                /// Create the missing runs of a schedule for a past period.
                ///
                /// Runs are created even if the schedule is paused or the previous run has not finished. One call
                /// covers 1,000 scheduled times; call again from `next` for more.
                call backfill_schedule(BackfillSchedule) -> ScheduleBackfilled:
                    POST "/v1/schedules/{name}/backfill" [
                        needs(Submit, Filter), audited, topic(schedules), in_namespace, grows, touches_flow,
                        repeatable,
                        cli("schedule backfill")
                    ];
                /// Declare all schedules of an owner, and retire those that are not listed.
                ///
                /// Going back to one of the last eight sets takes effect only after nobody has declared the current set
                /// for three minutes.
                call declare_schedules(DeclareSchedules) -> SchedulesDeclared:
                    PUT "/v1/schedule-sets/{owner}" [
                        needs(Submit, New), declares, topic(schedules), in_namespace, verbatim, body_kib(2048),
                        grows,
                        repeatable, cli("schedule apply")
                    ];
            }
        }
    };
}
