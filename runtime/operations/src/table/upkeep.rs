//! The rows of repairs and placement.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_upkeep {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_access! {
            $then [$($earlier)*]
            /// Check a page of the store's indexes against the records, and repair them.
            ///
            /// Also deletes payloads, results and attempts that have no execution.
            /// Repeat with `next` until it is absent.
            call reconcile_execution_index(ReconcileIndex) -> IndexReconciled:
                POST "/v1/admin/reconcile-execution-index" [needs(Admin, Server), repeatable];
            /// Recount the members of a page of flows by state, and repair wrong counts.
            call reconcile_flow_counters(ReconcileFlowCounters) -> CountersReconciled:
                POST "/v1/admin/reconcile-flows" [needs(Admin, Server), repeatable];
            /// Check that each active schedule of a page has its timer, and set the missing ones.
            call reconcile_schedules(ReconcileSchedules) -> CountersReconciled:
                POST "/v1/admin/reconcile-schedules" [needs(Admin, Server), repeatable];
            /// Compare the journals of a page of executions with their heads and their parents.
            ///
            /// It changes nothing. Repeat with `next` until it is absent.
            call check_journals(CheckJournals) -> IndexReconciled:
                POST "/v1/admin/check-journals" [needs(Admin, Server), reads];
        }
    };
}
