//! Implements `leasehold tail ID`: prints the output that a handler streams, and then the execution's final state.
//!
//! The output arrives in chunks called *frames*. Their payloads go to standard output: unchanged into a pipe or file,
//! and with control characters escaped on a terminal. Status messages go to standard error.
//!
//! A retry makes earlier output obsolete. The *final text* is the output without those obsolete parts.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output::{self, printable};
use leasehold_contract::{
    EngineError, FollowExecution, FollowItem, Reads, STEP_RETRY, StreamFrame, StreamMode, Streams, Transcript,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::search::is_end;
use leasehold_core::state::PublicState;
use std::collections::BTreeSet;
use std::io::{ErrorKind, IsTerminal, Write};

// The note that is printed when the frames of another attempt begin.
const SEVERAL: &str = "the output continues with another attempt; \
    use --text for only the final text, or --last-attempt for only the last attempt";

/// The part of the output that is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Choice {
    All,
    LastAttempt,
    Text,
}

/// Prints an execution's output until it finishes. Fails if it does not complete, or if durable frames were deleted
/// before they could be read.
pub(crate) async fn follow(connection: &Connection, id: ExecutionId, choice: Choice) -> Result<(), CliError> {
    let (engine, mut args) = (connection.server()?.for_feeds(), FollowExecution::new(id));
    if choice == Choice::LastAttempt {
        // Printed output cannot be taken back, and only a finished execution has a known last attempt. So discard the
        // frames until it has finished, and leave the cursor at the start of its last attempt.
        loop {
            let execution = engine.describe_execution(id).await?.ok_or_else(EngineError::execution_not_found)?;
            args.cursor = Some(format!("{}:0-0", execution.total_attempt_count.saturating_sub(1)));
            if is_end(execution.public_state) {
                break;
            }
            let mut feed = engine.follow_execution(args.clone()).await?;
            while feed.next().await.transpose()?.is_some() {}
        }
    }

    let mut feed = engine.follow_execution(args).await?;
    let (mut out, mut mid_line) = (std::io::stdout(), false);
    let is_terminal = out.is_terminal();
    let mut view = View::new(choice, is_terminal);
    while let Some(followed) = feed.next().await.transpose()? {
        let (bytes, note) = if connection.json {
            (format!("{}\n", serde_json::json!(followed)).into_bytes(), None)
        } else {
            view.show(&followed.item)?
        };

        // Track whether the terminal's line is unfinished, so that a note can start on a new line.
        mid_line = bytes.last().map_or(mid_line, |last| is_terminal && *last != b'\n');
        match out.write_all(&bytes).and_then(|()| out.flush()) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            Err(error) => return Err(CliError::Failed(format!("the standard output cannot be written: {error}"))),
        }
        if let Some(note) = note {
            let opening = if std::mem::take(&mut mid_line) { "\n" } else { "" };
            output::note(&format!("{opening}{}", printable(&note)));
        }

        if let FollowItem::Ended(end) = followed.item
            && end.public_state != PublicState::Completed
        {
            let public_state = end.public_state.to_string();
            return Err(CliError::EndedOtherwise { execution_id: output::id(id, connection.json), public_state });
        }
    }

    match view.written.missing {
        0 => Ok(()),
        count => Err(CliError::Failed(format!(
            "the output is missing {count} durable frames that were trimmed; \
             raise stream_policy.retention_maxlen to keep more"
        ))),
    }
}

/// Turns the items of the feed into bytes for standard output and notes for standard error.
#[derive(Default)]
struct View {
    /// True if frames are printed as they arrive. With `--text`, only the final text is printed.
    is_live: bool,
    /// Absent for a pipe or a file.
    screen: Option<Screen>,
    /// Collects the final text. Absent if it is never printed, which is the case for live output into a pipe or file.
    transcript: Option<Transcript>,
    /// The total size of the payloads that were printed as they arrived.
    live_bytes: usize,
    /// The steps that produced those payloads.
    live_steps: BTreeSet<String>,
    written: Written,
}

impl View {
    fn new(choice: Choice, is_terminal: bool) -> Self {
        let is_live = choice != Choice::Text;
        let transcript = (is_terminal || !is_live).then(Transcript::default);
        Self { is_live, screen: is_terminal.then(Screen::default), transcript, ..Self::default() }
    }

    fn show(&mut self, item: &FollowItem) -> Result<(Vec<u8>, Option<String>), EngineError> {
        if let Some(transcript) = &mut self.transcript {
            // `written` counts the gaps, which are reported after the output.
            transcript.add_after_gap(item)?;
        }
        let bytes = match item {
            FollowItem::Frame(frame) if frame.mode != StreamMode::Summary => return self.frame(frame),
            FollowItem::Closed { .. } => self.rest(),
            FollowItem::Ended(_) => [self.rest(), self.final_text(), self.rest()].concat(),
            _ => Vec::new(),
        };
        Ok((bytes, remark(item)))
    }

