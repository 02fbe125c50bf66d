//! Parses the command line, and completes it from the environment and the *profile*, a saved connection to a server.

use crate::codec::ProfileCodec;
use crate::connection::Connection;
use crate::error::CliError;
use crate::profile::choice::{self, Intent};
use crate::variables::Variables;
use crate::{Cli, ClusterArgs, Command, MigrateArgs, ServeArgs, help};
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};

impl Cli {
    /// Returns the command of this process, completed from the environment and its profile.
    ///
    /// Exits on wrong usage, if the profile cannot be used, or if the user does not confirm a change to the server of a
    /// protected profile.
    pub fn read() -> Command {
        let mut arguments: Vec<_> = std::env::args_os().collect();
        let listed = help::Listed::take(&mut arguments);
        let matches = help::arranged(Self::command(), listed).get_matches_from(arguments);
        let Self { profile, mut command } = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());

        let intent = Intent::of(&matches);
        match &mut command {
            Command::Client(command) => connect(command.connection(), profile, &intent, true),
            Command::Dashboard(args) => connect(&mut args.connection, profile, &intent, true),
            // `doctor` needs no codec. It reads no user data, and must work even if a codec's key file is missing.
            Command::Doctor(args) => connect(&mut args.connection, profile, &intent, false),
            _ if profile.is_some() => {
                misuse(&format!("`{}` does not connect to a server, so it does not accept --profile", intent.words));
            }
            Command::Serve(ServeArgs { config, .. })
            | Command::Migrate(MigrateArgs { config, .. })
            | Command::Cluster(ClusterArgs { config, .. }) => *config = config.take().or(Variables::read().config),
            _ => {}
        }
        command
    }
}

/// Chooses the server of a command, or exits. `profile` is a `--profile` that was given before the subcommand. The
/// profile's codec is opened only if `needs_codec` is true.
fn connect(connection: &mut Connection, profile: Option<String>, intent: &Intent, needs_codec: bool) {
    connection.profile = connection.profile.take().or(profile);
    if connection.profile.is_some() && !connection.url.is_empty() {
        misuse("--profile and --url cannot be used together");
    }

    let codec = choice::apply(connection, intent)
        .and_then(|settings| settings.as_ref().filter(|_| needs_codec).map(ProfileCodec::open).transpose());
    connection.codec = codec.unwrap_or_else(|error| refuse(&error, connection.json));
}

/// Exits as clap does for wrong usage.
fn misuse(message: &str) -> ! {
    clap::Error::raw(ErrorKind::ArgumentConflict, format!("{message}\n")).exit()
}

fn refuse(error: &CliError, as_json: bool) -> ! {
    error.show(as_json);
    std::process::exit(error.exit_code().into())
}
