//! The rows of search, bulk jobs, counts and events.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_search {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_limits! {
            $then $($earlier)*
            /// Finds executions and explains why they wait.
            looking: Looking {
                /// Find executions by state, lane, kind, tag, error, time, limit and hold, newest first.
                ///
                /// Ended executions are ordered by their end, all others by their creation.
                /// A page reads at most 10,000 executions. It may be short although more follow.
                call find_executions(FindExecutions) -> SearchPage:
                    GET "/v1/search" [needs(Read, Filter), extends(search_executions), everyday, cli("search")];
                /// Find executions by the conditions that a bulk job also takes.
                call search_executions(SearchExecutions) -> SearchPage: GET "/v1/search" [needs(Read, Filter)];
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
                    GET "/v1/search/by-key" [needs(Read, Filter), added, cli("find")];
                /// Show the policy of an execution, its budgets and its quota, and the retries that it has used.
                call read_execution_policy(ReadExecutionPolicy) -> ExecutionTerms:
                    GET "/v1/executions/{execution_id}/policy" [needs(Read, Execution), added, cli("policy")];
                /// List the events of one execution, oldest first.
                ///
                /// A page reads at most 10,000 entries of the log. It may be short although more follow.
                call list_execution_events(ListExecutionEvents) -> ExecutionEvents:
                    GET "/v1/executions/{execution_id}/events" [needs(Read, Execution), added, cli("history")];
            }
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
                        needs(Submit, Filter), audited, topic(groups), added, in_namespace, repeatable,
                        cli("cancel-all")
                    ];
            }
            /// Counts from the memory of the partitions' owners.
            stats: Stats {
                /// Count executions by lane and state, with the longest wait and the throughput of the last hour.
                call read_stats(ReadStats) -> EngineStats: GET "/v1/stats" [needs(Read, Lane), everyday, cli("stats")];
                /// Show the waiting and the running work of a lane, for an autoscaler.
                call read_lane_demand(ReadLaneDemand) -> LaneDemand:
                    GET "/v1/lanes/{lane_id}/demand" [needs(Read, Lane)];
                /// Count the executions that were created and that ended in each minute of the last hour.
                ///
                /// A restart empties the counts.
                call read_throughput(ReadThroughput) -> ThroughputSeries:
                    GET "/v1/stats/throughput" [needs(Read, Filter), added, cli("throughput")];
                /// List recent failures, grouped by error.
                ///
                /// A node keeps 200 groups for a day. A restart empties them.
                call list_errors(ListErrors) -> ErrorPage:
                    GET "/v1/errors" [needs(Read, Filter), added, everyday, cli("errors")];
                /// Show the rates, failures and run times of each kind in the last hour.
                ///
                /// A restart empties the counts.
                call list_kinds(ListKinds) -> KindPage: GET "/v1/stats/kinds" [
                    needs(Read, Filter), added, cli("kinds")
                ];
                /// List the problems that need attention, each with its fix.
                ///
                /// The overview, `doctor` and the alerts show the same list. It reads every partition.
                call list_findings(ListFindings) -> FindingPage:
                    GET "/v1/findings" [needs(Read, Filter), added, everyday, cli("findings")];
                /// Show the nodes with their states and their partitions, as the answering node knows them.
                call describe_cluster(DescribeCluster) -> ClusterDescription:
                    GET "/v1/cluster" [needs(Read, Server), added, cli("nodes")];
                /// Show the supervision tree of all nodes, grouped by kind, with restarts and the last failure.
                call describe_supervision(DescribeSupervision) -> SupervisionTree:
                    GET "/v1/supervision" [needs(Read, Server), added, cli("supervision")];
            }
            /// Subscriptions to the durable event log.
            events: Events {
                /// Follow the events of all partitions, in order for each execution.
                feed subscribe_events(Subscribe) -> EventFeed:
                    GET "/v1/events" [needs(Read, Filter), or(Admin), cli("tail")];
                /// Follow lease events.
                feed subscribe_lease_history(SubscribeLeaseHistory) -> EventFeed:
                    GET "/v1/events/leases" [needs(Read, Filter)];
                /// Follow executions as they finish.
                feed subscribe_completion(SubscribeCompletion) -> EventFeed:
                    GET "/v1/events/completions" [needs(Read, Filter)];
                /// Follow the signals that reach suspensions.
                feed subscribe_signal_delivery(SubscribeSignalDelivery) -> EventFeed:
                    GET "/v1/events/signals" [needs(Read, Filter)];
                /// Follow the tags that executions gain and lose.
                feed subscribe_instance_tags(SubscribeInstanceTags) -> EventFeed:
                    GET "/v1/events/tags" [needs(Read, Filter)];
            }
        }
    };
}
