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
mod backup;
mod browser;
mod bulk;
mod caller;
mod cancel;
mod cancel_all;
mod client_command;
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
mod program;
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
pub use client_command::ClientCommand;
pub use cluster::{ClusterArgs, ClusterCommand};
pub use dashboard::DashboardArgs;
pub use demo::{DemoArgs, DemoWorkerArgs};
pub use dev::DevArgs;
pub use doctor::DoctorArgs;
pub use migrate::MigrateArgs;
pub use program::{Cli, Command};
pub use serve::ServeArgs;
pub use table::Table;
pub use time::age;
