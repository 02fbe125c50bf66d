//! The rows of streams, steps and actors.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_streams {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_upkeep! {
            $then $($earlier)*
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
        }
    };
}
