//! Chooses the profile of a command, and asks before a change on a protected one.
//!
//! A profile's token goes only to its address, and the token of another address never goes to a profile's.

use super::file::Profiles;
use crate::codec;
use crate::error::CliError;
use crate::invocation::Invocation;
use crate::output;
use clap::parser::ValueSource::CommandLine;
use clap::{Arg, ArgAction, Command};
use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, stderr, stdin};
use std::path::PathBuf;

const PROFILE: &str = "profile";
const YES: &str = "yes";

/// The commands that change nothing and have no row in the table of operations.
const OTHER_READS: [&str; 8] = ["backup", "bulk wait", "flow wait", "open", "read-token", "whoami", "doctor", "mcp"];

/// The options with which such a command does change something.
const CHANGING: [&str; 2] = ["mend", "allow_changes"];

/// Returns the option as it stands before the words of a command.
pub(crate) fn option() -> Arg {
    Arg::new(PROFILE)
        .long(PROFILE)
        .value_name("NAME")
        .help("Connect to the server saved in this profile; see `leasehold profile`")
}

/// Adds `--profile` to a command that calls a server, and `--yes` if it may change something.
pub(crate) fn with_options(command: Command, words: &str) -> Command {
    let has = |id: &str| command.get_arguments().any(|arg| arg.get_id() == id);
    if !(has("url") && has("config")) {
        return command;
    }
    let yes =
        Arg::new(YES).long(YES).action(ArgAction::SetTrue).help("Do not ask for confirmation on a protected profile");
    let yes = (!has(YES) && (CHANGING.into_iter().any(has) || !is_read(words))).then_some(yes);
    command.arg(option().env("LEASEHOLD_PROFILE")).args(yes)
}

/// Returns true if the command with these words changes nothing. An unknown one counts as a change.
pub(crate) fn is_read(words: &str) -> bool {
    let mut rows = leasehold_operations::all().filter(|row| row.cli == Some(words)).peekable();
    OTHER_READS.contains(&words) || (rows.peek().is_some() && rows.all(|row| row.reads))
}

fn changes(invocation: &Invocation) -> bool {
    let only_looks = invocation.is_set("dry_run") || invocation.is_set("read_only");
    CHANGING.iter().any(|id| invocation.is_set(id)) || !(only_looks || is_read(&invocation.words))
}

/// The server that a profile selects.
pub(crate) struct Target {
    pub url: String,
    /// Empty if there is none.
    pub token: String,
    pub ca_file: Option<PathBuf>,
    pub codec: Option<codec::Settings>,
}

/// Exits if `--profile` stands before a command that would ignore it.
pub(crate) fn refuse_profile(invocation: &Invocation) {
    if invocation.root.contains_id(PROFILE) {
        invocation
            .misuse(&format!("`{}` does not connect to a server, so it does not accept --profile", invocation.words));
    }
}

/// Returns the server of the command's profile, if it has one. Exits if that cannot be used, or a person declines.
pub(crate) fn target(invocation: &Invocation) -> Option<Target> {
    choose(invocation).unwrap_or_else(|error| invocation.refuse(&error))
}

fn choose(invocation: &Invocation) -> Result<Option<Target>, CliError> {
    let typed = |id| invocation.text(id).filter(|_| invocation.is_typed(id));
    let (before, after) =
        (invocation.root.get_one::<String>(PROFILE).cloned(), invocation.leaf.get_one::<String>(PROFILE));
    // An empty name, as from an unset variable of a script, must not select another server.
    let after = after.cloned().filter(|_| invocation.leaf.value_source(PROFILE) == Some(CommandLine));

    let has_url = invocation.text("url").is_some();
    let name = match after.or(before) {
        Some(_) if invocation.is_typed("url") => invocation.misuse("--profile and --url cannot be used together"),
        Some(name) => Some(name),
        None if has_url || invocation.is_typed("config") => {
            overridden_codec(invocation).as_ref().map(codec::choose).transpose()?;
            return Ok(None);
        }
        None => invocation.text(PROFILE),
    };
    if name.is_none() && invocation.text("config").is_some() {
        return Ok(None);
    }

    let profiles = Profiles::load()?;
    let Some(name) = name.or_else(|| profiles.current.clone()) else { return Ok(None) };
    let profile = profiles.get(&name)?.clone();
    if profile.url.trim().is_empty() {
        return Err(CliError::Failed(format!("the profile {name} has no URL; add it again with --url and --replace")));
    }

    if profile.protected && changes(invocation) && !invocation.is_set(YES) {
        let question = format!("Run `{}` on the protected profile {name} ({})?", invocation.words, profile.url);
        if !is_allowed(&output::printable(&question)) {
            return Err(CliError::Failed(format!(
                "nothing was changed; the profile {name} is protected, so pass --yes to confirm"
            )));
        }
    }

    let variable = |id| invocation.text(id).filter(|_| !has_url);
    Ok(Some(Target {
        url: profile.url,
        codec: profile.codec,
        token: typed("token").or(profile.token).or_else(|| variable("token")).unwrap_or_default(),
        ca_file: typed("ca_file")
            .map(PathBuf::from)
            .or(profile.ca_file)
            .or_else(|| variable("ca_file").map(Into::into)),
    }))
}

/// Returns the codec of a profile that an address overrides, so that the command's values are still encrypted.
fn overridden_codec(invocation: &Invocation) -> Option<codec::Settings> {
    let url = invocation.text("url").filter(|_| changes(invocation))?;
    // An address must work without the file, since it is the remedy for a damaged one.
    let profiles = Profiles::load().ok()?;
    let named = invocation.text(PROFILE);
    let profile = profiles.get(named.as_ref().or(profiles.current.as_ref())?).ok()?;
    let is_same = profile.url.trim_end_matches('/') == url.trim_end_matches('/');
    profile.codec.clone().filter(|_| named.is_some() || is_same)
}

/// Asks at the terminal, also while the standard input is a pipe. Returns false without a terminal.
fn is_allowed(question: &str) -> bool {
    if stdin().is_terminal() || !stderr().is_terminal() {
        return output::is_confirmed(question);
    }
    let Ok(terminal) = File::open(if cfg!(windows) { "CONIN$" } else { "/dev/tty" }) else { return false };
    output::is_answered_yes(question, &mut |answer| BufReader::new(&terminal).read_line(answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_is_known_to_read_passes_unasked() {
        for words in ["search", "inspect", "tail", "flow show", "schedule list", "api-key list", "errors", "whoami"] {
            assert!(is_read(words), "{words}");
        }
        for words in ["submit", "reject", "lane resume", "bulk cancel", "flow tag", "api-key revoke", "dashboard"] {
            assert!(!is_read(words), "{words}");
        }
    }
}
