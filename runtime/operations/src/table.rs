//! The table itself: one row for each operation.

/// Passes the rows of operations with a hand-written wire form to the macro `$then`, grouped by concern.
///
/// A row is `name: METHOD "path" [attributes];`. An attribute is a builder method of
/// [`Operation`](crate::Operation). Rows that share a route are forms that the request selects.
#[macro_export]
macro_rules! operations {
    ($then:ident) => {
        $then! {
            executions {
                create_execution: POST "/v1/executions" [grows, repeatable, cli("submit")];
                create_executions: POST "/v1/executions/bulk" [grows, repeatable];
                cancel_execution: POST "/v1/executions/{execution_id}/cancel" [touches_flow, cli("cancel")];
                cancel: POST "/v1/executions/{execution_id}/cancel" [holder, touches_flow];
                replay_execution: POST "/v1/executions/{execution_id}/replay" [touches_flow, cli("replay")];
                change_priority: PUT "/v1/executions/{execution_id}/priority" [repeatable, cli("priority")];
                progress: POST "/v1/executions/{execution_id}/progress" [holder, repeatable];
                expire_execution: POST "/v1/executions/{execution_id}/expire" [repeatable, touches_flow];
                promote_delayed: POST "/v1/executions/{execution_id}/promote" [repeatable];
                set_execution_tag: PUT "/v1/executions/{execution_id}/tags/{key}" [repeatable];
                get_execution_tag: GET "/v1/executions/{execution_id}/tags/{key}" [];
            }
            leases {
                claim: POST "/v1/workers/{worker_id}/claim-one" [];
                scan_eligible_executions: GET "/v1/partitions/{partition}/lanes/{lane_id}/eligible" [];
                issue_claim_grant: POST "/v1/executions/{execution_id}/claim-grant" [];
                claim_execution: POST "/v1/executions/{execution_id}/claim" [];
                claim_for_worker: POST "/v1/workers/{worker_id}/claim-for-worker" [];
                issue_grant_and_claim: POST "/v1/executions/{execution_id}/operator-claim" [];
                claim_resumed_execution: POST "/v1/executions/{execution_id}/claim-resumed" [];
                claim_from_resume_grant: POST "/v1/executions/{execution_id}/claim-from-resume-grant" [];
                renew: POST "/v1/executions/{execution_id}/renew" [free, repeatable];
                renew_lease: POST "/v1/executions/{execution_id}/renew" [free, repeatable];
                complete: POST "/v1/executions/{execution_id}/complete" [holder, repeatable, touches_flow];
                complete_execution: POST "/v1/executions/{execution_id}/complete" [holder, repeatable, touches_flow];
                fail: POST "/v1/executions/{execution_id}/fail" [holder, repeatable, touches_flow];
                fail_execution: POST "/v1/executions/{execution_id}/fail" [holder, repeatable, touches_flow];
                delay: POST "/v1/executions/{execution_id}/delay" [holder];
                wait_children: POST "/v1/executions/{execution_id}/wait-children" [holder, touches_flow];
                revoke_lease: POST "/v1/executions/{execution_id}/revoke-lease" [];
                mark_lease_expired_if_due: POST "/v1/executions/{execution_id}/mark-expired" [repeatable];
                issue_reclaim_grant: POST "/v1/executions/{execution_id}/reclaim" [touches_flow];
                reclaim_execution: POST "/v1/executions/{execution_id}/reclaim-claim" [touches_flow];
                list_expired_leases: GET "/v1/expired-leases" [];
                block_route: POST "/v1/executions/{execution_id}/block" [];
                block_execution_for_admission: POST "/v1/executions/{execution_id}/block" [];
                unblock_execution: POST "/v1/executions/{execution_id}/unblock" [];
            }
            suspension {
                create_waitpoint: POST "/v1/executions/{execution_id}/waitpoints" [holder, mints];
                suspend: POST "/v1/executions/{execution_id}/suspend" [holder, mints];
                suspend_by_triple: POST "/v1/executions/{execution_id}/suspend" [holder, mints];
                observe_signals: POST "/v1/executions/{execution_id}/observe-signals" [reads];
                read_suspension: GET "/v1/executions/{execution_id}/suspension" [];
                deliver_signal: POST "/v1/executions/{execution_id}/signal" [holder, cli("signal")];
                deliver_approval_signal: POST "/v1/executions/{execution_id}/approval-signal" [holder, cli("approve")];
                resume_execution: POST "/v1/executions/{execution_id}/resume" [cli("resume")];
                read_waitpoint_token: GET "/v1/partitions/{partition}/waitpoints/{waitpoint_id}/token"
                    [cli("waitpoint-token")];
                list_pending_waitpoints: GET "/v1/executions/{execution_id}/pending-waitpoints" [cli("waitpoints")];
                list_suspended: GET "/v1/suspended" [cli("suspended")];
                close_waitpoint: POST "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/close"
                    [repeatable, cli("close-waitpoint")];
                expire_suspension: POST "/v1/executions/{execution_id}/expire-suspension"
                    [repeatable, touches_flow, cli("expire-suspension")];
                seed_waitpoint_hmac_secret: POST "/v1/admin/seed-waitpoint-secret" [repeatable, cli("seed-key")];
                rotate_waitpoint_hmac_secret_all: POST "/v1/admin/rotate-waitpoint-secret"
                    [repeatable, cli("rotate-key")];
                list_waitpoint_hmac_kids: GET "/v1/admin/waitpoint-kids" [cli("keys")];
            }
            flows {
                create_flow: POST "/v1/flows" [grows, repeatable, touches_flow, cli("flow create")];
                submit_flow: POST "/v1/flows" [grows, repeatable, touches_flow, cli("flow submit")];
                add_execution_to_flow: POST "/v1/flows/{flow_id}/members"
                    [grows, repeatable, touches_flow, cli("flow add")];
                stage_dependency_edge: POST "/v1/flows/{flow_id}/edges" [grows, touches_flow, cli("flow stage")];
                apply_dependency_to_child: POST "/v1/flows/{flow_id}/edges/apply"
                    [grows, repeatable, touches_flow, cli("flow apply")];
                set_edge_group_policy: PUT "/v1/flows/{flow_id}/members/{execution_id}/policy"
                    [repeatable, touches_flow, cli("flow policy")];
                resolve_dependency: POST "/v1/flows/{flow_id}/edges/{edge_id}/resolve"
                    [repeatable, touches_flow, cli("flow resolve")];
                cascade_completion: POST "/v1/executions/{execution_id}/cascade"
                    [repeatable, touches_flow, cli("flow cascade")];
                evaluate_flow_eligibility: GET "/v1/executions/{execution_id}/flow-eligibility"
                    [cli("flow eligibility")];
                cancel_flow: POST "/v1/flows/{flow_id}/cancel" [repeatable, touches_flow, cli("flow cancel")];
                cancel_flow_header: POST "/v1/flows/{flow_id}/cancel-header"
                    [repeatable, touches_flow, cli("flow cancel-header")];
                ack_cancel_member: POST "/v1/flows/{flow_id}/members/{execution_id}/ack-cancel"
                    [repeatable, touches_flow, cli("flow ack-cancel")];
                drain_sibling_cancel_group: POST "/v1/flows/{flow_id}/members/{execution_id}/drain-siblings"
                    [repeatable, touches_flow, cli("flow drain-siblings")];
                reconcile_sibling_cancel_group: POST "/v1/flows/{flow_id}/members/{execution_id}/reconcile-siblings"
                    [repeatable, touches_flow, cli("flow reconcile-siblings")];
                project_flow_summary: POST "/v1/flows/{flow_id}/project" [reads, cli("flow project")];
                describe_flow: GET "/v1/flows/{flow_id}" [cli("flow show")];
                describe_edge: GET "/v1/flows/{flow_id}/edges/{edge_id}" [cli("flow edge")];
                list_edges: GET "/v1/flows/{flow_id}/edges" [cli("flow edges")];
                list_flows: GET "/v1/flows" [];
                list_flow_members: GET "/v1/flows/{flow_id}/members" [];
                resolve_execution_flow_id: GET "/v1/executions/{execution_id}/flow" [cli("flow of")];
                set_flow_tag: PUT "/v1/flows/{flow_id}/tags/{key}" [repeatable, touches_flow, cli("flow tag")];
                get_flow_tag: GET "/v1/flows/{flow_id}/tags/{key}" [cli("flow tag")];
            }
            reads {
                describe_execution: GET "/v1/executions/{execution_id}/snapshot" [];
                read_execution_context: GET "/v1/executions/{execution_id}/context" [];
                read_execution_info: GET "/v1/executions/{execution_id}" [];
                read_execution_state: GET "/v1/executions/{execution_id}/state" [];
                get_execution_result: GET "/v1/executions/{execution_id}/result" [];
                get_execution_namespace: GET "/v1/executions/{execution_id}/namespace" [];
                read_exec_core_fields: GET "/v1/executions/{execution_id}/fields" [];
                read_current_attempt_index: GET "/v1/executions/{execution_id}/current-attempt-index" [];
                read_total_attempt_count: GET "/v1/executions/{execution_id}/total-attempt-count" [];
                list_executions: GET "/v1/executions" [cli("list")];
                list_lanes: GET "/v1/lanes" [];
                list_attempts: GET "/v1/executions/{execution_id}/attempts" [];
            }
            operator {
                reschedule_execution: POST "/v1/executions/{execution_id}/reschedule" [cli("reschedule")];
                read_execution_status: GET "/v1/executions/{execution_id}" [cli("inspect")];
                compare_execution: POST "/v1/executions/{execution_id}/compare" [reads];
                replay_flow: POST "/v1/flows/{flow_id}/replay" [touches_flow, cli("flow replay")];
                list_recent_flows: GET "/v1/flows" [cli("flow list")];
                list_member_statuses: GET "/v1/flows/{flow_id}/members" [];
            }
            work {
                poll_tasks: POST "/v1/workers/{worker_id}/poll-tasks" [];
                wait_terminal: GET "/v1/executions/{execution_id}/wait" [cli("wait")];
            }
            maintenance {
                prepare: POST "/v1/admin/prepare" [repeatable];
                ping: GET "/v1/ping" [];
                shutdown_prepare: POST "/v1/admin/shutdown-prepare" [];
                server_time_ms: GET "/v1/time" [];
                capabilities: GET "/v1/capabilities" [];
                backend_label: GET "/v1/ping" [];
            }
        }
    };
}

