//! The rows of the derived operations.
// tidy: long because one call of a macro must hold all rows

/// Passes the rows of derived operations to the macro `$then`, grouped by concern and trait.
///
/// A row is `kind name(Arguments) -> Outcome: METHOD "path" [attributes];`, under its doc comment.
/// The first attribute is `needs(Scope, Subject)`.
/// `topic(name)` files a row under another name than its concern: see [`topic_name`](crate::Operation::topic_name).
/// The kind is `command` for a rule on one execution, `call` for a function of the engine, and `feed` for a call
/// that yields items over time.
/// The two types are also the request and the answer over HTTP.
/// The first line of the comment is the row's summary: one sentence.
/// The trait method, the route, the client's method and the CLI command derive from the row.
#[macro_export]
macro_rules! derived_operations {
    ($then:ident) => {
        $then! {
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
                /// Create a schedule, or replace its definition.
                ///
                /// A pause stays. A new timing keeps those due times that it has too.
                call put_schedule(PutSchedule) -> ScheduleAnswer:
                    PUT "/v1/schedules/{name}" [
                        needs(Submit, New), redacts, topic(schedules), added, in_namespace, verbatim, body_kib(256),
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
                        needs(Submit, Filter), redacts, topic(schedules), added, repeatable, cli("schedule delete")
                    ];
                /// Drop the times of a schedule until it is resumed.
                ///
                /// Its runs go on.
                call pause_schedule(PauseSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/pause" [
                        needs(Submit, Filter), redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule pause")
                    ];
                /// Let a schedule run again, after a pause or a step of the clock backwards.
                call resume_schedule(ResumeSchedule) -> ScheduleAnswer:
                    POST "/v1/schedules/{name}/resume" [
                        needs(Submit, Filter), redacts, topic(schedules), added, in_namespace, repeatable,
                        cli("schedule resume")
                    ];
                /// Create one run of a schedule now.
                ///
                /// It ignores a pause and an open run.
                call trigger_schedule(TriggerSchedule) -> ScheduleTriggered:
                    POST "/v1/schedules/{name}/trigger" [
                        needs(Submit, Filter), topic(schedules), added, in_namespace, grows, touches_flow,
                        cli("schedule trigger")
                    ];
                /// Create the runs of a schedule's past times that have none.
                ///
                /// It ignores a pause and an open run. A call deals with 1,000 times; repeat it from `next`.
                call backfill_schedule(BackfillSchedule) -> ScheduleBackfilled:
                    POST "/v1/schedules/{name}/backfill" [
                        needs(Submit, Filter), topic(schedules), added, in_namespace, grows, touches_flow, repeatable,
                        cli("schedule backfill")
                    ];
                /// Declare all schedules of an owner, and retire its others.
                ///
                /// One of the last eight sets wins only once nobody has declared the present set for three minutes.
                call declare_schedules(DeclareSchedules) -> SchedulesDeclared:
                    PUT "/v1/schedule-sets/{owner}" [
                        needs(Submit, New), topic(schedules), added, in_namespace, verbatim, body_kib(2048), grows,
                        repeatable, cli("schedule apply")
                    ];
            }
            /// The output of attempts, and the journals of steps.
            streams: Streams {
                /// Append frames to the stream of a running attempt.
                ///
                /// An append with a `sequence` may be repeated after an unknown outcome.
                command append_frame(AppendFrame) -> AppendFrameOutcome:
                    POST "/v1/executions/{execution_id}/frames" [
                        needs(Work, Lease), everyday, by_fence, body_kib(1024), holder, grows
                    ];
                /// Read a range of an attempt's frames.
                ///
                /// An unknown stream is empty and open.
                call read_stream(ReadStream) -> StreamFrames:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream" [
                        needs(Payloads, Execution), cli("stream read")
                    ];
                /// Wait for an attempt's next frames, or for its end.
                call tail_stream(TailStream) -> StreamFrames:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/tail" [
                        needs(Payloads, Execution)
                    ];
                /// Show the summary that an attempt has built from patches.
                call read_summary(ReadSummary) -> SummaryRead:
                    GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/summary" [
                        needs(Payloads, Execution), cli("stream summary")
                    ];
                /// Follow the frames of all attempts of an execution, and then its result.
                feed follow_execution(FollowExecution) -> FollowFeed:
                    GET "/v1/executions/{execution_id}/follow" [needs(Payloads, Execution), everyday];
                /// Append entries to the journal of a running execution, and maybe park it.
                ///
                /// A repeat with the same `sequence` appends nothing.
                call write_steps(WriteSteps) -> StepsWritten:
                    POST "/v1/executions/{execution_id}/steps" [
                        needs(Work, Lease), and(Payloads), topic(steps), added, by_fence, verbatim, body_kib(32_768),
                        holder, repeatable, touches_flow
                    ];
                /// List the entries of an execution's journal, oldest first.
                ///
                /// A page ends after 10,000 entries or about 4 MiB.
                call list_steps(ListSteps) -> StepPage:
                    GET "/v1/executions/{execution_id}/steps" [
                        needs(Read, Execution), redacts, topic(steps), added, cli("steps")
                    ];
                /// Add a message to the journal of an execution that has not ended.
                ///
                /// A message with an `idempotency_key` may be repeated after an unknown outcome.
                call send_message(SendMessage) -> MessageSent:
                    POST "/v1/executions/{execution_id}/messages" [
                        needs(Signal, Execution), topic(steps), added, verbatim, body_kib(256), grows, touches_flow,
                        cli("send")
                    ];
                /// Run an ended execution again from one of its steps.
                ///
                /// Earlier steps keep their results.
                call replay_steps_with_warnings(ReplayStepsWithWarnings) -> ReplayAnswer:
                    POST "/v1/executions/{execution_id}/steps/replay" [
                        needs(Operate, Execution), topic(steps), extends(replay_steps), touches_flow
                    ];
                /// Run an ended execution again from one of its steps, and return no warnings.
                call replay_steps(ReplaySteps) -> Replayed:
                    POST "/v1/executions/{execution_id}/steps/replay" [
                        needs(Operate, Execution), topic(steps), added, touches_flow
                    ];
            }
            /// The removal of what has ended.
            retention: Retention {
                /// Show how long ended executions and events are kept.
                call get_retention(GetRetention) -> RetentionSettings:
                    GET "/v1/retention" [needs(Read, Server), cli("retention show")];
                /// Replace the rule of the store, of a lane or of the event log.
                ///
                /// A limit that is left out no longer applies. Removal begins at once and cannot be undone.
                /// A dry run counts what would go.
                call set_retention_rule(SetRetentionRule) -> RetentionSettings:
                    PUT "/v1/retention" [
                        needs(Admin, Server), extends(set_retention), repeatable, cli("retention set")
                    ];
                /// Replace a rule by one with only an age and a count.
                call set_retention(SetRetention) -> RetentionSettings:
                    PUT "/v1/retention" [needs(Admin, Server), repeatable];
                /// Give a flow its own time, in place of the rules of its members' lanes.
                call set_flow_retention(SetFlowRetention) -> FlowRetentionSet:
                    PUT "/v1/flows/{flow_id}/retention" [needs(Admin, Flow), repeatable, cli("retention flow")];
                /// Remove now what the rules no longer keep.
                call trim_retention(TrimRetention) -> RetentionTrimmed:
                    POST "/v1/retention/trim" [needs(Admin, Server), repeatable, cli("retention trim")];
                /// Show the time up to which the partition of an id has removed.
                call read_removal_horizon(ReadRemovalHorizon) -> RemovalHorizon:
                    GET "/v1/retention/horizon" [needs(Read, Server), cli("retention horizon")];
            }
            /// The registry of live workers and the catalogue of their tasks. Neither affects a claim.
            workers: Workers {
                /// List an instance of a worker, or replace its description.
                call register_worker(RegisterWorker) -> RegisterOutcome:
                    POST "/v1/workers" [needs(Work, Worker), grows, repeatable, cli("worker register")];
                /// Keep an instance listed.
                call heartbeat_worker(HeartbeatWorker) -> HeartbeatOutcome:
                    POST "/v1/worker-instances/{worker_instance_id}/heartbeat" [
                        needs(Work, Worker), repeatable, cli("worker heartbeat")
                    ];
                /// Remove an instance from the list.
                ///
                /// Its leases stay until they lapse.
                call mark_worker_dead(MarkWorkerDead) -> MarkDeadOutcome:
                    POST "/v1/worker-instances/{worker_instance_id}/dead" [
                        needs(Work, Worker), holder, repeatable, cli("worker mark-dead")
                    ];
                /// List the live workers, with the executions that each runs.
                call list_workers(ListWorkers) -> WorkerPage:
                    GET "/v1/workers" [needs(Read, Filter), everyday, cli("workers")];
                /// Enter the tasks of a worker in the catalogue.
                ///
                /// A worker repeats this every hour. A declaration is kept for 30 days after its last worker.
                call declare_tasks(DeclareTasks) -> TasksDeclared:
                    POST "/v1/tasks" [
                        needs(Work, Worker), topic(tasks), added, verbatim, body_kib(4096), grows, repeatable
                    ];
                /// List the declared tasks, with the number of live workers for each.
                call list_tasks(ListTasks) -> TaskPage:
                    GET "/v1/tasks" [needs(Read, Filter), topic(tasks), added, cli("tasks")];
                /// Return a task for which the worker has no handler.
                ///
                /// An undo, an execution with a journal, and a kind that its lane knows all wait for a handler.
                /// Any other fails ten minutes after its first decline.
                call decline_task(DeclineTask) -> TaskDeclined:
                    POST "/v1/executions/{execution_id}/decline" [
                        needs(Work, Lease), topic(tasks), added, by_fence, holder, touches_flow
                    ];
            }
            /// Checks and repairs of the store, API keys and the audit.
            upkeep: Upkeep {
                /// Compare a share of the store's indexes with the records, and mend them.
                ///
                /// Also deletes payloads, results and attempts that have no execution.
                /// Repeat with `next` until it is absent.
                call reconcile_execution_index(ReconcileIndex) -> IndexReconciled:
                    POST "/v1/admin/reconcile-execution-index" [needs(Admin, Server), repeatable];
                /// Count the members of a page of flows by state again, and mend their counts.
                call reconcile_flow_counters(ReconcileFlowCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-flows" [needs(Admin, Server), repeatable];
                /// Check that each active schedule of a page has its timer, and set the missing ones.
                call reconcile_schedules(ReconcileSchedules) -> CountersReconciled:
                    POST "/v1/admin/reconcile-schedules" [needs(Admin, Server), added, repeatable];
                /// Compare the journals of a page of executions with their heads and their parents.
                ///
                /// It changes nothing. Repeat with `next` until it is absent.
                call check_journals(CheckJournals) -> IndexReconciled:
                    POST "/v1/admin/check-journals" [needs(Admin, Server), added, reads];
                /// Create an API key, and show its secret once.
                ///
                /// Names the lanes that are already private to its namespace.
                call create_api_key(CreateApiKey) -> ApiKeyIssued:
                    POST "/v1/api-keys" [needs(Admin, Server), topic(access), added, grows, cli("api-key create")];
                /// List the API keys by name.
                call list_api_keys(ListApiKeys) -> ApiKeyPage:
                    GET "/v1/api-keys" [needs(Admin, Server), topic(access), added, cli("api-key list")];
                /// Show an API key, without its secret.
                call get_api_key(GetApiKey) -> ApiKeyView:
                    GET "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), added, cli("api-key show")];
                /// Give an API key a new secret.
                ///
                /// The old secret works for another day. One from an earlier rotation ends at once.
                call rotate_api_key(RotateApiKey) -> ApiKeyIssued:
                    POST "/v1/api-keys/{key}/rotate" [
                        needs(Admin, Server), topic(access), added, cli("api-key rotate")
                    ];
                /// Delete an API key.
                ///
                /// Every node refuses it within five seconds. Its work and its schedules go on.
                call revoke_api_key(RevokeApiKey) -> ApiKeyView:
                    DELETE "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), added, cli("api-key revoke")];
                /// List the audited calls, newest first.
                ///
                /// A page reads at most 10,000 entries. It may be short although more follow.
                call list_audit(ListAudit) -> AuditPage:
                    GET "/v1/audit" [needs(Admin, Server), topic(access), added, cli("audit")];
            }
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
                /// Show all that keeps an execution from running, and the commands that help.
                call explain_execution(ExplainExecution) -> Explanation:
                    GET "/v1/executions/{execution_id}/explain" [needs(Read, Execution), everyday, cli("explain")];
                /// List the executions that wait for people, by deadline, with the votes so far.
                call list_approvals(ListApprovals) -> ApprovalPage:
                    GET "/v1/approvals" [needs(Read, Filter), everyday, cli("approvals")];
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
                /// Stop a job after the batch of executions that it has in hand.
                call cancel_bulk(CancelBulk) -> BulkReport:
                    POST "/v1/bulk/{bulk_id}/cancel" [needs(Operate, Bulk), repeatable, cli("bulk stop")];
                /// List the last 100 jobs, newest first.
                call list_bulks(ListBulks) -> BulkReports: GET "/v1/bulk" [needs(Read, Bulk), cli("bulk list")];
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
                /// List recent failures, with equal ones in a group.
                ///
                /// A node keeps 200 groups for a day. A restart empties them.
                call list_errors(ListErrors) -> ErrorPage:
                    GET "/v1/errors" [needs(Read, Filter), added, everyday, cli("errors")];
                /// Show the nodes with their states and their partitions, as the answering node knows them.
                call describe_cluster(DescribeCluster) -> ClusterDescription:
                    GET "/v1/cluster" [needs(Read, Server), added, cli("nodes")];
            }
            /// Subscriptions to the durable event log.
            events: Events {
                /// Follow the events of all partitions, in order for each execution.
                feed subscribe_events(Subscribe) -> EventFeed:
                    GET "/v1/events" [needs(Read, Filter), or(Admin), cli("tail")];
                /// Follow the life of leases.
                feed subscribe_lease_history(SubscribeLeaseHistory) -> EventFeed:
                    GET "/v1/events/leases" [needs(Read, Filter)];
                /// Follow the ends of executions.
                feed subscribe_completion(SubscribeCompletion) -> EventFeed:
                    GET "/v1/events/completions" [needs(Read, Filter)];
                /// Follow the signals that reach suspensions.
                feed subscribe_signal_delivery(SubscribeSignalDelivery) -> EventFeed:
                    GET "/v1/events/signals" [needs(Read, Filter)];
                /// Follow the tags that executions gain and lose.
                feed subscribe_instance_tags(SubscribeInstanceTags) -> EventFeed:
                    GET "/v1/events/tags" [needs(Read, Filter)];
            }
            /// Budgets, which limit the amounts that executions spend.
            budgets: Budgets {
                /// Create a budget.
                ///
                /// An existing budget stays as it is. Attach it through `budget_ids` in the policy of an execution.
                call create_budget_with_warnings(CreateBudgetWithWarnings) -> LimitAnswer:
                    POST "/v1/budgets" [
                        needs(Operate, Server), extends(create_budget), grows, repeatable, cli("budget create")
                    ];
                /// Create a budget.
                ///
                /// An existing budget stays as it is. Attach it through `budget_ids` in the policy of an execution.
                call create_budget(CreateBudget) -> LimitOutcome:
                    POST "/v1/budgets" [needs(Operate, Server), grows, repeatable];
                /// Change the limits of a budget.
                call update_budget_with_calendar(UpdateBudgetWithCalendar) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/update" [
                        needs(Operate, Server), extends(update_budget), repeatable, cli("budget update")
                    ];
                /// Change the limits of a budget.
                call update_budget(UpdateBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/update" [needs(Operate, Server), repeatable];
                /// Start no execution of a budget, and refuse its reservations.
                ///
                /// Running executions go on, and their reports count.
                call stop_budget(StopBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/stop" [needs(Operate, Server), added, repeatable, cli("budget stop")];
                /// End the stop of a budget.
                call resume_budget(ResumeBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/resume" [
                        needs(Operate, Server), added, repeatable, cli("budget resume")
                    ];
                /// Delete a budget and its usage.
                ///
                /// Attached executions then run without it.
                call delete_budget(DeleteBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/delete" [needs(Operate, Server), repeatable, cli("budget delete")];
                /// Show a budget with its usage.
                call get_budget_status(GetBudgetStatus) -> BudgetStatus:
                    GET "/v1/budgets/{budget_id}" [needs(Read, Limit), cli("budget show")];
                /// Show the usage and limits under an id, even if no budget has it.
                call read_budget_usage_and_limits(ReadBudgetUsageAndLimits) -> BudgetUsage:
                    GET "/v1/budgets/{budget_id}/usage" [needs(Read, Limit), cli("budget usage")];
                /// List the budgets.
                call list_budgets(ListBudgets) -> BudgetPage:
                    GET "/v1/budgets" [needs(Read, Limit), cli("budget list")];
                /// Set the usage of a budget to zero and start its next interval.
                call reset_budget(ResetBudget) -> BudgetStatus:
                    POST "/v1/budgets/{budget_id}/reset" [needs(Operate, Server), cli("budget reset")];
                /// Count the usage of a lease holder.
                ///
                /// A hard breach counts nothing, and closes the budget to new claims.
                call report_usage_with_warnings(ReportUsageWithWarnings) -> UsageAnswer:
                    POST "/v1/executions/{execution_id}/usage" [
                        needs(Work, Limit), extends(report_usage), by_epoch, holder
                    ];
                /// Count the usage of a lease holder.
                ///
                /// A hard breach counts nothing, and closes the budget to new claims.
                call report_usage(ReportUsage) -> UsageOutcome:
                    POST "/v1/executions/{execution_id}/usage" [needs(Work, Limit), by_epoch, holder];
                /// Count usage that belongs to no execution.
                ///
                /// A hard breach counts nothing, and closes the budget to new claims.
                call report_usage_admin_with_warnings(ReportUsageAdminWithWarnings) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/usage" [
                        needs(Work, Limit), extends(report_usage_admin), holder, cli("budget report")
                    ];
                /// Count usage that belongs to no execution.
                ///
                /// A hard breach counts nothing, and closes the budget to new claims.
                call report_usage_admin(ReportUsageAdmin) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/usage" [needs(Work, Limit), holder];
                /// Count the usage of an execution so that it can be released later.
                call record_spend_with_warnings(RecordSpendWithWarnings) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/spend" [
                        needs(Work, Limit), extends(record_spend), by_epoch, holder, cli("budget spend")
                    ];
                /// Count the usage of an execution so that it can be released later.
                call record_spend(RecordSpend) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/spend" [needs(Work, Limit), by_epoch, holder];
                /// Subtract the recorded spending of an execution from a budget.
                ///
                /// Spending from before the last reset stays out. The reservations of the execution end.
                call release_budget(ReleaseBudget) -> LimitOutcome:
                    POST "/v1/budgets/{budget_id}/release" [needs(Work, Server), repeatable, cli("budget release")];
                /// Set amounts aside for spending that is known only afterwards.
                ///
                /// A reservation under a lease ends with that lease.
                call reserve_budget_with_warnings(ReserveBudgetWithWarnings) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/reserve" [
                        needs(Work, Limit), extends(reserve_budget), by_epoch, holder, repeatable,
                        cli("budget reserve")
                    ];
                /// Set amounts aside for spending that is known only afterwards.
                ///
                /// A reservation under a lease ends with that lease.
                call reserve_budget(ReserveBudget) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/reserve" [needs(Work, Limit), by_epoch, holder, repeatable];
                /// Replace a reservation with the amounts that were spent.
                ///
                /// A hard breach counts them up to the limit. They count even if the reservation has ended.
                call settle_budget_with_warnings(SettleBudgetWithWarnings) -> UsageAnswer:
                    POST "/v1/budgets/{budget_id}/settle" [
                        needs(Work, Limit), extends(settle_budget), by_epoch, holder, repeatable, cli("budget settle")
                    ];
                /// Replace a reservation with the amounts that were spent.
                ///
                /// A hard breach counts them up to the limit. They count even if the reservation has ended.
                call settle_budget(SettleBudget) -> UsageOutcome:
                    POST "/v1/budgets/{budget_id}/settle" [needs(Work, Limit), by_epoch, holder, repeatable];
                /// Recount the reservations and waiters of a page of budgets.
                call reconcile_budget_counters(ReconcileBudgetCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-budgets" [needs(Admin, Server), repeatable, cli("budget reconcile")];
            }
            /// Quota policies, which limit the rate and the concurrency of executions.
            quotas: Quotas {
                /// Create a quota policy.
                ///
                /// An existing one stays as it is. Attach it through `quota_policy_id` in the policy of an execution.
                call create_quota_policy_with_warnings(CreateQuotaPolicyWithWarnings) -> LimitAnswer:
                    POST "/v1/quotas" [
                        needs(Operate, Server), extends(create_quota_policy), grows, repeatable, cli("quota create")
                    ];
                /// Create a quota policy.
                ///
                /// An existing one stays as it is. Attach it through `quota_policy_id` in the policy of an execution.
                call create_quota_policy(CreateQuotaPolicy) -> LimitOutcome:
                    POST "/v1/quotas" [needs(Operate, Server), grows, repeatable];
                /// Change the limits of a quota policy.
                ///
                /// Running executions go on.
                call update_quota_policy(UpdateQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/update" [
                        needs(Operate, Server), repeatable, cli("quota update")
                    ];
                /// Start no execution of a quota policy.
                ///
                /// Running executions go on.
                call stop_quota_policy(StopQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/stop" [
                        needs(Operate, Server), added, repeatable, cli("quota stop")
                    ];
                /// End the stop of a quota policy.
                call resume_quota_policy(ResumeQuotaPolicy) -> QuotaStatus:
                    POST "/v1/quotas/{quota_policy_id}/resume" [
                        needs(Operate, Server), added, repeatable, cli("quota resume")
                    ];
                /// Delete a quota policy.
                ///
                /// Attached executions then run without it.
                call delete_quota_policy(DeleteQuotaPolicy) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/delete" [
                        needs(Operate, Server), repeatable, cli("quota delete")
                    ];
                /// Show a quota policy with its load.
                call read_quota_policy_limits(ReadQuotaPolicyLimits) -> QuotaLimits:
                    GET "/v1/quotas/{quota_policy_id}" [needs(Read, Limit), cli("quota show")];
                /// List the quota policies.
                call list_quota_policies(ListQuotaPolicies) -> QuotaPolicyPage:
                    GET "/v1/quotas" [needs(Read, Limit), cli("quota list")];
                /// Show one key of a quota policy with its limits and its load.
                ///
                /// A key that was never used has the policy's limits and no load.
                call read_quota_key(ReadQuotaKey) -> QuotaKeyStatus:
                    GET "/v1/quotas/{quota_policy_id}/keys/{key}" [needs(Read, Server), added, cli("quota key show")];
                /// Give one key limits of its own.
                ///
                /// Its other limits stay as they are. Running executions go on.
                call set_quota_key(SetQuotaKey) -> QuotaKeyStatus:
                    PUT "/v1/quotas/{quota_policy_id}/keys/{key}" [
                        needs(Operate, Server), added, repeatable, cli("quota key set")
                    ];
                /// Return one key to the limits of its quota policy.
                call unset_quota_key(UnsetQuotaKey) -> QuotaKeyStatus:
                    DELETE "/v1/quotas/{quota_policy_id}/keys/{key}" [
                        needs(Operate, Server), added, repeatable, cli("quota key unset")
                    ];
                /// List the keys of a quota policy that are in use or have limits of their own.
                call list_quota_keys(ListQuotaKeys) -> QuotaKeyPage:
                    GET "/v1/quotas/{quota_policy_id}/keys" [needs(Read, Server), added, cli("quota key list")];
                /// Take a slot for an execution on behalf of an outside scheduler.
                ///
                /// The slot lasts for one window, and beyond it while the execution runs.
                call check_admission(CheckAdmission) -> AdmissionOutcome:
                    POST "/v1/quotas/{quota_policy_id}/admit" [
                        needs(Work, Server), manual, repeatable, cli("quota admit")
                    ];
                /// Return a slot that an outside scheduler took.
                ///
                /// The slot of a claim returns only with its lease.
                call release_admission(ReleaseAdmission) -> LimitOutcome:
                    POST "/v1/quotas/{quota_policy_id}/release" [
                        needs(Work, Server), manual, free, repeatable, cli("quota release")
                    ];
                /// Free the overdue slots of a page of quota policies, and recount slots and waiters.
                call reconcile_quota_counters(ReconcileQuotaCounters) -> CountersReconciled:
                    POST "/v1/admin/reconcile-quotas" [needs(Admin, Server), repeatable, cli("quota reconcile")];
            }
        }
    };
}
