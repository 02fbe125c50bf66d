//! The rows of steps and journals.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro. `$same_trait` holds earlier
//! rows that belong to the same trait as this file's.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_steps {
    ($then:ident [$($earlier:tt)*] $($same_trait:tt)*) => {
        $crate::rows_of_actors! {
            $then [$($earlier)*]
            $($same_trait)*
            /// Append entries to the journal of a running execution, and optionally park it.
            ///
            /// A retry with the same `sequence` does not append again.
            call write_steps(WriteSteps) -> StepsWritten:
                POST "/v1/executions/{execution_id}/steps" [
                    needs(Work, Lease), and(Payloads), topic(steps), by_fence, verbatim, body_kib(32_768),
                    holder, repeatable, touches_flow
                ];
            /// List the entries of an execution's journal, oldest first.
            ///
            /// A page ends after 10,000 entries or about 4 MiB.
            call list_steps(ListSteps) -> StepPage:
                GET "/v1/executions/{execution_id}/steps" [
                    needs(Read, Execution), redacts, topic(steps), cli("steps")
                ];
            /// Add a message to the journal of an execution that has not ended.
            ///
            /// A message with an `idempotency_key` may be repeated after an unknown outcome.
            call send_message(SendMessage) -> MessageSent:
                POST "/v1/executions/{execution_id}/messages" [
                    needs(Signal, Execution), topic(steps), verbatim, body_kib(256), grows, touches_flow,
                    cli("send")
                ];
            /// Run a finished execution again from one of its steps.
            ///
            /// Earlier steps keep their results.
            call replay_steps(ReplaySteps) -> ReplayAnswer:
                POST "/v1/executions/{execution_id}/steps/replay" [
                    needs(Operate, Execution), topic(steps), touches_flow
                ];
        }
    };
}
