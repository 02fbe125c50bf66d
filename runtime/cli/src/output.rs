//! Writes data to standard output and everything else to standard error.
//!
//! A closed pipe, as with `| head`, is not an error, because the reader wants no more output. Any other failure to
//! write changes the exit code.
//!
//! `--watch`, `--stdin`, `--output` and the MCP tools capture a command's lines with `collected`, and print them later.

use crate::table::Table;
use crate::{json_escape, progress};
use futures::future::BoxFuture;
use leasehold_contract::SignalOutcome;
use leasehold_core::ids::ExecutionId;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::fmt::Display;
use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

pub use crate::table::printable;

/// The exit code of a command that was carried out but could not write its data.
const UNWRITTEN: u8 = 4;

static CLOSED: AtomicBool = AtomicBool::new(false);
static DATA_LOST: AtomicBool = AtomicBool::new(false);

tokio::task_local! {
    /// The lines that are captured while a command runs inside `collected`.
    static COLLECTED: RefCell<Vec<Line>>;
}

/// A line that is not written yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Data(String),
    Note(String),
}

impl Line {
    pub fn write(&self) {
        match self {
            Self::Data(text) => data(text),
            Self::Note(text) => note(text),
        }
    }
}

/// Returns the lines that `work` would have written.
pub(crate) async fn collected<T>(work: BoxFuture<'_, T>) -> (Vec<Line>, T) {
    let collecting = async {
        let ended = work.await;
        (COLLECTED.with(RefCell::take), ended)
    };
    COLLECTED.scope(RefCell::default(), collecting).await
}

/// Returns true if the lines of this command are collected, and not written.
pub(crate) fn is_collecting() -> bool {
    COLLECTED.try_with(|_| ()).is_ok()
}

/// Captures the line and returns true, if lines are being collected. Otherwise erases the progress line and returns
/// false, and the caller must write the line.
fn is_collected(kind: fn(String) -> Line, text: &str) -> bool {
    COLLECTED.try_with(|lines| lines.borrow_mut().push(kind(text.to_owned()))).map_err(|_| progress::erase()).is_ok()
}

/// Writes a line of data to the standard output.
pub fn data(line: &str) {
    if is_collected(Line::Data, line) {
        return;
    }
    let mut out = std::io::stdout().lock();
    match writeln!(out, "{line}").and_then(|()| out.flush()) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => CLOSED.store(true, Ordering::Relaxed),
        Err(error) => lost(&error),
    }
}

/// Notes that data could not be written.
pub(crate) fn lost(cause: &dyn std::error::Error) {
    if !DATA_LOST.swap(true, Ordering::Relaxed) {
        note(&format!("error: the standard output cannot be written: {cause}"));
    }
}

/// Returns true once standard output is closed or has failed. A command that prints continuously should then stop.
pub fn is_closed() -> bool {
    CLOSED.load(Ordering::Relaxed) || DATA_LOST.load(Ordering::Relaxed)
}

/// Prints the id of what was just created to standard error, if writing to standard output has failed.
pub(crate) fn rescue(id: &str) {
    if DATA_LOST.load(Ordering::Relaxed) {
        note(&format!("the server has accepted {id}"));
    }
}

/// Turns success into exit code 4 if data could not be written.
pub fn exit_code(code: ExitCode) -> ExitCode {
    if code == ExitCode::SUCCESS && DATA_LOST.load(Ordering::Relaxed) { UNWRITTEN.into() } else { code }
}

/// Spells an execution id: `fp7-UUID` for people, and `{fp:7}:UUID` in JSON, which scripts read.
pub(crate) fn id(id: ExecutionId, as_json: bool) -> String {
    if as_json { id.to_string() } else { id.plain() }
}

/// Shortens a text to so many characters.
pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    text.char_indices().nth(chars_max).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// Writes a value as one line of JSON to the standard output.
pub fn json(value: &Value) {
    data(&json_escape::escape(&value.to_string()));
}

/// Shows an answer as JSON, or else some of its fields side by side.
pub(crate) fn outcome(answer: &Value, fields: &[&dyn Display], as_json: bool) {
    if as_json {
        return json(answer);
    }
    data(&printable(&fields.iter().map(ToString::to_string).collect::<Vec<_>>().join("  ")));
}

/// Shows an answer that is one word.
pub(crate) fn word(answer: &Value, as_json: bool) {
    if as_json { json(answer) } else { data(&printable(&plain(answer))) }
}

/// Prints the answer of a low-level `flow` subcommand: its outcome, and then one line for each field.
pub(crate) fn step(answer: &Value, as_json: bool) {
    if as_json {
        return json(answer);
    }

    // An answer of the form `{"outcome_name": {...}}` is a serialised enum variant.
    let tagged = answer.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
    let (outcome, fields) = match tagged {
        Some((outcome, fields)) if fields.is_object() => (outcome.as_str(), fields),
        _ => ("", answer),
    };
    let Some(fields) = fields.as_object() else { return word(answer, false) };
    let mut table = Table::of_pairs();
    if !outcome.is_empty() {
        table.row(["outcome", outcome]);
    }
    for (name, value) in fields {
        table.row([name.as_str(), &plain(value)]);
    }
    data(&table.to_string());
}

/// Shows what became of a signal.
pub(crate) fn delivered(answer: &SignalOutcome, as_json: bool) {
    let fields: [&dyn Display; 2] = match answer {
        SignalOutcome::Accepted { signal_id, effect } => [signal_id, &effect.as_str()],
        SignalOutcome::Duplicate { existing_signal_id } => [&"duplicate", existing_signal_id],
    };
    outcome(&json!(answer), &fields, as_json);
}

/// Writes a line that is no data to the standard error output.
pub fn note(line: &str) {
    if !is_collected(Line::Note, line) {
        drop(writeln!(std::io::stderr().lock(), "{line}"));
    }
}

/// Writes a warning, whose text may come from outside, to the standard error output.
pub(crate) fn warn(text: &str) {
    note(&format!("warning: {}", printable(text)));
}

/// Shows progress. Without a terminal it writes a note, unless a program reads the notes.
pub(crate) fn advance(text: &str, as_json: bool) {
    if progress::is_shown() {
        progress::show(text);
    } else if !as_json {
        note(text);
    }
}

/// A value as people read it: no quotes, nothing for null.
pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Asks a question at the terminal. Returns false without one.
pub(crate) fn is_confirmed(question: &str) -> bool {
    let input = std::io::stdin();
    std::io::IsTerminal::is_terminal(&input) && is_answered_yes(question, &mut |answer| input.read_line(answer))
}

/// Asks a question, and reads the answer with `read_line`.
pub(crate) fn is_answered_yes(question: &str, read_line: &mut dyn FnMut(&mut String) -> io::Result<usize>) -> bool {
    note(&format!("{question} [y/N]"));
    let mut answer = String::new();
    read_line(&mut answer).is_ok() && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes")
}

impl Table {
    /// Prints a table with headings, or the note if it has no other rows.
    pub(crate) fn show_or(&self, if_empty: &str) {
        if self.has_rows() { data(&self.to_string()) } else { note(if_empty) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_is_not_told_anything() {
        assert_eq!(printable("päyload\u{1b}[2J\n"), "päyload\\u{1b}[2J\\n");
    }
}
