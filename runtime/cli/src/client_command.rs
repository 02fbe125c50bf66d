//! The subcommands that call a running server.

use crate::connection::{Configured, Connection};
use crate::derived::DerivedCommand;
use crate::error::CliError;
use crate::modes::{self, Listing, Modes};
use crate::{
    actor, api_key, approve, backup, bulk, caller, cancel, cancel_all, erase, flow, inspect, keys, lane, mcp, priority,
    progress, promote, replay, reschedule, restart, schedule, send, signal, stats, steps, submit, tail, wait, waits,
    workers,
};
use clap::Subcommand;
use futures::future::BoxFuture;
use std::path::Path;
use std::process::ExitCode;

/// The subcommands that call a running server.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process holds one")]
pub enum ClientCommand {
    /// Submit an execution.
    Submit(submit::SubmitArgs),
    /// Wait for an execution to finish, and print its result.
    Wait(wait::WaitArgs),
    /// Show an execution with its policy, attempts, steps and result.
    Inspect(inspect::InspectArgs),
    /// Print events as they happen, or the streamed output of one execution.
    ///
    /// With an execution id, the frames of all attempts go to standard output, and status messages and the result go to
    /// standard error. The command then exits with code 0 only if the execution has completed. Without --json, it also
    /// fails if a `durable` frame was deleted before it could be read.
    ///
    /// To list the past events of one execution, use --execution ID --no-follow.
    Tail(tail::TailArgs),
    /// Count executions by lane and state.
    Stats(stats::StatsArgs),
    /// Cancel an execution that has not finished.
    Cancel(cancel::CancelArgs),
    /// Cancel all unfinished executions in a group, and their descendants.
    CancelAll(cancel_all::CancelAllArgs),
    /// Run a finished execution again.
    Replay(replay::ReplayArgs),
    /// List the steps, children and messages of an execution.
    Steps(steps::StepsArgs),
    /// Send a message to a workflow.
    Send(send::SendArgs),
    /// Call durable actors, and manage their states and mailboxes.
    Actor(actor::ActorArgs),
    /// Cancel, replay or reprioritise all executions that match a filter.
    ///
    /// The command ignores executions that were created or that finished after it counted the matches. It exits with
    /// code 1 if any change was rejected or the job was stopped. If a replay leaves flows that cannot complete, it
    /// prints a warning but exits with code 0.
    Bulk(bulk::BulkArgs),
    /// Erase the arguments, results, steps and errors of finished executions.
    ///
    /// The command prints `copy: ID` for each execution that may hold a copy of the data. It exits with code 1 if an
    /// execution is unknown or cannot be erased yet.
    Erase(erase::EraseArgs),
    /// Change the priority of a waiting or delayed execution.
    Priority(priority::PriorityArgs),
    /// Change the start time of a delayed or waiting execution.
    Reschedule(reschedule::RescheduleArgs),
    /// Make a delayed execution ready to run.
    Promote(promote::PromoteArgs),
    /// Restart a hung handler, keeping its finished steps.
    ///
    /// The old handler is cancelled when its worker next renews the lease, and no undos run. A restart is not a retry,
    /// but counts toward the job's `max_reclaim_count`, and is rejected if the job has reached that limit. If a
    /// workflow is waiting for a hung child, restart the child.
    Restart(restart::RestartArgs),
    /// Save a copy of a running server's SQLite store.
    ///
    /// The copy includes your application's tables in the same file, and every write that was acknowledged before the
    /// call. The file appears only once it is complete, and only its owner can read it. An existing file is never
    /// overwritten.
    Backup(backup::BackupArgs),
    /// Submit, show, list, replay and cancel flows of dependent executions.
    Flow(flow::FlowArgs),
    /// Run a task or a flow on a cron schedule or at an interval.
    Schedule(schedule::ScheduleArgs),
    /// Send a signal to a waitpoint.
    Signal(signal::SignalArgs),
    /// Approve an execution that is waiting for approval.
    Approve(approve::ApproveArgs),
    /// Reject an execution that is waiting for approval.
    Reject(approve::ApproveArgs),
    /// Resume a suspended execution without waiting for its signals.
    Resume(waits::ResumeArgs),
    /// List the open waitpoints at which an execution accepts signals.
    Waitpoints(waits::WaitpointsArgs),
    /// Print the token of a waitpoint.
    WaitpointToken(waits::WaitpointTokenArgs),
    /// Close a pending waitpoint.
    CloseWaitpoint(waits::CloseWaitpointArgs),
    /// Time out a suspended execution whose wait is overdue.
    ExpireSuspension(waits::ExpireSuspensionArgs),
    /// Replace the key that signs waitpoint tokens.
    RotateKey(keys::RotateKeyArgs),
    /// Install the first key that signs waitpoint tokens.
    SeedKey(keys::SeedKeyArgs),
    /// Show which keys sign and verify waitpoint tokens.
    Keys(keys::KeysArgs),
    /// Pause, resume, drain or disable a lane, or turn on fair scheduling.
    Lane(lane::LaneArgs),
    /// List the running workers.
    Workers(workers::WorkersArgs),
    /// Create, list, update, rotate and revoke API keys.
    ApiKey(api_key::ApiKeyArgs),
    /// Show the name, scopes and namespace of your API key.
    Whoami(caller::WhoamiArgs),
    /// Print a short-lived token that lets a browser follow one execution.
    ReadToken(caller::ReadTokenArgs),
    /// Run a Model Context Protocol (MCP) server for AI assistants.
    ///
    /// The read-only tools are `findings`, `stats`, `search`, `find`, `inspect`, `explain`, `steps`, `errors`, `tasks`,
    /// `approvals`, `actors` and `actor_state`. The assistant cannot vote on approvals, send signals or read files.
    ///
    /// To keep the API key out of the assistant's configuration, pass --profile. With a protected profile,
    /// --allow-changes also needs --yes.
    Mcp(mcp::McpArgs),
    /// A command that is generated from the table of operations.
    #[command(flatten)]
    Derived(DerivedCommand),
}

