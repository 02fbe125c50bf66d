//! The rows of the operations whose requests and answers are written by hand.

/// Passes the rows of operations with a hand-written wire form to the macro `$then`, grouped by concern.
///
/// A row is `name: METHOD "path" [attributes];`. The first attribute is `needs(Scope, Subject)`. Each other one is a
/// builder method of [`Operation`](crate::Operation). Rows that share a route are forms that the request selects.
/// The handler of the first serves the route.
#[macro_export]
macro_rules! operations {
    ($then:ident) => {
        $then! {
            executions {
                create_execution: POST "/v1/executions" [
                    needs(Submit, New), unaudited, everyday, grows, repeatable, cli("submit"),
                    summary("Create an execution, or return the existing one with the same idempotency key or id.")];
                create_executions: POST "/v1/executions/bulk" [
                    needs(Submit, New), unaudited, everyday, grows, repeatable,
                    summary("Create many executions, with an outcome for each.")];
                cancel_execution: POST "/v1/executions/{execution_id}/cancel" [
                    needs(Submit, Execution), audited, everyday, touches_flow, cli("cancel"),
                    summary("Cancel an execution, whatever its state.")];
                cancel: POST "/v1/executions/{execution_id}/cancel" [needs(Work, Lease), holder, touches_flow,
                    summary("Cancel an execution as the holder of its lease.")];
                replay_execution: POST "/v1/executions/{execution_id}/replay" [
                    needs(Operate, Execution), everyday, touches_flow,
                    cli("replay"),
                    summary("Run a finished execution again.")];
                change_priority: PUT "/v1/executions/{execution_id}/priority" [
                    needs(Operate, Execution), repeatable, cli("priority"),
                    summary("Change the priority of a waiting or delayed execution.")];
                progress: POST "/v1/executions/{execution_id}/progress" [
                    needs(Work, Lease), everyday, holder, repeatable,
                    summary("Report the progress of a running attempt.")];
                expire_execution: POST "/v1/executions/{execution_id}/expire" [
                    needs(Operate, Execution), manual, repeatable, touches_flow,
                    summary("Expire an execution whose attempt timeout or deadline has passed.")];
                promote_delayed: POST "/v1/executions/{execution_id}/promote" [
                    needs(Operate, Execution), repeatable, cli("promote"),
                    summary("Make a delayed execution ready to run, either when it is due or immediately.")];
                set_execution_tag: PUT "/v1/executions/{execution_id}/tags/{key}" [
                    needs(Submit, Execution), unaudited, repeatable,
                    summary("Set one tag of an execution.")];
                get_execution_tag: GET "/v1/executions/{execution_id}/tags/{key}" [needs(Read, Execution),
                    summary("Show one tag of an execution.")];
            }
            leases {
                claim: POST "/v1/workers/{worker_id}/claim-one" [needs(Work, Lane),
                    summary("Claim one execution of a lane, without its payload.")];
                scan_eligible_executions: GET "/v1/partitions/{partition}/lanes/{lane_id}/eligible" [
                    needs(Read, Server), manual,
                    summary("List the ready executions of a lane in one partition.")];
                issue_claim_grant: POST "/v1/executions/{execution_id}/claim-grant" [needs(Work, Server), manual,
                    summary("Permit one worker to claim one execution.")];
                claim_execution: POST "/v1/executions/{execution_id}/claim" [needs(Work, Server), manual,
                    summary("Use a grant to start a new attempt.")];
                claim_for_worker: POST "/v1/workers/{worker_id}/claim-for-worker" [needs(Work, Server), manual,
                    summary("Find a ready execution and permit the worker to claim it.")];
                issue_grant_and_claim: POST "/v1/executions/{execution_id}/operator-claim" [needs(Work, Server), manual,
                    summary("Claim one named execution as an operator.")];
                claim_resumed_execution: POST "/v1/executions/{execution_id}/claim-resumed" [
                    needs(Work, Server), manual,
                    summary("Use a grant to continue an interrupted attempt.")];
                claim_from_resume_grant: POST "/v1/executions/{execution_id}/claim-from-resume-grant" [
                    needs(Work, Server), manual,
                    summary("Use a resume grant to continue an attempt, with generated ids.")];
                renew: POST "/v1/executions/{execution_id}/renew" [needs(Work, Lease), everyday, free, repeatable,
                    summary("Extend a lease.")];
                renew_lease: POST "/v1/executions/{execution_id}/renew" [needs(Work, Lease), free, repeatable,
                    summary("Extend or shorten the lease that a fence names.")];
                complete: POST "/v1/executions/{execution_id}/complete" [
                    needs(Work, Lease), everyday, holder, repeatable, touches_flow,
                    summary("End a running execution with its result.")];
                complete_execution: POST "/v1/executions/{execution_id}/complete" [
                    needs(Work, Lease), or(Operate), holder, repeatable, touches_flow,
                    summary("Complete an execution by its fence, or as an operator.")];
                fail: POST "/v1/executions/{execution_id}/fail" [
                    needs(Work, Lease), everyday, holder, repeatable, touches_flow,
                    summary("Fail the running attempt, and retry the execution if its policy allows.")];
                fail_execution: POST "/v1/executions/{execution_id}/fail" [
                    needs(Work, Lease), or(Operate), holder, repeatable, touches_flow,
                    summary("Fail an attempt by its fence, or as an operator.")];
                delay: POST "/v1/executions/{execution_id}/delay" [needs(Work, Lease), holder,
                    summary("Release a lease, and continue the same attempt at a later time.")];
                wait_children: POST "/v1/executions/{execution_id}/wait-children" [
                    needs(Work, Lease), holder, touches_flow,
                    summary("Release a lease, and wait until the execution's dependencies have finished.")];
                revoke_lease: POST "/v1/executions/{execution_id}/revoke-lease" [needs(Operate, Execution),
                    cli("restart"), summary("Revoke a worker's lease, so that the execution can be reclaimed.")];
                mark_lease_expired_if_due: POST "/v1/executions/{execution_id}/mark-expired" [
                    needs(Operate, Execution), manual, repeatable,
                    summary("Mark a lease as expired if its time has passed.")];
                issue_reclaim_grant: POST "/v1/executions/{execution_id}/reclaim" [
                    needs(Work, Server), manual, touches_flow,
                    summary("Permit one worker to reclaim an execution whose lease has ended.")];
                reclaim_execution: POST "/v1/executions/{execution_id}/reclaim-claim" [
                    needs(Work, Server), manual, touches_flow,
                    summary("Use a reclaim grant to start a new attempt.")];
                list_expired_leases: GET "/v1/expired-leases" [needs(Read, Server), manual,
                    summary("List the running executions whose lease has expired.")];
                block_route: POST "/v1/executions/{execution_id}/block" [needs(Operate, Server), manual,
                    summary("Block a ready execution because no worker can run it.")];
                block_execution_for_admission: POST "/v1/executions/{execution_id}/block" [
                    needs(Operate, Server), manual,
                    summary("Block a ready execution because a budget or quota does not admit it.")];
                unblock_execution: POST "/v1/executions/{execution_id}/unblock" [needs(Operate, Server), manual,
                    summary("Make a blocked execution ready again.")];
            }
            suspension {
                create_waitpoint: POST "/v1/executions/{execution_id}/waitpoints" [needs(Work, Lease), holder, mints,
                    summary("Create a waitpoint before a suspension, to hand out its token first.")];
                suspend: POST "/v1/executions/{execution_id}/suspend" [needs(Work, Lease), everyday, holder, mints,
                    summary("Suspend an execution until signals, approvals or a timeout resume it.")];
                suspend_by_triple: POST "/v1/executions/{execution_id}/suspend" [needs(Work, Lease), holder, mints,
                    summary("Suspend an execution by its fence.")];
                observe_signals: POST "/v1/executions/{execution_id}/observe-signals" [
                    needs(Work, Lease), and(Payloads), reads,
                    summary("List the signals that resumed the running attempt.")];
                read_suspension: GET "/v1/executions/{execution_id}/suspension" [
                    needs(Read, Execution), further_read, redacts,
                    summary("Show the current or the last suspension of an execution.")];
                deliver_signal: POST "/v1/executions/{execution_id}/signal" [
                    needs(Signal, Execution), everyday, holder, cli("signal"),
                    summary("Send a signal to a waitpoint, with its token.")];
                deliver_approval_signal: POST "/v1/executions/{execution_id}/approval-signal" [
                    needs(Approve, Execution), everyday, holder, cli("approve"),
                    summary("Approve or reject for a person whom the caller has authenticated.")];
                resume_execution: POST "/v1/executions/{execution_id}/resume" [needs(Operate, Execution), cli("resume"),
                    summary("Resume a suspended execution, whatever its condition.")];
                read_waitpoint_token: GET "/v1/partitions/{partition}/waitpoints/{waitpoint_id}/token" [
                    needs(Operate, Execution), audited, cli("waitpoint-token"),
                    summary("Show the token of a waitpoint.")];
                list_pending_waitpoints: GET "/v1/executions/{execution_id}/pending-waitpoints" [
                    needs(Read, Execution), cli("waitpoints"),
                    summary("List the open waitpoints of an execution.")];
                list_suspended: GET "/v1/suspended" [needs(Read, Server), cli("suspended"),
                    summary("List the suspended executions of one partition.")];
                close_waitpoint: POST "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/close" [
                    needs(Work, Lease), repeatable, cli("close-waitpoint"),
                    summary("Close a waitpoint that no suspension uses yet.")];
                expire_suspension: POST "/v1/executions/{execution_id}/expire-suspension" [
                    needs(Operate, Execution), manual, repeatable, touches_flow, cli("expire-suspension"),
                    summary("Apply the timeout of a suspension if it has passed.")];
                seed_waitpoint_hmac_secret: POST "/v1/admin/seed-waitpoint-secret" [
                    needs(Admin, Server), repeatable, cli("seed-key"),
                    summary("Install the first key that signs waitpoint tokens.")];
                rotate_waitpoint_hmac_secret_all: POST "/v1/admin/rotate-waitpoint-secret" [
                    needs(Admin, Server), repeatable, cli("rotate-key"),
                    summary("Replace the key that signs waitpoint tokens.")];
                list_waitpoint_hmac_kids: GET "/v1/admin/waitpoint-kids" [needs(Admin, Server), cli("keys"),
                    summary("List the ids of the keys that sign and verify waitpoint tokens.")];
            }
            flows {
                create_flow: POST "/v1/flows" [
                    needs(Submit, New), unaudited, manual, grows, repeatable, touches_flow, cli("flow create"),
                    summary("Create an empty flow.")];
                submit_flow: POST "/v1/flows" [
                    needs(Submit, New), unaudited, everyday, grows, repeatable, touches_flow, cli("flow submit"),
                    summary("Create a flow with its members and their dependencies.")];
                add_execution_to_flow: POST "/v1/flows/{flow_id}/members" [
                    needs(Submit, Flow), unaudited, manual, grows, repeatable, touches_flow, cli("flow add"),
                    summary("Add an execution to a flow.")];
                stage_dependency_edge: POST "/v1/flows/{flow_id}/edges" [
                    needs(Submit, Flow), unaudited, manual, grows, touches_flow, cli("flow stage"),
                    summary("Add a dependency to a flow's graph, without effect until it is applied.")];
                apply_dependency_to_child: POST "/v1/flows/{flow_id}/edges/apply" [
                    needs(Submit, Flow), unaudited, manual, grows, repeatable, touches_flow, cli("flow apply"),
                    summary("Make a member wait for a staged dependency.")];
                set_edge_group_policy: PUT "/v1/flows/{flow_id}/members/{execution_id}/policy" [
                    needs(Submit, Flow), unaudited, manual, repeatable, touches_flow, cli("flow policy"),
                    summary("Set how many of a member's dependencies must succeed.")];
                resolve_dependency: POST "/v1/flows/{flow_id}/edges/{edge_id}/resolve" [
                    needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow resolve"),
                    summary("Resolve one dependency with the outcome of its upstream member.")];
                cascade_completion: POST "/v1/executions/{execution_id}/cascade" [
                    needs(Operate, Execution), manual, repeatable, touches_flow, cli("flow cascade"),
                    summary("Resolve all dependencies on a finished member.")];
                evaluate_flow_eligibility: GET "/v1/executions/{execution_id}/flow-eligibility" [
                    needs(Read, Execution), manual, cli("flow eligibility"),
                    summary("Check whether a member's dependencies allow it to run.")];
                cancel_flow: POST "/v1/flows/{flow_id}/cancel" [
                    needs(Submit, Flow), audited, everyday, repeatable, touches_flow, cli("flow cancel"),
                    summary("Cancel a flow and its members.")];
                cancel_flow_header: POST "/v1/flows/{flow_id}/cancel-header" [
                    needs(Submit, Flow), audited, manual, repeatable, touches_flow, cli("flow cancel-header"),
                    summary("Mark a flow as cancelled, and list the members to end.")];
                ack_cancel_member: POST "/v1/flows/{flow_id}/members/{execution_id}/ack-cancel" [
                    needs(Submit, Flow), unaudited, manual, repeatable, touches_flow, cli("flow ack-cancel"),
                    summary("Record that a member of a cancelled flow has been ended.")];
                drain_sibling_cancel_group: POST "/v1/flows/{flow_id}/members/{execution_id}/drain-siblings" [
                    needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow drain-siblings"),
                    summary("Drop the list of members that a satisfied join cancels.")];
                reconcile_sibling_cancel_group: POST "/v1/flows/{flow_id}/members/{execution_id}/reconcile-siblings" [
                    needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow reconcile-siblings"),
                    summary("Drop a join's list of members to cancel if it is finished or stale.")];
                project_flow_summary: POST "/v1/flows/{flow_id}/project" [
                    needs(Read, Flow), manual, reads, cli("flow project"),
                    summary("Check whether a flow has members to count.")];
                describe_flow: GET "/v1/flows/{flow_id}" [needs(Read, Flow), everyday, cli("flow show"),
                    summary("Show a flow with its state, counts and joins.")];
                describe_edge: GET "/v1/flows/{flow_id}/edges/{edge_id}" [needs(Read, Flow), cli("flow edge"),
                    summary("Show one dependency of a flow.")];
                list_edges: GET "/v1/flows/{flow_id}/edges" [needs(Read, Flow), cli("flow edges"),
                    summary("List the dependencies that enter or leave a member.")];
                list_flows: GET "/v1/flows" [needs(Read, Server),
                    summary("List the flows of one partition.")];
                list_flow_members: GET "/v1/flows/{flow_id}/members" [needs(Read, Flow),
                    summary("List the members of a flow with their dependencies.")];
                resolve_execution_flow_id: GET "/v1/executions/{execution_id}/flow" [
                    needs(Read, Execution), further_read, cli("flow of"),
                    summary("Show the flow of an execution.")];
                set_flow_tag: PUT "/v1/flows/{flow_id}/tags/{key}" [
                    needs(Submit, Flow), unaudited, repeatable, touches_flow, cli("flow tag"),
                    summary("Set one tag of a flow.")];
                get_flow_tag: GET "/v1/flows/{flow_id}/tags/{key}" [needs(Read, Flow), cli("flow tag"),
                    summary("Show one tag of a flow.")];
            }
            reads {
                describe_execution: GET "/v1/executions/{execution_id}/snapshot" [needs(Read, Execution),
                    summary("Show an execution with its current attempt, lease and tags.")];
                read_execution_context: GET "/v1/executions/{execution_id}/context" [needs(Payloads, Execution),
                    summary("Show the payload, kind and tags of an execution.")];
                read_execution_info: GET "/v1/executions/{execution_id}" [needs(Read, Execution), further_read,
                    summary("Show every dimension of an execution's state.")];
                read_execution_state: GET "/v1/executions/{execution_id}/state" [needs(Read, Execution),
                    summary("Show only the state of an execution.")];
                get_execution_result: GET "/v1/executions/{execution_id}/result" [needs(Payloads, Execution), everyday,
                    summary("Return the result of a completed execution.")];
                get_execution_namespace: GET "/v1/executions/{execution_id}/namespace" [needs(Read, Execution),
                    summary("Show the namespace of an execution.")];
                read_exec_core_fields: GET "/v1/executions/{execution_id}/fields" [needs(Read, Execution),
                    summary("Show named fields of an execution as text.")];
                read_current_attempt_index: GET "/v1/executions/{execution_id}/current-attempt-index" [
                    needs(Read, Execution), further_read,
                    summary("Show the index of the running or the last attempt.")];
                read_total_attempt_count: GET "/v1/executions/{execution_id}/total-attempt-count" [
                    needs(Read, Execution),
                    summary("Count the attempts of an execution.")];
                list_executions: GET "/v1/executions" [needs(Read, Server), cli("list"),
                    summary("List the ids of the executions in one partition.")];
                list_lanes: GET "/v1/lanes" [needs(Read, Lane),
                    summary("List the lanes.")];
                list_attempts: GET "/v1/executions/{execution_id}/attempts" [needs(Read, Execution),
                    summary("List the attempts of an execution.")];
            }
            operator {
                reschedule_execution: POST "/v1/executions/{execution_id}/reschedule" [
                    needs(Operate, Execution), cli("reschedule"),
                    summary("Give a waiting or delayed execution another start time.")];
                read_execution_status: GET "/v1/executions/{execution_id}" [
                    needs(Read, Execution), everyday, cli("inspect"),
                    summary("Show an execution with its state, reason and progress.")];
                compare_execution: POST "/v1/executions/{execution_id}/compare" [
                    needs(Payloads, Execution), further_read, reads,
                    summary("Show how a create request differs from the existing execution.")];
                replay_flow: POST "/v1/flows/{flow_id}/replay" [needs(Operate, Flow), touches_flow, cli("flow replay"),
                    summary("Run a flow again from where it failed.")];
                list_recent_flows: GET "/v1/flows" [needs(Read, Filter), cli("flow list"),
                    summary("List the flows, newest first.")];
                list_member_statuses: GET "/v1/flows/{flow_id}/members" [needs(Read, Flow),
                    summary("List the members of a flow with their states and reasons.")];
            }
            work {
                poll_tasks: POST "/v1/workers/{worker_id}/poll-tasks" [
                    needs(Work, Lane), and(Payloads), everyday,
                    summary("Wait for work, and claim as many executions as the worker has credits.")];
                wait_terminal: GET "/v1/executions/{execution_id}/wait" [needs(Read, Execution), everyday, cli("wait"),
                    summary("Wait until an execution has ended.")];
            }
            maintenance {
                prepare: POST "/v1/admin/prepare" [needs(Admin, Server), repeatable,
                    summary("Bring the store's schema up to date.")];
                ping: GET "/v1/ping" [needs(Any, Nothing),
                    summary("Check that the store is reachable.")];
                shutdown_prepare: POST "/v1/admin/shutdown-prepare" [needs(Admin, Server),
                    summary("Stop taking new work, and wait for the calls in progress.")];
                server_time_ms: GET "/v1/time" [needs(Any, Nothing),
                    summary("Show the store's clock.")];
                capabilities: GET "/v1/capabilities" [needs(Any, Nothing),
                    summary("Show the engine's version and the operations that it supports.")];
                backend_label: GET "/v1/ping" [needs(Any, Nothing),
                    summary("Show the kind of store.")];
            }
        }
    };
}
