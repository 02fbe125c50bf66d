//! The command line of `leasehold`: one file per subcommand.
//!
//! This crate is machinery of `leasehold`. Its items are hidden from the docs.
//!
//! Most subcommands are a client of a running server and
//! [`run`] carries them out. `serve`, `dev`, `demo`, `dashboard`, `migrate`, `cluster` and the part of `doctor`
//! that looks at the store need the engine; the binary carries those out, and
//! here are only their arguments.
//!
//! Data goes to standard output, a table for people or JSON for programs;
//! everything else goes to the standard error output. A refusal ends with exit
//! code 1 and is shown as the server put it; wrong usage ends with 2.
//! `docs/cli.md` lists all exit codes.

#![doc(hidden)]

mod actor;
mod address;
mod api_key;
mod approve;
mod arguments;
mod backup;
mod bulk;
mod caller;
mod cancel;
mod cancel_all;
mod cluster;
mod codec;
mod connection;
mod dashboard;
mod demo;
mod derived;
mod dev;
pub mod doctor;
mod erase;
mod error;
mod fields;
mod flow;
mod frames;
mod help;
#[doc(hidden)]
pub mod http_client;
mod inspect;
mod invocation;
mod json_escape;
mod keys;
mod lane;
mod limits;
mod list;
mod local;
mod mcp;
mod migrate;
mod modes;
mod open;
pub mod output;
mod payload;
mod priority;
mod profile;
mod progress;
mod promote;
mod reconnect;
mod refusal;
mod render;
mod replay;
mod reschedule;
mod restart;
mod retention;
mod rows;
mod schedule;
mod search;
mod send;
mod serve;
mod server;
mod signal;
mod start;
mod stats;
mod steps;
mod submit;
mod suspended;
mod table;
mod tail;
mod tasks;
mod time;
mod trends;
mod wait;
mod waits;
mod watch;
mod workers;

pub use actor::ActorArgs;
pub use api_key::ApiKeyArgs;
pub use approve::ApproveArgs;
pub use backup::BackupArgs;
pub use bulk::BulkArgs;
pub use caller::{ReadTokenArgs, WhoamiArgs};
pub use cancel::CancelArgs;
pub use cancel_all::CancelAllArgs;
pub use cluster::{ClusterArgs, ClusterCommand};
pub use connection::{Configured, Connection, DEFAULT_URL};
pub use dashboard::DashboardArgs;
pub use demo::{DemoArgs, DemoWorkerArgs};
pub use derived::DerivedCommand;
pub use dev::DevArgs;
pub use doctor::DoctorArgs;
pub use erase::EraseArgs;
pub use error::CliError;
pub use flow::FlowArgs;
pub use inspect::InspectArgs;
pub use keys::{KeysArgs, RotateKeyArgs, SeedKeyArgs};
pub use lane::LaneArgs;
pub use list::ListArgs;
pub use local::LocalCommand;
pub use mcp::McpArgs;
pub use migrate::MigrateArgs;
pub use modes::ModalCommand;
pub use open::{OpenArgs, open_browser};
pub use priority::PriorityArgs;
pub use profile::ProfileArgs;
pub use promote::PromoteArgs;
pub use refusal::{ClientError, Refusal};
pub use replay::ReplayArgs;
pub use reschedule::RescheduleArgs;
pub use restart::RestartArgs;
pub use schedule::ScheduleArgs;
pub use send::SendArgs;
pub use serve::ServeArgs;
pub use signal::SignalArgs;
pub use stats::StatsArgs;
pub use steps::StepsArgs;
pub use submit::SubmitArgs;
pub use suspended::SuspendedArgs;
pub use table::Table;
pub use tail::TailArgs;
pub use time::age;
pub use wait::WaitArgs;
pub use waits::{CloseWaitpointArgs, ExpireSuspensionArgs, ResumeArgs, WaitpointTokenArgs, WaitpointsArgs};
pub use workers::WorkersArgs;

use clap::{CommandFactory, Parser, Subcommand};
use std::path::Path;
use std::process::ExitCode;

/// Run background jobs, workflows and stateful actors that survive crashes.
#[derive(Debug, Parser)]
#[command(name = "leasehold", version, arg_required_else_help = true)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses the process's arguments, and exits on wrong usage. An empty variable counts as not set.
    pub fn read() -> Self {
        let (Self { command }, invocation) = arguments::read(arguments::with_shared_options(Self::command()));
        Self { command: arguments::apply(invocation, command) }
    }
}

