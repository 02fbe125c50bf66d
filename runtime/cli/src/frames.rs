//! Prints the frames of an execution as they come, and then its end.
//!
//! Payloads go to standard output: unchanged into a pipe or file, with control characters escaped on a terminal.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output::{self, printable};
use leasehold_contract::{FollowExecution, FollowItem, StreamMode, Streams};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use std::io::{ErrorKind, IsTerminal, Write};

/// Follows an execution to its end. Any end but `completed` is an error.
pub(crate) async fn follow(connection: &Connection, id: ExecutionId) -> Result<(), CliError> {
    let mut feed = connection.engine()?.follow_execution(FollowExecution::new(id)).await?;
    let (mut out, mut mid_line) = (std::io::stdout(), false);
    let is_terminal = out.is_terminal();
    while let Some(followed) = feed.next().await.transpose()? {
        let bytes = match &followed.item {
            _ if connection.json => format!("{}\n", serde_json::json!(followed)).into_bytes(),
            FollowItem::Frame(frame) if frame.mode != StreamMode::Summary => {
                if is_terminal {
                    harmless(&frame.payload).into_bytes()
                } else {
                    frame.bytes()?
                }
            }
            other => {
                if let Some(remark) = remark(other) {
                    let opening = if std::mem::take(&mut mid_line) { "\n" } else { "" };
                    output::note(&format!("{opening}{}", printable(&remark)));
                }
                Vec::new()
            }
        };
        mid_line = bytes.last().map_or(mid_line, |last| is_terminal && *last != b'\n');
        match out.write_all(&bytes).and_then(|()| out.flush()) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::BrokenPipe => break,
            Err(error) => return Err(CliError::Failed(format!("the standard output cannot be written: {error}"))),
        }
        if let FollowItem::Ended(end) = followed.item
            && end.public_state != PublicState::Completed
        {
            let public_state = end.public_state.to_string();
            return Err(CliError::EndedOtherwise { execution_id: id.to_string(), public_state });
        }
    }
    Ok(())
}

/// Escapes control characters other than line feeds and tabs.
fn harmless(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

fn remark(item: &FollowItem) -> Option<String> {
    Some(match item {
        FollowItem::Frame(patch) => format!("summary: {}", patch.payload),
        FollowItem::Skipped { count } => format!("{count} frames were trimmed"),
        FollowItem::Closed { attempt_index, reason, fenced } => {
            format!("attempt {attempt_index} {}: {reason}", if *fenced { "was cut off" } else { "ended" })
        }
        FollowItem::Ended(end) => match end.failure_reason.as_ref().or(end.result.as_ref()) {
            Some(text) => format!("{}: {text}", end.public_state),
            None => end.public_state.to_string(),
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_frame_keeps_its_lines_and_cannot_steer_a_terminal() {
        assert_eq!(super::harmless("a\tb\n\u{1b}[2J\r\n"), "a\tb\n\\u{1b}[2J\\r\n");
    }
}