    fn frame(&mut self, frame: &StreamFrame) -> Result<(Vec<u8>, Option<String>), EngineError> {
        let is_another = self.written.count(frame);
        if !self.is_live {
            return Ok((Vec::new(), None));
        }
        if is_another {
            output::note(SEVERAL);
        }

        // This frame marks the earlier output of a retried step as obsolete.
        if frame.frame_type == STEP_RETRY {
            let step = frame.correlation_id.as_ref().and_then(|step| self.live_steps.take(step));
            let note = step.map(|step| {
                format!("the earlier output of step {step:?} is no longer valid; use --text to leave it out")
            });
            return Ok((self.rest(), note));
        }
        let bytes = frame.bytes()?;
        self.live_bytes += bytes.len();
        self.live_steps.extend(frame.correlation_id.clone());
        Ok((self.escaped(bytes), None))
    }

    /// Returns the final text, or nothing if the live output already was exactly that text.
    fn final_text(&mut self) -> Vec<u8> {
        let text = self.transcript.as_ref().map(Transcript::bytes).filter(|text| text.len() != self.live_bytes);
        let heading = if self.is_live { "--- the final text ---\n" } else { "" };
        text.map_or_default(|text| self.escaped([heading.as_bytes(), &text].concat()))
    }

    fn escaped(&mut self, bytes: Vec<u8>) -> Vec<u8> {
        match &mut self.screen {
            Some(screen) => screen.show(&bytes).into_bytes(),
            None => bytes,
        }
    }

    /// Returns the incomplete character that `screen` still holds, escaped.
    fn rest(&mut self) -> Vec<u8> {
        self.screen.as_mut().map_or_default(Screen::rest).into_bytes()
    }
}

/// Counts the durable frames that are missing from the output. Summary patches and best-effort frames are expected to
/// be dropped, so they do not count.
#[derive(Default)]
struct Written {
    attempt: Option<AttemptIndex>,
    /// The expected number (`place`) of the attempt's next durable frame.
    next: u64,
    missing: u64,
}

impl Written {
    /// Counts any frames that are missing before this one. Returns true if the previous frame was from another attempt.
    fn count(&mut self, frame: &StreamFrame) -> bool {
        let is_another = self.attempt.replace(frame.attempt_index).is_some_and(|last| last != frame.attempt_index);
        if is_another {
            self.next = 0;
        }
        if let Some(place) = frame.place.filter(|_| frame.mode == StreamMode::Durable) {
            self.missing += place.saturating_sub(self.next);
            self.next = place + 1;
        }
        is_another
    }
}

/// Turns payloads into text for a terminal. It holds the start of a character until a later frame has the rest.
#[derive(Default)]
struct Screen(Vec<u8>);

impl Screen {
    fn show(&mut self, payload: &[u8]) -> String {
        self.0.extend(payload);
        let last = self.0.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
        let is_unfinished = std::str::from_utf8(last).is_err_and(|error| error.error_len().is_none());
        let held = self.0.split_off(self.0.len() - if is_unfinished { last.len() } else { 0 });
        let text = self.rest();
        self.0 = held;
        text
    }

    /// Returns all that it holds. Bytes that are not UTF-8 are escaped.
    fn rest(&mut self) -> String {
        let mut text = String::new();
        for chunk in std::mem::take(&mut self.0).utf8_chunks() {
            text.push_str(&harmless(chunk.valid()));
            text.extend(chunk.invalid().escape_ascii().map(char::from));
        }
        text
    }
}

/// Escapes control characters other than line feeds and tabs.
fn harmless(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Returns the status message for an item, if it has one.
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
    use super::{Choice, View};
    use serde_json::json;

    #[test]
    fn a_terminal_gets_the_final_text_only_after_a_withdrawal() {
        let shown = |frames: &[(&str, &str)]| {
            let frames = frames.iter().map(|(frame_type, payload)| {
                json!({
                    "type": "frame", "id": "1-1", "ts": 1, "attempt_index": 0, "mode": "durable", "fenced": false,
                    "encoding": "utf8", "correlation_id": "talk", "frame_type": frame_type, "payload": payload,
                })
            });
            let end = json!({"type": "ended", "public_state": "completed", "encoding": "utf8"});
            let mut view = View::new(Choice::All, true);
            let output =
                frames.chain([end]).flat_map(|item| view.show(&serde_json::from_value(item).unwrap()).unwrap().0);
            String::from_utf8(output.collect()).unwrap()
        };
        assert_eq!(shown(&[("stdout", "a")]), "a");
        assert_eq!(shown(&[("stdout", "a"), ("step_retry", "{}"), ("stdout", "b")]), "ab--- the final text ---\nb");
    }

    #[test]
    fn a_frame_keeps_its_lines_and_cannot_steer_a_terminal() {
        assert_eq!(super::harmless("a\tb\n\u{1b}[2J\r\n"), "a\tb\n\\u{1b}[2J\\r\n");
    }

    #[test]
    fn a_character_that_is_split_over_frames_is_shown_whole() {
        let mut screen = super::Screen::default();
        let payloads: [&[u8]; 6] = [b"gr\xc3", b"\xb6\xf0\x9f", b"\x99", b"\x82\xff", b"\xc2", b"\x9b\xe2\x82"];
        assert_eq!(payloads.map(|payload| screen.show(payload)), ["gr", "ö", "", "🙂\\xff", "", "\\u{9b}"]);
        assert_eq!([screen.rest(), screen.rest()], ["\\xe2\\x82", ""]);
    }
}
