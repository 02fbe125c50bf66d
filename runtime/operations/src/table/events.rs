//! The rows of the event log.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_events {
    ($then:ident $($earlier:tt)*) => {
        $crate::rows_of_budgets! {
            $then $($earlier)*
            /// Subscriptions to the durable event log.
            events: Events {
                /// Follow the events of all partitions, in order for each execution.
                feed subscribe_events(Subscribe) -> EventFeed:
                    GET "/v1/events" [needs(Read, Filter), or(Admin), cli("tail")];
                /// Follow lease events.
                feed subscribe_lease_history(SubscribeLeaseHistory) -> EventFeed:
                    GET "/v1/events/leases" [needs(Read, Filter)];
                /// Follow executions as they finish.
                feed subscribe_completion(SubscribeCompletion) -> EventFeed:
                    GET "/v1/events/completions" [needs(Read, Filter)];
                /// Follow the signals that reach suspensions.
                feed subscribe_signal_delivery(SubscribeSignalDelivery) -> EventFeed:
                    GET "/v1/events/signals" [needs(Read, Filter)];
                /// Follow the tags that executions gain and lose.
                feed subscribe_instance_tags(SubscribeInstanceTags) -> EventFeed:
                    GET "/v1/events/tags" [needs(Read, Filter)];
            }
        }
    };
}
