//! The rows of retention and erasure.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_retention {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_workers! {
            $then $($earlier)*
            /// Retention of finished executions, flows and events.
            retention: Retention {
                /// Show how long ended executions and events are kept.
                call get_retention(GetRetention) -> RetentionSettings:
                    GET "/v1/retention" [needs(Read, Server), cli("retention show")];
                /// Set the retention rule of the store, a lane or the event log.
                ///
                /// A limit that is left out no longer applies. Removal begins at once and cannot be undone.
                /// A dry run counts what would go.
                call set_retention(SetRetention) -> RetentionSettings:
                    PUT "/v1/retention" [
                        needs(Admin, Server), repeatable, cli("retention set")
                    ];
                /// Set a flow's retention period, overriding the rules of its members' lanes.
                call set_flow_retention(SetFlowRetention) -> FlowRetentionSet:
                    PUT "/v1/flows/{flow_id}/retention" [needs(Admin, Flow), repeatable, cli("retention flow")];
                /// Apply the retention rules now.
                call trim_retention(TrimRetention) -> RetentionTrimmed:
                    POST "/v1/retention/trim" [needs(Admin, Server), repeatable, cli("retention trim")];
                /// Erase the arguments, results, steps and errors of settled executions.
                ///
                /// Ids, outcomes and keys are kept until retention removes them. The response lists other executions
                /// that may have copies of the data.
                call erase_executions(EraseExecutions) -> ExecutionsErased:
                    POST "/v1/erasures" [
                        needs(Operate, Filter), topic(erase), in_namespace, repeatable, cli("erase")
                    ];
                /// Show up to what time retention has removed work from an id's partition.
                call read_removal_horizon(ReadRemovalHorizon) -> RemovalHorizon:
                    GET "/v1/retention/horizon" [needs(Read, Server), cli("retention horizon")];
            }
        }
    };
}
