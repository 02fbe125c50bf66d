//! `--stdin`: runs a command for each id on the standard input.
//!
//! It accepts up to 100,000 ids and validates them first, so nothing changes if a line is malformed. If the server
//! rejects an id, the command continues with the rest and exits with code 1. If the server is unreachable or rejects
//! the API key, the command stops and prints the first id that it has not tried.

use crate::connection::Connection;
use crate::error::CliError;
use crate::invocation::{Invocation, mut_leaves};
use crate::output::{self, Line};
use crate::{dispatch, progress};
use clap::builder::Resettable;
use clap::{Arg, ArgAction, Command};
use futures::future::join_all;
use leasehold_core::ids::{ExecutionId, FlowId};
use std::collections::HashSet;
use std::ffi::OsString;
use std::io::Read;

const STDIN: &str = "stdin";
const FLAG: &str = "--stdin";
const HELP: &str = "Run the command for each id read from stdin, such as the output of `leasehold search … -o ids`";

/// The commands whose first argument may come from the standard input.
const COMMANDS: [&str; 13] = [
    "cancel",
    "replay",
    "restart",
    "priority",
    "reschedule",
    "promote",
    "hold",
    "release-hold",
    "resume",
    "inspect",
    "explain",
    "flow cancel",
    "flow replay",
];

/// The most ids of one run.
const IDS_MAX: usize = 100_000;

/// Holds that many ids also in UTF-16.
const BYTES_MAX: u64 = 16 << 20;

/// The number of commands under way.
const AT_ONCE: usize = 16;

/// Returns the option for the help. [`prepared`] replaces it.
pub(super) fn option(words: &str) -> Option<Arg> {
    COMMANDS.contains(&words).then(|| Arg::new(STDIN).long(STDIN).action(ArgAction::SetTrue).help(HELP))
}

fn place(arguments: &[OsString]) -> Option<usize> {
    arguments.iter().take_while(|word| *word != "--").position(|word| word == FLAG)
}

pub(super) fn is_asked(arguments: &[OsString]) -> bool {
    place(arguments).is_some()
}

/// If the arguments have `--stdin`, turns the first positional argument into the option `--stdin[=ID]`.
///
/// The other positional arguments move up, and each id then needs only another spelling of that one word.
pub(crate) fn prepared(program: Command, arguments: &[OsString]) -> Command {
    if !is_asked(arguments) {
        return program;
    }
    mut_leaves(program, "", &|command, words| {
        let first = command.get_positionals().next().map(|first| first.get_id().clone());
        let Some(first) = first.filter(|_| COMMANDS.contains(&words)) else { return command };
        command.mut_args(|arg| match arg.get_id().as_str() {
            STDIN => arg.long("no-stdin").hide(true),
            id if first == id => {
                let arg = arg.index(Resettable::Reset).long(STDIN).help(HELP).num_args(0..=1).require_equals(true);
                arg.default_missing_value("-").conflicts_with_all((words == "inspect").then_some("watch"))
            }
            _ => arg,
        })
    })
}

/// Reads all ids before any is used, so that a wrong line changes nothing. A repeated id counts once.
fn ids(bytes: &[u8], of_flows: bool) -> Result<Vec<String>, String> {
    let (mut ids, mut seen) = (Vec::new(), HashSet::new());
    for (number, line) in (1..).zip(leasehold_input::text(bytes).map_err(|error| error.to_string())?.lines()) {
        for word in line.split_whitespace() {
            let word = word.trim_matches(['"', '\'']);
            let (id, what) = if of_flows {
                (word.parse::<FlowId>().ok().map(|id| id.to_string()), "a flow")
            } else {
                (word.parse::<ExecutionId>().ok().map(|id| id.plain()), "an execution")
            };
            let wrong = || {
                let shown = output::shortened(word, 48);
                format!(
                    "line {number} has {shown:?}, which is not the id of {what}; \
                     use `-o ids` to make a list command print only ids"
                )
            };
            let id = id.ok_or_else(wrong)?;
            if seen.insert(id.clone()) {
                ids.push(id);
            }
        }
    }
    if ids.len() > IDS_MAX { Err(too_many()) } else { Ok(ids) }
}

fn too_many() -> String {
    format!("--stdin is limited to {IDS_MAX} ids; use `leasehold bulk` for more")
}

fn read(of_flows: bool) -> Result<Vec<String>, String> {
    let mut bytes = Vec::new();
    std::io::stdin().take(BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > BYTES_MAX { Err(too_many()) } else { ids(&bytes, of_flows) }
}

/// Returns true if the other ids would fail as well.
fn is_general(error: &CliError) -> bool {
    match error {
        CliError::Client(cause) => {
            cause.may_pass() || cause.refusal().is_none_or(|refusal| matches!(refusal.status.as_u16(), 401 | 403))
        }
        _ => false,
    }
}

/// Goes on after the refusal of one id. The output has the order of the input.
pub(super) async fn run(invocation: &mut Invocation, connection: &Connection) -> Result<(), CliError> {
    let unusable = |cause| CliError::Failed(format!("nothing was done, because stdin could not be used: {cause}"));
    let ids = read(invocation.words.starts_with("flow ")).map_err(unusable)?;

    let mut arguments = invocation.arguments.clone();
    let place = place(&arguments).expect("the mode was chosen by this word");
    let (mut tried, mut failed, mut goes_on) = (0, 0, true);
    for ids_at_once in ids.chunks(AT_ONCE) {
        let mut commands = Vec::new();
        for id in ids_at_once {
            arguments[place] = format!("{FLAG}={id}").into();
            let mut command = invocation.again(&arguments)?;
            command.connection().clone_from(connection);
            commands.push(command);
        }

        let ends = join_all(commands.iter_mut().map(|command| output::collected(Box::pin(dispatch(command))))).await;
        for (id, (lines, ended)) in ids_at_once.iter().zip(ends) {
            lines.iter().for_each(Line::write);
            tried += 1;
            if let Err(error) = ended {
                error.show_about(id, connection.json);
                failed += 1;
                goes_on &= !is_general(&error);
            }
        }

        if !goes_on {
            break;
        }
        progress::show_share(tried as u64, ids.len() as u64, &invocation.words);
    }

    if ids.is_empty() && !connection.json {
        output::note("no ids were found on stdin");
    }
    let all = ids.len();
    match (failed, ids.get(tried)) {
        (0, _) => Ok(()),
        (_, None) => Err(CliError::Failed(format!("the command failed for {failed} of {all} ids"))),
        (_, Some(next)) => Err(CliError::Failed(format!(
            "the command failed for {failed} of {all} ids and stopped early; fix the errors above, then run it again \
             for the failed ids and the {} untried ids, starting at {next}",
            all - tried
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "00000000-0000-4000-8000-000000000001";

    #[test]
    fn ids_are_read_as_shells_and_editors_write_them() {
        let text = format!("\u{feff}fp1-{UUID}\r\n\r\n \"{{fp:1}}:{UUID}\" fp2-{UUID}\r\n");
        let wide: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &wide] {
            assert_eq!(ids(bytes, false).unwrap(), [format!("fp1-{UUID}"), format!("fp2-{UUID}")]);
        }
        assert!(ids(text.as_bytes(), true).unwrap_err().contains("not the id of a flow"));
        assert!(ids(b"\nEXECUTION  STATE", false).unwrap_err().starts_with("line 2 has \"EXECUTION\""));
    }
}
