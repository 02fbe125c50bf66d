//! The rows of streams.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_streams {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_steps! {
            $then [$($earlier)*]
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
                    needs(Payloads, Execution)
                ];
            /// Wait for an attempt's next frames, or for the attempt to end.
            call tail_stream(TailStream) -> StreamFrames:
                GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/tail" [
                    needs(Payloads, Execution)
                ];
            /// Show the summary that an attempt has built from patches.
            call read_summary(ReadSummary) -> SummaryRead:
                GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/summary" [
                    needs(Payloads, Execution)
                ];
            /// Follow the frames of all attempts of an execution, and then its result.
            feed follow_execution(FollowExecution) -> FollowFeed:
                GET "/v1/executions/{execution_id}/follow" [needs(Payloads, Execution), everyday];
        }
    };
}