impl ClientCommand {
    /// Runs the command, and shows its error.
    ///
    /// If the command names no server, `configured` gets the value of `--config` and returns the server's address and
    /// token.
    pub async fn run(mut self, configured: fn(Option<&Path>) -> Configured) -> ExitCode {
        self.connection().json |= self.modes().listing.is_some_and(Listing::is_json);
        let work = async {
            self.connection().complete(configured).await?;
            modes::run(&mut self).await?;
            self.connection().check_all_decoded()
        };
        let ended = work.await;
        progress::erase();

        let Err(error) = ended else { return ExitCode::SUCCESS };
        let Connection { json, token, .. } = self.connection();
        let error = if *json { error } else { error.about_token(token.as_deref()) };
        error.show(*json);
        error.exit_code().into()
    }

    pub(crate) fn connection(&mut self) -> &mut Connection {
        match self {
            Self::Submit(args) => &mut args.connection,
            Self::Wait(args) => &mut args.connection,
            Self::Inspect(args) => &mut args.connection,
            Self::Tail(args) => &mut args.connection,
            Self::Stats(args) => &mut args.connection,
            Self::Cancel(args) => &mut args.connection,
            Self::CancelAll(args) => &mut args.connection,
            Self::Replay(args) => &mut args.connection,
            Self::Steps(args) => &mut args.connection,
            Self::Send(args) => &mut args.connection,
            Self::Actor(args) => args.connection(),
            Self::Bulk(args) => args.connection(),
            Self::Erase(args) => &mut args.connection,
            Self::Priority(args) => &mut args.connection,
            Self::Reschedule(args) => &mut args.connection,
            Self::Promote(args) => &mut args.connection,
            Self::Restart(args) => &mut args.connection,
            Self::Backup(args) => &mut args.connection,
            Self::Flow(args) => args.connection(),
            Self::Schedule(args) => args.connection(),
            Self::Signal(args) => &mut args.connection,
            Self::Approve(args) | Self::Reject(args) => &mut args.connection,
            Self::Resume(args) => &mut args.connection,
            Self::Waitpoints(args) => &mut args.connection,
            Self::WaitpointToken(args) => &mut args.connection,
            Self::CloseWaitpoint(args) => &mut args.connection,
            Self::ExpireSuspension(args) => &mut args.connection,
            Self::RotateKey(args) => &mut args.connection,
            Self::SeedKey(args) => &mut args.connection,
            Self::Keys(args) => &mut args.connection,
            Self::Lane(args) => args.connection(),
            Self::Workers(args) => &mut args.connection,
            Self::ApiKey(args) => args.connection(),
            Self::Whoami(args) => &mut args.connection,
            Self::ReadToken(args) => &mut args.connection,
            Self::Mcp(args) => &mut args.connection,
            Self::Derived(args) => &mut args.connection,
        }
    }

