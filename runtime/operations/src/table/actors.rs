//! The rows of durable actors.
//!
//! Each row declares one operation, from which its trait method, route, client method and CLI command are generated.
//! `table.rs` has the legend for a row and its attributes.
//!
//! The files of this folder form a chain that collects all rows for one call of the macro `$then`. `$earlier` holds the
//! rows of the previous files. This file adds its own, and calls the next file's macro. `$same_trait` holds earlier
//! rows that belong to the same trait as this file's.

#[doc(hidden)]
#[macro_export]
macro_rules! rows_of_actors {
    ($then:ident [$($earlier:tt)*] $($same_trait:tt)*) => {
        $crate::rows_of_retention! {
            $then $($earlier)*
            /// The output of attempts, the journals of steps, and durable actors.
            streams: Streams {
                $($same_trait)*
                /// Send messages to an actor, in order, and optionally wait for their results.
                ///
                /// Each is stored or refused by itself. The results of asks need the scope `payloads`.
                call send_to_actor(SendToActor) -> SentToActor:
                    POST "/v1/actors/{name}/messages" [
                        needs(Submit, New), redacts, unaudited, topic(actors), at_address, verbatim,
                        body_kib(32_768), grows,
                        cli("actor tell")
                    ];
                /// Show the stored state of an actor.
                ///
                /// This does not need a worker, and does not wait for queued messages.
                call read_actor(ReadActor) -> ActorSnapshot:
                    GET "/v1/actors/{name}/state" [needs(Payloads, Filter), topic(actors), cli("actor state")];
                /// Show the current state of an actor, and follow its changes.
                ///
                /// It may skip versions, but never the last.
                feed watch_actor(WatchActor) -> ActorFeed:
                    GET "/v1/actors/{name}/watch" [needs(Payloads, Filter), topic(actors), cli("actor watch")];
                /// Replace the state of an actor, if its version has not changed.
                call put_actor(PutActor) -> ActorStored:
                    PUT "/v1/actors/{name}/state" [
                        needs(Operate, Filter), topic(actors), at_address, verbatim,
                        body_kib(1536), cli("actor edit")
                    ];
                /// Delete the state, the reminders and the pause of an actor that has no messages.
                call delete_actor(DeleteActor) -> ActorSnapshot:
                    DELETE "/v1/actors/{name}/state" [
                        needs(Operate, Filter), topic(actors), cli("actor delete")
                    ];
                /// Delete the actors of a name whose keys have a prefix, or all of them.
                ///
                /// Actors with unfinished messages are kept. One call covers 1,000 keys; call again with `next` until
                /// it is absent.
                call delete_actors(DeleteActors) -> KeysChanged:
                    POST "/v1/actors/{name}/delete" [
                        needs(Operate, Filter), topic(actors), in_namespace, repeatable
                    ];
                /// Remove a reminder from one key of an actor, or from many.
                ///
                /// Its message is cancelled unless that has begun. Repeat with `next` until it is absent.
                call forget_reminder(ForgetReminder) -> KeysChanged:
                    POST "/v1/actors/{name}/forget" [
                        needs(Operate, Filter), topic(actors), at_address, repeatable, cli("actor forget")
                    ];
                /// List the states of actors with their schemas.
                ///
                /// A page ends after 1,000 mailboxes or about 4 MiB. The pages are not a consistent snapshot.
                call export_actors(ExportActors) -> ActorExport:
                    GET "/v1/actor-states" [needs(Payloads, Filter), topic(actors), cli("actor export")];
                /// Store many states with their schemas, each in a commit of its own.
                ///
                /// An equal state counts as unchanged, and a different one stays unless `overwrite` is set.
                call import_actors(ImportActors) -> ActorsImported:
                    POST "/v1/actor-states" [
                        needs(Operate, Filter), and(Payloads), topic(actors), verbatim, body_kib(8192), grows,
                        repeatable, cli("actor import")
                    ];
                /// Show a mailbox with its first messages, its pause and its reminders.
                ///
                /// An unknown mailbox is empty.
                call describe_mailbox(DescribeMailbox) -> MailboxView:
                    GET "/v1/actors/{name}/mailbox" [needs(Read, Filter), topic(actors), cli("actor show")];
                /// Pause a mailbox, so that no more of its messages start.
                ///
                /// The mailbox still accepts messages. If the first message is already available to workers, it still
                /// runs.
                call pause_mailbox(PauseMailbox) -> MailboxView:
                    POST "/v1/actors/{name}/pause" [
                        needs(Operate, Filter), topic(actors), at_address, repeatable, cli("actor pause")
                    ];
                /// Resume a paused mailbox.
                ///
                /// If a failed message has paused it, `poison` must say whether to retry or to skip that message.
                call resume_mailbox(ResumeMailbox) -> MailboxView:
                    POST "/v1/actors/{name}/resume" [
                        needs(Operate, Filter), topic(actors), at_address, cli("actor resume")
                    ];
                /// List the mailboxes that have messages, a state, reminders or a pause.
                ///
                /// There is no order across pages. A page may be short although more follow.
                /// It reads no state, unless `details` or a filter on states is set.
                call list_actors(ListActors) -> ActorPage:
                    GET "/v1/actors" [needs(Read, Filter), topic(actors), cli("actor list")];
                /// End messages of an actor, and store its state, tells and reminders in the same commit.
                ///
                /// Tells need the scope `submit`.
                call finish_messages(FinishMessages) -> MessagesFinished:
                    POST "/v1/executions/{execution_id}/finish" [
                        needs(Work, Lease), and(Payloads), topic(actors), by_fence, verbatim, body_kib(8192),
                        holder, repeatable, touches_flow
                    ];
                /// Replay an execution and keep its finished steps, even if an actor's state has changed.
                call replay_keeping_steps(ReplayKeepingSteps) -> ReplayAnswer:
                    POST "/v1/executions/{execution_id}/replay-keeping-steps" [
                        needs(Operate, Execution), topic(actors), touches_flow
                    ];
                /// Compare a page of mailboxes with their messages, states and timers.
                ///
                /// It changes nothing. Repeat with `next` until it is absent.
                call check_mailboxes(CheckMailboxes) -> IndexReconciled:
                    POST "/v1/admin/check-mailboxes" [needs(Admin, Server), topic(actors), reads];
            }
        }
    };
}
