//! The rows of counts and findings.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_stats {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_events! {
            $then $($earlier)*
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
                    GET "/v1/stats/throughput" [needs(Read, Filter), cli("throughput")];
                /// List recent failures, grouped by error.
                ///
                /// A node keeps 200 groups for a day. A restart empties them.
                call list_errors(ListErrors) -> ErrorPage:
                    GET "/v1/errors" [needs(Read, Filter), everyday, cli("errors")];
                /// Show the rates, failures and run times of each kind in the last hour.
                ///
                /// A restart empties the counts.
                call list_kinds(ListKinds) -> KindPage: GET "/v1/stats/kinds" [
                    needs(Read, Filter), cli("kinds")
                ];
                /// List the problems that need attention, each with its fix.
                ///
                /// The overview, `doctor` and the alerts show the same list. It reads every partition.
                call list_findings(ListFindings) -> FindingPage:
                    GET "/v1/findings" [needs(Read, Filter), everyday, cli("findings")];
                /// Show the nodes with their states and their partitions, as the answering node knows them.
                call describe_cluster(DescribeCluster) -> ClusterDescription:
                    GET "/v1/cluster" [needs(Read, Server), cli("nodes")];
                /// Show the supervision tree of all nodes, grouped by kind, with restarts and the last failure.
                call describe_supervision(DescribeSupervision) -> SupervisionTree:
                    GET "/v1/supervision" [needs(Read, Server), cli("supervision")];
            }
        }
    };
}