    pub(crate) fn modes(&self) -> Modes {
        match self {
            Self::Inspect(args) => args.modes(),
            Self::Stats(args) => args.modes(),
            Self::Steps(args) => args.modes(),
            Self::Bulk(args) => args.modes(),
            Self::Flow(args) => args.modes(),
            Self::Schedule(args) => args.modes(),
            Self::Workers(args) => args.modes(),
            Self::ApiKey(args) => args.modes(),
            Self::Derived(command) => command.modes,
            _ => Modes::default(),
        }
    }

    /// Runs the command once, without its modes.
    pub(crate) fn dispatch(&mut self) -> BoxFuture<'_, Result<(), CliError>> {
        match self {
            Self::Submit(args) => Box::pin(args.run()),
            Self::Wait(args) => Box::pin(args.run()),
            Self::Inspect(args) => Box::pin(args.run()),
            Self::Tail(args) => Box::pin(args.run()),
            Self::Stats(args) => Box::pin(args.run()),
            Self::Cancel(args) => Box::pin(args.run()),
            Self::CancelAll(args) => Box::pin(args.run()),
            Self::Replay(args) => Box::pin(args.run()),
            Self::Steps(args) => Box::pin(args.run()),
            Self::Send(args) => Box::pin(args.run()),
            Self::Actor(args) => Box::pin(args.run()),
            Self::Bulk(args) => Box::pin(args.run()),
            Self::Erase(args) => Box::pin(args.run()),
            Self::Priority(args) => Box::pin(args.run()),
            Self::Reschedule(args) => Box::pin(args.run()),
            Self::Promote(args) => Box::pin(args.run()),
            Self::Restart(args) => Box::pin(args.run()),
            Self::Backup(args) => Box::pin(args.run()),
            Self::Flow(args) => Box::pin(args.run()),
            Self::Schedule(args) => Box::pin(args.run()),
            Self::Signal(args) => Box::pin(args.run()),
            Self::Approve(args) => Box::pin(args.run("approved")),
            Self::Reject(args) => Box::pin(args.run("rejected")),
            Self::Resume(args) => Box::pin(args.run()),
            Self::Waitpoints(args) => Box::pin(args.run()),
            Self::WaitpointToken(args) => Box::pin(args.run()),
            Self::CloseWaitpoint(args) => Box::pin(args.run()),
            Self::ExpireSuspension(args) => Box::pin(args.run()),
            Self::RotateKey(args) => Box::pin(args.run()),
            Self::SeedKey(args) => Box::pin(args.run()),
            Self::Keys(args) => Box::pin(args.run()),
            Self::Lane(args) => Box::pin(args.run()),
            Self::Workers(args) => Box::pin(args.run()),
            Self::ApiKey(args) => Box::pin(args.run()),
            Self::Whoami(args) => Box::pin(args.run()),
            Self::ReadToken(args) => Box::pin(args.run()),
            Self::Mcp(args) => Box::pin(args.run()),
            Self::Derived(args) => Box::pin(args.run()),
        }
    }
}