/// Run background jobs, workflows and stateful actors that survive crashes.
#[derive(Debug, Parser)]
#[command(name = "leasehold", version, arg_required_else_help = true)]
#[expect(clippy::large_enum_variant, reason = "a process holds one")]
#[non_exhaustive]
// Released programs match `Command` exhaustively, so new subcommands that need the engine stand here.
pub enum Program {
    /// A subcommand of [`Cli`].
    #[command(flatten)]
    Common(Command),
    /// Show the nodes of a cluster, and move its partitions.
    Cluster(ClusterArgs),
    /// Run a development or test server, optionally with your worker.
    Dev(DevArgs),
    /// Serve the dashboard of a remote server on this machine.
    Dashboard(DashboardArgs),
    /// `demo --open`.
    #[command(skip)]
    OpenDemo(DemoArgs),
    /// A subcommand that needs no server.
    #[command(flatten)]
    Local(LocalCommand),
}

impl Program {
    /// Acts as [`Cli::read`], with all subcommands of the binary.
    pub fn read() -> Self {
        let (program, invocation) = arguments::read(arguments::program());
        arguments::apply_to_program(invocation, program)
    }
}

/// The subcommands of `leasehold`.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process holds one")]
pub enum Command {
    /// Run a server on the configured store.
    Serve(ServeArgs),
    /// Watch thousands of executions being submitted, retried, crashed and recovered.
    Demo(DemoArgs),
    /// A worker process of the demo.
    #[command(hide = true)]
    DemoWorker(DemoWorkerArgs),
    /// Check the configuration, the store and the server, and suggest fixes.
    Doctor(DoctorArgs),
    /// Upgrade the configured store, or move its data to another store.
    Migrate(MigrateArgs),
    /// A subcommand that calls a running server.
    #[command(flatten)]
    Client(ClientCommand),
}

