//! The commands that need neither a server nor a store: profiles, completions and man pages.

use crate::error::CliError;
use crate::profile::ProfileArgs;
use crate::{Cli, help, output};
use clap::{CommandFactory, Subcommand};
use clap_complete::Shell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The subcommands that work on this machine alone.
#[derive(Debug, Subcommand)]
pub enum LocalCommand {
    /// Save server URLs and tokens as named profiles.
    ///
    /// Profiles are stored in `~/.config/leasehold/profiles.toml`, or under `XDG_CONFIG_HOME`. Only you can read that
    /// file.
    ///
    /// The server is chosen in this order of precedence: --url or --profile, `LEASEHOLD_URL`, --config,
    /// `LEASEHOLD_PROFILE`, `LEASEHOLD_CONFIG`, `profile use`, `cluster.toml`. `serve`, `migrate` and `cluster` ignore
    /// profiles, because they open the configured store directly.
    ///
    /// A profile's token is sent only to that profile's URL. A profile without a token uses `LEASEHOLD_TOKEN`, unless
    /// `LEASEHOLD_URL` is set. With --url or `LEASEHOLD_URL`, a profile's codec still applies if `LEASEHOLD_PROFILE`
    /// names the profile, or if the default profile has the same URL.
    Profile(ProfileArgs),
    /// Print a shell completion script.
    #[command(
        after_help = "For example, in ~/.bashrc (for zsh, after `compinit`):\n  source <(leasehold completions bash)"
    )]
    Completions {
        /// The shell to generate the script for.
        #[arg(ignore_case = true)]
        shell: Shell,
    },
    /// Write a man page for each command.
    Man {
        /// The folder to write to, such as ~/.local/share/man/man1. Existing pages are overwritten.
        folder: PathBuf,
    },
}

impl LocalCommand {
    /// Runs the command, prints any error, and returns the exit code.
    pub fn run(&self) -> ExitCode {
        let ended = match self {
            Self::Profile(args) => args.run(),
            Self::Completions { shell } => {
                // The generator panics if its output fails, as a closed pipe does.
                let mut script = Vec::new();
                clap_complete::generate(*shell, &mut Cli::command(), "leasehold", &mut script);
                output::data(String::from_utf8_lossy(&script).trim_end());
                Ok(())
            }
            Self::Man { folder } => write_pages(folder),
        };
        let Err(error) = ended else { return ExitCode::SUCCESS };
        error.show(matches!(self, Self::Profile(args) if args.is_json()));
        error.exit_code().into()
    }
}

fn write_pages(folder: &Path) -> Result<(), CliError> {
    let program = help::with_examples(Cli::command());
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(program, folder));
    written.map_err(|error| CliError::Failed(format!("{} cannot be written: {error}", folder.display())))?;
    output::data(&output::printable(&folder.join("leasehold.1").display().to_string()));
    Ok(())
}
