//! The command line of `leasehold`: one file per subcommand.
//!
//! This crate is machinery of `leasehold`. Its items are hidden from the docs.
//!
//! [`Cli`] parses the arguments. Most subcommands call a running server, and [`ClientCommand::run`] carries them out.
//! `serve`, `dev`, `demo`, `dashboard`, `migrate`, `cluster` and the part of `doctor` that looks at the store need the
//! engine; the binary carries those out, and here are only their arguments.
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
mod browser;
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
mod dispatch;
pub mod doctor;
mod erase;
mod error;
mod fields;
mod flow;
mod frames;
mod help;
mod inspect;
mod json_escape;
mod keys;
mod lane;
mod limits;
mod local;
mod mcp;
mod migrate;
mod modes;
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
mod table;
mod tail;
mod tasks;
mod time;
mod trends;
mod variables;
mod wait;
mod waits;
mod watch;
mod workers;

pub use browser::open_browser;
pub use cluster::{ClusterArgs, ClusterCommand};
pub use dashboard::DashboardArgs;
pub use demo::{DemoArgs, DemoWorkerArgs};
pub use dev::DevArgs;
pub use doctor::DoctorArgs;
pub use migrate::MigrateArgs;
pub use serve::ServeArgs;
pub use table::Table;
pub use time::age;

use clap::{Parser, Subcommand};

/// Run background jobs, workflows and stateful actors that survive crashes.
#[derive(Debug, Parser)]
#[command(name = "leasehold", version, arg_required_else_help = true)]
pub struct Cli {
    /// Connect to the server saved in this profile; see `leasehold profile`.
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    #[command(subcommand)]
    command: Command,
}

/// The subcommands of `leasehold`.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process holds one")]
pub enum Command {
    /// Run a server on the configured store.
    Serve(ServeArgs),
    /// Watch a shop fulfil thousands of orders while its worker and its server are killed.
    Demo(DemoArgs),
    /// A child process of the demo.
    #[command(hide = true)]
    DemoWorker(DemoWorkerArgs),
    /// Check the configuration, the store and the server, and suggest fixes.
    Doctor(DoctorArgs),
    /// Upgrade the configured store, or move its data to another store.
    Migrate(MigrateArgs),
    /// A subcommand that calls a running server.
    #[command(flatten)]
    Client(ClientCommand),
    /// Show the nodes of a cluster, and move its partitions.
    Cluster(ClusterArgs),
    /// Run a development or test server, optionally with your worker.
    Dev(DevArgs),
    /// Serve the dashboard of a remote server on this machine.
    Dashboard(DashboardArgs),
    /// A subcommand that needs no server.
    #[command(flatten)]
    Local(local::LocalCommand),
}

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
    /// Call durable and live actors, and manage their states and mailboxes.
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
    Derived(derived::DerivedCommand),
}
