//! `--stdin`: runs a command for each id on the standard input.
//!
//! It accepts up to 100,000 ids and validates them first, so nothing changes if a line is malformed. If the server
//! rejects an id, the command continues with the rest and exits with code 1. If the server is unreachable or rejects
//! the API key, the command stops and prints the first id that it has not tried.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output::{self, Line};
use crate::progress;
use clap::Args;
use futures::future::{BoxFuture, join_all};
use leasehold_core::ids::{ExecutionId, FlowId};
use std::collections::HashSet;
use std::io::Read;

/// The help of `--stdin`.
pub(crate) const HELP: &str =
    "Run the command for each id read from stdin, such as the output of `leasehold search … -o ids`";

/// The most ids of one run.
const IDS_MAX: usize = 100_000;

/// The maximum size of the input. It has room for `IDS_MAX` ids, even in UTF-16.
const BYTES_MAX: u64 = 16 << 20;

/// The number of ids that are processed concurrently.
const AT_ONCE: usize = 16;

/// The kind of thing that the ids name.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Execution,
    Flow,
}

/// Runs a command for one id.
type Work<'a> = dyn Fn(String) -> BoxFuture<'a, Result<(), CliError>> + Sync + 'a;

#[derive(Args, Debug)]
#[group(skip)]
pub(crate) struct ExecutionIds {
    /// The execution id.
    #[arg(required_unless_present = "stdin")]
    pub id: Option<String>,
    #[arg(long, conflicts_with = "id", help = HELP)]
    stdin: bool,
}

impl ExecutionIds {
    pub async fn each(&self, connection: &Connection, work: &Work<'_>) -> Result<(), CliError> {
        if self.stdin {
            run(Kind::Execution, connection, work).await
        } else {
            work(self.id.clone().unwrap_or_default()).await
        }
    }
}

#[derive(Args, Debug)]
#[group(skip)]
pub(crate) struct FlowIds {
    /// The flow id.
    #[arg(required_unless_present = "stdin")]
    id: Option<String>,
    /// Run the command for each id read from stdin, such as the output of `leasehold flow list -o ids`.
    #[arg(long, conflicts_with = "id")]
    stdin: bool,
}

impl FlowIds {
    pub async fn each(&self, connection: &Connection, work: &Work<'_>) -> Result<(), CliError> {
        if self.stdin {
            run(Kind::Flow, connection, work).await
        } else {
            work(self.id.clone().unwrap_or_default()).await
        }
    }
}

/// Reads all ids before any is used, so that a wrong line changes nothing. A repeated id counts once.
fn ids(bytes: &[u8], kind: Kind) -> Result<Vec<String>, String> {
    let (mut ids, mut seen) = (Vec::new(), HashSet::new());
    for (number, line) in (1..).zip(leasehold_input::text(bytes).map_err(|error| error.to_string())?.lines()) {
        for word in line.split_whitespace() {
            let word = word.trim_matches(['"', '\'']);
            let (id, what) = match kind {
                Kind::Execution => (word.parse::<ExecutionId>().ok().map(|id| id.plain()), "an execution"),
                Kind::Flow => (word.parse::<FlowId>().ok().map(|id| id.to_string()), "a flow"),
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

fn read(kind: Kind) -> Result<Vec<String>, String> {
    let mut bytes = Vec::new();
    std::io::stdin().take(BYTES_MAX + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > BYTES_MAX { Err(too_many()) } else { ids(&bytes, kind) }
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

/// Runs `work` for each id on stdin, and continues if the server rejects one. The output is in the order of the input.
pub(crate) async fn run(kind: Kind, connection: &Connection, work: &Work<'_>) -> Result<(), CliError> {
    let unusable = |cause| CliError::Failed(format!("nothing was done, because stdin could not be used: {cause}"));
    let ids = read(kind).map_err(unusable)?;

    let (mut tried, mut failed, mut goes_on) = (0, 0, true);
    for ids_at_once in ids.chunks(AT_ONCE) {
        let runs: Vec<_> = ids_at_once.iter().map(|id| output::collected(work(id.clone()))).collect();
        let ends = join_all(runs).await;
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
        progress::show_share(tried as u64, ids.len() as u64, "done");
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
            assert_eq!(ids(bytes, Kind::Execution).unwrap(), [format!("fp1-{UUID}"), format!("fp2-{UUID}")]);
        }
        assert!(ids(text.as_bytes(), Kind::Flow).unwrap_err().contains("not the id of a flow"));
        assert!(ids(b"\nEXECUTION  STATE", Kind::Execution).unwrap_err().starts_with("line 2 has \"EXECUTION\""));
    }
}