/// Passes the rows of derived operations to the macro `$then`, grouped by concern and trait.
///
/// A row is `kind name(Arguments) -> Outcome: METHOD "path" [attributes];`, under its doc comment.
/// The kind is `command` for a rule on one execution, `call` for a function of the engine, and `feed` for a call
/// that yields items over time.
/// The two types are also the request and the answer over HTTP.
/// The trait method, the route, the client's method and the CLI command derive from the row.
#[macro_export]
macro_rules! derived_operations {
    ($then:ident) => {
        $then! {
            /// Operator controls of single executions and of lanes.
            controls: Controls {
                /// Keep an execution from starting until it is released.
                ///
                /// Its deadline still applies. A running, suspended or ended execution is refused.
                command hold_execution(HoldExecution) -> HoldOutcome:
                    POST "/v1/executions/{execution_id}/hold" [repeatable, cli("hold")];
                /// Let a held execution go on.
                command release_hold(ReleaseHold) -> ReleaseOutcome:
                    POST "/v1/executions/{execution_id}/release-hold" [repeatable, cli("release-hold")];
                /// Show a lane's state, how much work is ready, and which capabilities it needs.
                ///
                /// Counts up to 10,000 executions. An unknown lane is empty.
                call describe_lane(DescribeLane) -> LaneDescription:
                    GET "/v1/lanes/{lane_id}" [cli("describe-lane")];
                /// Pause, drain, disable or resume a lane.
                ///
                /// Returns once every partition has stored the state. Running attempts go on.
                call set_lane_state(SetLaneState) -> LaneChange:
                    PUT "/v1/lanes/{lane_id}/state" [holder, repeatable, cli("lane pause")];
            }
            /// The output of attempts.
            streams: Streams {
                /// Append frames to the stream of a running attempt.
                ///
                /// An append with a `sequence` may be repeated after an unknown outcome.
                command append_frame(AppendFrame) -> AppendFrameOutcome:
                    POST "/v1/executions/{execution_id}/frames" [holder, grows];
                /// Read a range of an attempt's frames.
                ///
                /// An unknown stream is empty and open.
                call read_stream(ReadStream) -> StreamFrames:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream" [cli("stream read")];
                /// Wait for an attempt's next frames, or for its end.
                call tail_stream(TailStream) -> StreamFrames:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/tail" [];
                /// Show the summary that an attempt has built from patches.
                call read_summary(ReadSummary) -> SummaryRead:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/summary" [cli("stream summary")];
                /// Follow the frames of all attempts of an execution, and then its result.
                feed follow_execution(FollowExecution) -> FollowFeed:
                    GET "/v1/executions/{execution_id}/follow" [];
            }
            /// The removal of what has ended.
            retention: Retention {
                /// Show how long ended executions and events are kept.
                call get_retention(GetRetention) -> RetentionSettings:
                    GET "/v1/retention" [cli("retention show")];
                /// Replace the rule of the store, of a lane or of the event log.
                ///
                /// A limit that is left out no longer applies. Removal begins at once and cannot be undone.
                call set_retention(SetRetention) -> RetentionSettings:
                    PUT "/v1/retention" [repeatable, cli("retention set")];
                /// Give a flow its own time, in place of the rules of its members' lanes.
                call set_flow_retention(SetFlowRetention) -> FlowRetentionSet:
                    PUT "/v1/flows/{flow_id}/retention" [repeatable, cli("retention flow")];
                /// Remove now what the rules no longer keep.
                call trim_retention(TrimRetention) -> RetentionTrimmed:
                    POST "/v1/retention/trim" [repeatable, cli("retention trim")];
                /// Show the time up to which the partition of an id has removed.
                call read_removal_horizon(ReadRemovalHorizon) -> RemovalHorizon:
                    GET "/v1/retention/horizon" [cli("retention horizon")];
            }
            /// The registry of live workers. It never affects a claim or a lease.
            workers: Workers {
                /// List an instance of a worker, or replace its description.
                call register_worker(RegisterWorker) -> RegisterOutcome:
                    POST "/v1/workers" [grows, repeatable, cli("worker register")];
                /// Keep an instance listed.
                call heartbeat_worker(HeartbeatWorker) -> HeartbeatOutcome:
                    POST "/v1/worker-instances/{worker_instance_id}/heartbeat" [repeatable, cli("worker heartbeat")];
                /// Remove an instance from the list. Its leases stay until they lapse.
                call mark_worker_dead(MarkWorkerDead) -> MarkDeadOutcome:
                    POST "/v1/worker-instances/{worker_instance_id}/dead" [holder, repeatable, cli("worker mark-dead")];
                /// List the live workers, with the executions that each runs.
                call list_workers(ListWorkers) -> WorkerPage:
                    GET "/v1/workers" [cli("workers")];
            }
            /// Checks and repairs of the store.
            upkeep: Upkeep {
                /// Compare a share of the store's indexes with the records, and mend them.
                ///
                /// Also deletes payloads, results and attempts that have no execution.
                /// Repeat with `next` until it is absent.
                call reconcile_execution_index(ReconcileIndex) -> IndexReconciled:
                    POST "/v1/admin/reconcile-execution-index" [repeatable];
                /// Count the members of a page of flows by state again, and mend their counts.
                call reconcile_flow_counters(ReconcileFlowCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-flows" [repeatable];
            }
            /// Finds executions and explains why they wait.
            looking: Looking {
                /// Find executions by state, lane, kind, tag, error and time, newest first.
                ///
                /// Ended executions are ordered by their end, all others by their creation.
                /// A page reads at most 10,000 executions. It may be short although more follow.
                call search_executions(SearchExecutions) -> SearchPage:
                    GET "/v1/search" [cli("search")];
                /// Show all that keeps an execution from running, and the commands that help.
                call explain_execution(ExplainExecution) -> Explanation:
                    GET "/v1/executions/{execution_id}/explain" [cli("explain")];
                /// List the executions that wait for people, by deadline, with the votes so far.
                call list_approvals(ListApprovals) -> ApprovalPage:
                    GET "/v1/approvals" [cli("approvals")];
            }
            /// Changes all executions that match a filter.
            bulk: Bulk {
                /// Preview or start a job that cancels, replays or reprioritises all matches.
                ///
                /// The job survives a crash and changes each execution at most once.
                call start_bulk(StartBulk) -> BulkReport: POST "/v1/bulk" [cli("bulk")];
                /// Show the progress or the report of a job.
                call describe_bulk(DescribeBulk) -> BulkReport: GET "/v1/bulk/{bulk_id}" [cli("bulk show")];
                /// Stop a job after the 256 executions that it has in hand.
                call cancel_bulk(CancelBulk) -> BulkReport:
                    POST "/v1/bulk/{bulk_id}/cancel" [repeatable, cli("bulk stop")];
                /// List the last 100 jobs, newest first.
                call list_bulks(ListBulks) -> BulkReports: GET "/v1/bulk" [cli("bulk list")];
            }
            /// Counts from the memory of the partitions' owners.
            stats: Stats {
                /// Count executions by lane and state, with the longest wait and the throughput of the last hour.
                call read_stats(ReadStats) -> EngineStats:
                    GET "/v1/stats" [cli("stats")];
                /// Show the waiting and the running work of a lane, for an autoscaler.
                call read_lane_demand(ReadLaneDemand) -> LaneDemand:
                    GET "/v1/lanes/{lane_id}/demand" [];
            }
            /// Subscriptions to the durable event log.
            events: Events {
                /// Follow the events of all partitions, in order for each execution.
                feed subscribe_events(Subscribe) -> EventFeed: GET "/v1/events" [cli("tail")];
                /// Follow the life of leases.
                feed subscribe_lease_history(SubscribeLeaseHistory) -> EventFeed: GET "/v1/events/leases" [];
                /// Follow the ends of executions.
                feed subscribe_completion(SubscribeCompletion) -> EventFeed: GET "/v1/events/completions" [];
                /// Follow the signals that reach suspensions.
                feed subscribe_signal_delivery(SubscribeSignalDelivery) -> EventFeed: GET "/v1/events/signals" [];
                /// Follow the tags that executions gain and lose.
                feed subscribe_instance_tags(SubscribeInstanceTags) -> EventFeed: GET "/v1/events/tags" [];
            }
            /// Budgets, which limit the amounts that executions spend.
            budgets: Budgets {
                /// Create a budget.
                ///
                /// An existing budget stays as it is. Attach it through `budget_ids` in the policy of an execution.
                call create_budget(CreateBudget) -> LimitOutcome:
                    POST "/v1/budgets" [grows, repeatable, cli("budget create")];
                /// Change the limits of a budget.
                call update_budget(UpdateBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/update" [repeatable, cli("budget update")];
                /// Delete a budget and its usage. Attached executions then run without it.
                call delete_budget(DeleteBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/delete" [repeatable, cli("budget delete")];
                /// Show a budget with its usage.
                call get_budget_status(GetBudgetStatus) -> BudgetStatus:
                    GET "/v1/budgets/{budget_id}" [cli("budget show")];
                /// Show the usage and limits under an id, even if no budget has it.
                call read_budget_usage_and_limits(ReadBudgetUsageAndLimits) -> BudgetUsage:
                    GET "/v1/budgets/{budget_id}/usage" [cli("budget usage")];
                /// List the budgets.
                call list_budgets(ListBudgets) -> BudgetPage:
                    GET "/v1/budgets" [cli("budget list")];
                /// Set the usage of a budget to zero and start its next interval.
                call reset_budget(ResetBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/reset" [cli("budget reset")];
                /// Count the usage of a lease holder. A hard breach counts nothing.
                call report_usage(ReportUsage) -> UsageOutcome:
                    POST "/v1/executions/{execution_id}/usage" [holder];
                /// Count usage that belongs to no execution. A hard breach counts nothing.
                call report_usage_admin(ReportUsageAdmin) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/usage" [holder, cli("budget report")];
                /// Count the usage of an execution so that it can be released later.
                call record_spend(RecordSpend) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/spend" [holder, cli("budget spend")];
                /// Subtract the recorded spending of an execution from a budget.
                call release_budget(ReleaseBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/release" [repeatable, cli("budget release")];
                /// Set amounts aside for spending that is known only afterwards.
                call reserve_budget(ReserveBudget) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/reserve" [holder, repeatable, cli("budget reserve")];
                /// Replace a reservation with the amounts that were spent.
                ///
                /// A hard breach counts them up to the limit. They count even if the reservation has expired.
                call settle_budget(SettleBudget) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/settle" [holder, repeatable, cli("budget settle")];
                /// Recount the reservations and waiters of a page of budgets.
                call reconcile_budget_counters(ReconcileBudgetCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-budgets" [repeatable, cli("budget reconcile")];
            }
            /// Quota policies, which limit the rate and the concurrency of executions.
            quotas: Quotas {
                /// Create a quota policy.
                ///
                /// An existing one stays as it is. Attach it through `quota_policy_id` in the policy of an execution.
                call create_quota_policy(CreateQuotaPolicy) -> LimitOutcome:
                    POST "/v1/quotas" [grows, repeatable, cli("quota create")];
                /// Change the limits of a quota policy. Running executions go on.
                call update_quota_policy(UpdateQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/update" [repeatable, cli("quota update")];
                /// Delete a quota policy. Attached executions then run without it.
                call delete_quota_policy(DeleteQuotaPolicy) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/delete" [repeatable, cli("quota delete")];
                /// Show a quota policy with its load.
                call read_quota_policy_limits(ReadQuotaPolicyLimits) -> QuotaLimits:
                    GET "/v1/quotas/{quota_policy_id}" [cli("quota show")];
                /// List the quota policies.
                call list_quota_policies(ListQuotaPolicies) -> QuotaPolicyPage:
                    GET "/v1/quotas" [cli("quota list")];
                /// Take a slot for an execution on behalf of an outside scheduler.
                ///
                /// The slot lasts for one window, and beyond it while the execution runs.
                call check_admission(CheckAdmission) -> AdmissionOutcome:
                    POST "/v1/quotas/{quota_policy_id}/admit" [repeatable, cli("quota admit")];
                /// Return a slot that an outside scheduler took. The slot of a claim returns only with its lease.
                call release_admission(ReleaseAdmission) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/release" [free, repeatable, cli("quota release")];
                /// Free the overdue slots of a page of quota policies, and recount slots and waiters.
                call reconcile_quota_counters(ReconcileQuotaCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-quotas" [repeatable, cli("quota reconcile")];
            }
        }
    };
}
