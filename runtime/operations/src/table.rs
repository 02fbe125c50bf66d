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
/// The kind is `command` for a rule of the core and `query` for a read of the engine.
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
                /// Show how much work is ready in a lane, and which capabilities it needs.
                ///
                /// Counts up to 10,000 executions. An unknown lane is empty.
                query describe_lane(DescribeLane) -> LaneDescription:
                    GET "/v1/lanes/{lane_id}" [cli("describe-lane")];
            }
        }
    };
}
