//! Chooses the profile (a saved server URL and token) that a command uses, and asks for confirmation before a change on
//! a protected profile.
//!
//! A profile's token is sent only to that profile's URL. A token that belongs to `LEASEHOLD_URL` is never sent to a
//! profile's URL.

use super::file::{Profile, Profiles};
use crate::codec;
use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use crate::variables::Variables;
use clap::ArgMatches;
use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, stderr, stdin};

/// The commands that change nothing and have no row in the table of operations.
const OTHER_READS: [&str; 7] = ["backup", "bulk wait", "flow wait", "read-token", "whoami", "doctor", "mcp"];

/// Returns true if the command with these words changes nothing. An unknown one counts as a change.
pub(crate) fn is_read(words: &str) -> bool {
    let mut rows = leasehold_operations::all().filter(|row| row.cli == Some(words)).peekable();
    OTHER_READS.contains(&words) || (rows.peek().is_some() && rows.all(|row| row.reads))
}

/// The command that was typed, and whether it changes anything. A protected profile asks only before a change.
pub(crate) struct Intent {
    /// The words of the command, such as `flow cancel`.
    pub words: String,
    changes: bool,
}

impl Intent {
    pub fn of(mut matches: &ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        let words = words.join(" ");

        let is_set = |id| matches.try_get_raw(id).ok().flatten().is_some_and(|mut raw| raw.any(|text| text == "true"));
        let only_looks = is_set("dry_run") || is_set("read_only") || is_read(&words);
        Self { changes: is_set("mend") || is_set("allow_changes") || !only_looks, words }
    }
}

/// Fills the options that were not typed from the profile or the variables. Returns the codec to use.
pub(crate) fn apply(connection: &mut Connection, intent: &Intent) -> Result<Option<codec::Settings>, CliError> {
    let variables = Variables::read();
    let chosen = choose(connection, &variables)?;
    connection.config = connection.config.take().or(variables.config);

    let Some((name, profile)) = chosen else {
        if connection.url.is_empty() {
            connection.url = variables.url.unwrap_or_default();
        }
        connection.token = connection.token.take().or(variables.token);
        connection.ca_file = connection.ca_file.take().or(variables.ca_file);
        return Ok(if intent.changes { overridden_codec(&connection.url, variables.profile.as_deref()) } else { None });
    };

    if profile.protected && intent.changes && !connection.yes {
        let question = format!("Run `{}` on the protected profile {name} ({})?", intent.words, profile.url);
        if !is_allowed(&output::printable(&question)) {
            return Err(CliError::Failed(format!(
                "nothing was changed; the profile {name} is protected, so pass --yes to confirm"
            )));
        }
    }

    // If `LEASEHOLD_URL` is set, the token and CA file in the environment are meant for that URL, so ignore them.
    let (token, ca_file) = if variables.url.is_some() { (None, None) } else { (variables.token, variables.ca_file) };
    connection.url = profile.url;
    connection.token = connection.token.take().filter(|token| !token.is_empty()).or(profile.token).or(token);
    connection.ca_file = connection.ca_file.take().or(profile.ca_file).or(ca_file);
    // Without a token, `doctor` would send the one from the configuration file. An empty token prevents that.
    connection.token.get_or_insert_default();
    Ok(profile.codec)
}

/// Returns the command's profile and its name. Returns `None` if no profile is selected, or if a URL or a configuration
/// file takes precedence.
fn choose(typed: &Connection, variables: &Variables) -> Result<Option<(String, Profile)>, CliError> {
    let name = match &typed.profile {
        // Look up even an empty name, as from a script's unset variable. It must fail, not select another server.
        Some(name) => Some(name),
        None if !typed.url.is_empty() || variables.url.is_some() || typed.config.is_some() => return Ok(None),
        None if variables.profile.is_none() && variables.config.is_some() => return Ok(None),
        None => variables.profile.as_ref(),
    };

    let profiles = Profiles::load()?;
    let Some(name) = name.or(profiles.current.as_ref()) else { return Ok(None) };
    let profile = profiles.get(name)?;
    if profile.url.trim().is_empty() {
        return Err(CliError::Failed(format!("the profile {name} has no URL; add it again with --url and --replace")));
    }
    Ok(Some((name.clone(), profile.clone())))
}

/// Returns the codec of the profile that `url` has overridden, so that the command's values are still encrypted.
///
/// That is the profile `named` by `LEASEHOLD_PROFILE`, or else the default profile if it has the same URL.
fn overridden_codec(url: &str, named: Option<&str>) -> Option<codec::Settings> {
    if url.is_empty() {
        return None;
    }
    // Ignore errors, because `--url` is the way to work around a damaged profiles file.
    let profiles = Profiles::load().ok()?;
    let profile = profiles.get(named.or(profiles.current.as_deref())?).ok()?;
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
