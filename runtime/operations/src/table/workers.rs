//! The rows of workers and the tasks that they declare.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_workers {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_upkeep! {
            $then $($earlier)*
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
                        needs(Work, Worker), topic(tasks), verbatim, body_kib(4096), grows, repeatable
                    ];
                /// List the declared tasks, with the number of live workers for each.
                call list_tasks(ListTasks) -> TaskPage:
                    GET "/v1/tasks" [needs(Read, Filter), topic(tasks), cli("tasks")];
                /// Return a task for which the worker has no handler.
                ///
                /// An undo, an execution with a journal, and a kind that its lane knows all wait for a handler.
                /// Any other fails ten minutes after its first decline.
                call decline_task(DeclineTask) -> TaskDeclined:
                    POST "/v1/executions/{execution_id}/decline" [
                        needs(Work, Lease), topic(tasks), by_fence, holder, touches_flow
                    ];
            }
        }
    };
}