/// The subcommands that call a running server.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "a process has one, and the variants are released")]
pub enum ClientCommand {
    /// Submit an execution.
    Submit(SubmitArgs),
    /// Wait for an execution to finish, and print its result.
    Wait(WaitArgs),
    /// Show an execution with its policy, attempts, steps and result.
    Inspect(InspectArgs),
    /// Print events as they happen, or the streamed output of one execution.
    ///
    /// With an execution id, the frames of all attempts go to standard output, and status messages and the result go to
    /// standard error. The command then exits with code 0 only if the execution has completed. Without --json, it also
    /// fails if a `durable` frame was deleted before it could be read.
    ///
    /// To list the past events of one execution, use --execution ID --no-follow.
    Tail(TailArgs),
    /// List executions by partition and id. Use `search` to filter them.
    List(ListArgs),
    /// Count executions by lane and state.
    Stats(StatsArgs),
    /// Cancel an execution that has not finished.
    Cancel(CancelArgs),
    /// Cancel all unfinished executions in a group, and their descendants.
    CancelAll(CancelAllArgs),
    /// Run a finished execution again.
    Replay(ReplayArgs),
    /// List the steps, children and messages of an execution.
    Steps(StepsArgs),
    /// Send a message to a workflow.
    Send(SendArgs),
    /// Call durable actors, and manage their states and mailboxes.
    Actor(ActorArgs),
    /// Cancel, replay or reprioritise all executions that match a filter.
    ///
    /// The command ignores executions that were created or that finished after it counted the matches. It exits with
    /// code 1 if any change was rejected or the job was stopped. If a replay leaves flows that cannot complete, it
    /// prints a warning but exits with code 0.
    Bulk(BulkArgs),
    /// Erase the arguments, results, steps and errors of finished executions.
    ///
    /// The command prints `copy: ID` for each execution that may hold a copy of the data. It exits with code 1 if an
    /// execution is unknown or cannot be erased yet.
    Erase(EraseArgs),
    /// Change the priority of a waiting or delayed execution.
    Priority(PriorityArgs),
    /// Change the start time of a delayed or waiting execution.
    Reschedule(RescheduleArgs),
    /// Make a delayed execution ready to run.
    Promote(PromoteArgs),
    /// Restart a hung handler, keeping its finished steps.
    ///
    /// The old handler is cancelled when its worker next renews the lease, and no undos run. A restart is not a retry,
    /// but counts toward the job's `max_reclaim_count`, and is rejected if the job has reached that limit. If a
    /// workflow is waiting for a hung child, restart the child.
    Restart(RestartArgs),
    /// Save a copy of a running server's SQLite store.
    ///
    /// The copy includes your application's tables in the same file, and every write that was acknowledged before the
    /// call. The file appears only once it is complete, and only its owner can read it. An existing file is never
    /// overwritten.
    Backup(BackupArgs),
    /// Submit, show, list, replay and cancel flows of dependent executions.
    Flow(FlowArgs),
    /// Run a task or a flow on a cron schedule or at an interval.
    Schedule(ScheduleArgs),
    /// Send a signal to a waitpoint.
    Signal(SignalArgs),
    /// Approve an execution that is waiting for approval.
    Approve(ApproveArgs),
    /// Reject an execution that is waiting for approval.
    Reject(ApproveArgs),
    /// Resume a suspended execution without waiting for its signals.
    Resume(ResumeArgs),
    /// List the open waitpoints at which an execution accepts signals.
    Waitpoints(WaitpointsArgs),
    /// Print the token of a waitpoint.
    WaitpointToken(WaitpointTokenArgs),
    /// Close a pending waitpoint.
    CloseWaitpoint(CloseWaitpointArgs),
    /// List suspended executions.
    Suspended(SuspendedArgs),
    /// Time out a suspended execution whose wait is overdue.
    ExpireSuspension(ExpireSuspensionArgs),
    /// Replace the key that signs waitpoint tokens.
    RotateKey(RotateKeyArgs),
    /// Install the first key that signs waitpoint tokens.
    SeedKey(SeedKeyArgs),
    /// Show which keys sign and verify waitpoint tokens.
    Keys(KeysArgs),
    /// Pause, resume, drain or disable a lane, or turn on fair scheduling.
    Lane(LaneArgs),
    /// List the running workers.
    Workers(WorkersArgs),
    /// Open the dashboard page of an execution or a flow in a browser.
    Open(OpenArgs),
    /// Create, list, update, rotate and revoke API keys.
    ApiKey(ApiKeyArgs),
    /// Show the name, scopes and namespace of your API key.
    Whoami(WhoamiArgs),
    /// Print a short-lived token that lets a browser follow one execution.
    ReadToken(ReadTokenArgs),
    /// Run a Model Context Protocol (MCP) server for AI assistants.
    ///
    /// The read-only tools are `findings`, `stats`, `search`, `find`, `inspect`, `explain`, `steps`, `errors`, `tasks`,
    /// `approvals`, `actors` and `actor_state`. The assistant cannot vote on approvals, send signals or read files.
    ///
    /// To keep the API key out of the assistant's configuration, pass --profile. With a protected profile,
    /// --allow-changes also needs --yes.
    Mcp(McpArgs),
    /// Wraps another command that was given `--watch`, `--output` or `--stdin`.
    #[command(skip)]
    Modal(Box<ModalCommand>),
    /// A command that is generated from the table of operations.
    #[command(flatten)]
    Derived(DerivedCommand),
}

impl ClientCommand {
    fn connection(&mut self) -> &mut Connection {
        match self {
            Self::Open(args) => &mut args.connection,
            Self::ApiKey(args) => args.connection(),
            Self::Whoami(args) => &mut args.connection,
            Self::ReadToken(args) => &mut args.connection,
            Self::Mcp(args) => &mut args.connection,
            Self::Modal(modal) => modal.connection(),
            Self::Tail(args) => &mut args.connection,
            Self::Wait(args) => &mut args.connection,
            Self::Reschedule(args) => &mut args.connection,
            Self::Restart(args) => &mut args.connection,
            Self::Promote(args) => &mut args.connection,
            Self::Backup(args) => &mut args.connection,
            Self::Submit(args) => &mut args.connection,
            Self::Inspect(args) => &mut args.connection,
            Self::List(args) => &mut args.connection,
            Self::Cancel(args) => &mut args.connection,
            Self::CancelAll(args) => &mut args.connection,
            Self::Replay(args) => &mut args.connection,
            Self::Steps(args) => &mut args.connection,
            Self::Send(args) => &mut args.connection,
            Self::Actor(args) => args.connection(),
            Self::Lane(args) => args.connection(),
            Self::Workers(args) => &mut args.connection,
            Self::Priority(args) => &mut args.connection,
            Self::Bulk(args) => args.connection(),
            Self::Erase(args) => &mut args.connection,
            Self::Flow(args) => args.connection(),
            Self::Schedule(args) => args.connection(),
            Self::Approve(args) | Self::Reject(args) => &mut args.connection,
            Self::Signal(args) => &mut args.connection,
            Self::Resume(args) => &mut args.connection,
            Self::Waitpoints(args) => &mut args.connection,
            Self::WaitpointToken(args) => &mut args.connection,
            Self::CloseWaitpoint(args) => &mut args.connection,
            Self::Suspended(args) => &mut args.connection,
            Self::ExpireSuspension(args) => &mut args.connection,
            Self::RotateKey(args) => &mut args.connection,
            Self::SeedKey(args) => &mut args.connection,
            Self::Derived(args) => &mut args.connection,
            Self::Stats(args) => &mut args.connection,
            Self::Keys(args) => &mut args.connection,
        }
    }
}

