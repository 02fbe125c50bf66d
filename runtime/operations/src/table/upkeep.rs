//! The rows of retention, workers, repairs and access.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_upkeep {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_search! {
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
                call set_retention_rule(SetRetentionRule) -> RetentionSettings:
                    PUT "/v1/retention" [
                        needs(Admin, Server), extends(set_retention), repeatable, cli("retention set")
                    ];
                /// Replace a rule by one with only an age and a count.
                call set_retention(SetRetention) -> RetentionSettings:
                    PUT "/v1/retention" [needs(Admin, Server), repeatable];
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
                        needs(Operate, Filter), topic(erase), added, in_namespace, repeatable, cli("erase")
                    ];
                /// Show up to what time retention has removed work from an id's partition.
                call read_removal_horizon(ReadRemovalHorizon) -> RemovalHorizon:
                    GET "/v1/retention/horizon" [needs(Read, Server), cli("retention horizon")];
            }
            /// The registry of live workers and the catalogue of their tasks. Neither affects a claim.
            workers: Workers {
                /// Register a worker instance, or update its registration.
                call register_worker(RegisterWorker) -> RegisterOutcome:
                    POST "/v1/workers" [needs(Work, Worker), grows, repeatable, cli("worker register")];
                /// Send a heartbeat to keep a worker instance registered.
                call heartbeat_worker(HeartbeatWorker) -> HeartbeatOutcome:
                    POST "/v1/worker-instances/{worker_instance_id}/heartbeat" [
                        needs(Work, Worker), repeatable, cli("worker heartbeat")
                    ];
                /// Remove a worker instance from the registry.
                ///
                /// Its leases remain valid until they expire.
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
                    POST "/v1/api-keys" [
                        needs(Admin, Server), issues_key, topic(access), added, grows, cli("api-key create")
                    ];
                /// List the API keys by name.
                call list_api_keys(ListApiKeys) -> ApiKeyPage:
                    GET "/v1/api-keys" [needs(Admin, Server), topic(access), added, cli("api-key list")];
                /// Show an API key, without its secret.
                call get_api_key(GetApiKey) -> ApiKeyView:
                    GET "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), added, cli("api-key show")];
                /// Change the lanes, limits, ceilings, groups or expiry of an API key.
                ///
                /// The change reaches every node within five seconds. Existing work and schedules keep their limits.
                call update_api_key(UpdateApiKey) -> ApiKeyView:
                    POST "/v1/api-keys/{key}/update" [
                        needs(Admin, Server), topic(access), added, repeatable, cli("api-key update")
                    ];
                /// Give an API key a new secret.
                ///
                /// The old secret works for another day. One from an earlier rotation ends at once.
                call rotate_api_key(RotateApiKey) -> ApiKeyIssued:
                    POST "/v1/api-keys/{key}/rotate" [
                        needs(Admin, Server), issues_key, topic(access), added, cli("api-key rotate")
                    ];
                /// Delete an API key.
                ///
                /// Every node rejects the key within five seconds. The work and schedules created with it continue.
                call revoke_api_key(RevokeApiKey) -> ApiKeyView:
                    DELETE "/v1/api-keys/{key}" [needs(Admin, Server), topic(access), added, cli("api-key revoke")];
                /// List the audited calls, newest first.
                ///
                /// A page reads at most 10,000 entries. It may be short although more follow.
                call list_audit(ListAudit) -> AuditPage:
                    GET "/v1/audit" [needs(Admin, Server), topic(access), added, cli("audit")];
            }
        }
    };
}
