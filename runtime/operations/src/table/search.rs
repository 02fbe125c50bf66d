//! The rows of search and explanations.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_search {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_bulk! {
            $then $($earlier)*
            /// Finds executions and explains why they wait.
            looking: Looking {
                /// Find executions by state, lane, kind, tag, error, time, limit and hold, newest first.
                ///
                /// Ended executions are ordered by their end, all others by their creation.
                /// A page reads at most 10,000 executions. It may be short although more follow.
                call search_executions(SearchExecutions) -> SearchPage:
                    GET "/v1/search" [needs(Read, Filter), everyday, cli("search")];
                /// Explain why an execution is not running, and suggest commands that help.
                call explain_execution(ExplainExecution) -> Explanation:
                    GET "/v1/executions/{execution_id}/explain" [
                        needs(Read, Execution), redacts, everyday, cli("explain")
                    ];
                /// List the executions that wait for people, by deadline, with the votes so far.
                call list_approvals(ListApprovals) -> ApprovalPage:
                    GET "/v1/approvals" [needs(Read, Filter), redacts, everyday, cli("approvals")];
                /// Find the execution that was last created with an idempotency key.
                ///
                /// It does not find one whose creator also chose the id.
                call find_execution(FindExecution) -> FoundExecution:
                    GET "/v1/search/by-key" [needs(Read, Filter), cli("find")];
                /// Show the policy of an execution, its budgets and its quota, and the retries that it has used.
                call read_execution_policy(ReadExecutionPolicy) -> ExecutionTerms:
                    GET "/v1/executions/{execution_id}/policy" [needs(Read, Execution), cli("policy")];
                /// List the events of one execution, oldest first.
                ///
                /// A page reads at most 10,000 entries of the log. It may be short although more follow.
                call list_execution_events(ListExecutionEvents) -> ExecutionEvents:
                    GET "/v1/executions/{execution_id}/events" [needs(Read, Execution), cli("history")];
            }
        }
    };
}
