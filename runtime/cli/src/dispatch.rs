//! Runs a subcommand that calls a server.

use crate::connection::{Configured, Connection};
use crate::error::CliError;
use crate::modes::{self, Listing, Modes};
use crate::{ClientCommand, progress};
use futures::future::BoxFuture;
use std::path::Path;
use std::process::ExitCode;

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

    /// Returns the command's `--watch` and `--output` options.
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

    /// Runs the command once. `modes::run` applies `--watch` and `--output` around this.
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