/// Runs a command that calls a running server.
pub async fn run(command: ClientCommand) -> ExitCode {
    run_configured(command, |_| Ok((DEFAULT_URL.to_owned(), None))).await
}

/// Runs a command like [`run`]. If the command names no server, `configured` gets the value of `--config` and returns
/// the server's address and token.
pub async fn run_configured(
    mut command: ClientCommand,
    configured: impl FnOnce(Option<&Path>) -> Configured,
) -> ExitCode {
    let ended = match command.connection().complete(configured) {
        Ok(()) => Box::pin(carry_out(&mut command)).await.and_then(|()| codec::check_all_read()),
        Err(error) => Err(error),
    };
    progress::erase();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let Connection { json, token, .. } = command.connection();
            let error = if *json { error } else { error.about_token(token.as_deref()) };
            error.show(*json);
            error.exit_code().into()
        }
    }
}

async fn carry_out(command: &mut ClientCommand) -> Result<(), CliError> {
    command.connection().prefer_live().await?;
    match command {
        ClientCommand::Modal(modal) => modal.run().await,
        ClientCommand::Mcp(args) => args.run().await,
        plain => Box::pin(dispatch(plain)).await,
    }
}

async fn dispatch(command: &mut ClientCommand) -> Result<(), CliError> {
    match command {
        ClientCommand::Modal(_) | ClientCommand::Mcp(_) => unreachable!("a mode or a tool holds a plain command"),
        ClientCommand::Open(args) => args.run(),
        ClientCommand::ApiKey(args) => args.run().await,
        ClientCommand::Whoami(args) => args.run().await,
        ClientCommand::ReadToken(args) => args.run().await,
        ClientCommand::Tail(args) => args.run().await,
        ClientCommand::Wait(args) => args.run().await,
        ClientCommand::Reschedule(args) => args.run().await,
        ClientCommand::Restart(args) => args.run().await,
        ClientCommand::Promote(args) => args.run().await,
        ClientCommand::Backup(args) => args.run().await,
        ClientCommand::Submit(args) => args.run().await,
        ClientCommand::Inspect(args) => args.show(&mut inspect::Memory::default()).await,
        ClientCommand::List(args) => args.run().await,
        ClientCommand::Cancel(args) => args.run().await,
        ClientCommand::CancelAll(args) => args.run().await,
        ClientCommand::Replay(args) => args.run().await,
        ClientCommand::Steps(args) => args.run().await,
        ClientCommand::Send(args) => args.run().await,
        ClientCommand::Actor(args) => args.run().await,
        ClientCommand::Lane(args) => args.run().await,
        ClientCommand::Workers(args) => args.run().await,
        ClientCommand::Priority(args) => args.run().await,
        ClientCommand::Approve(args) => args.run("approved").await,
        ClientCommand::Reject(args) => args.run("rejected").await,
        ClientCommand::Bulk(args) => args.run().await,
        ClientCommand::Erase(args) => args.run().await,
        ClientCommand::Flow(args) => args.run().await,
        ClientCommand::Schedule(args) => args.run().await,
        ClientCommand::Signal(args) => args.run().await,
        ClientCommand::Resume(args) => args.run().await,
        ClientCommand::Waitpoints(args) => args.run().await,
        ClientCommand::WaitpointToken(args) => args.run().await,
        ClientCommand::CloseWaitpoint(args) => args.run().await,
        ClientCommand::Suspended(args) => args.run().await,
        ClientCommand::ExpireSuspension(args) => args.run().await,
        ClientCommand::RotateKey(args) => args.run().await,
        ClientCommand::SeedKey(args) => args.run().await,
        ClientCommand::Derived(args) => args.run().await,
        ClientCommand::Stats(args) => args.run().await,
        ClientCommand::Keys(args) => args.run().await,
    }
}
