//! The rows of bulk jobs and groups.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_bulk {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_stats! {
            $then $($earlier)*
            /// Changes all executions that match a filter.
            bulk: Bulk {
                /// Preview or start a job that cancels, replays or reprioritises all matches.
                ///
                /// The job survives a crash and changes each execution at most once.
                call start_bulk(StartBulk) -> BulkReport: POST "/v1/bulk" [needs(Operate, Bulk), cli("bulk")];
                /// Show the progress or the report of a job.
                call describe_bulk(DescribeBulk) -> BulkReport:
                    GET "/v1/bulk/{bulk_id}" [needs(Read, Bulk), cli("bulk show")];
                /// Stop a bulk job after its current batch of executions.
                call cancel_bulk(CancelBulk) -> BulkReport:
                    POST "/v1/bulk/{bulk_id}/cancel" [needs(Operate, Bulk), repeatable, cli("bulk stop")];
                /// List the last 100 jobs, newest first.
                call list_bulks(ListBulks) -> BulkReports: GET "/v1/bulk" [needs(Read, Bulk), cli("bulk list")];
                /// Cancel all open work of a group, with all its descendants.
                ///
                /// Undos, hooks and work submitted after the first call are not cancelled. Call again with `next` until
                /// it is null. From then on no cancelled member runs.
                call cancel_group(CancelGroup) -> GroupCancelled:
                    POST "/v1/groups/cancel" [
                        needs(Submit, Filter), audited, topic(groups), in_namespace, repeatable,
                        cli("cancel-all")
                    ];
            }
        }
    };
}
