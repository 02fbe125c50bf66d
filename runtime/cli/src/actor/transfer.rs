//! `leasehold actor export` and `import`: states as JSON Lines.
//!
//! An import checks all lines first, and keeps them in a temporary file. So memory stays bounded, a pipe can be checked
//! too, and the original cannot change between the check and the import.
//!
//! An export writes terminal control characters as JSON escapes, such as `\u009b`.

use super::keys::NAMED_MAX;
use crate::connection::Connection;
use crate::error::CliError;
use crate::refusal::ClientError;
use crate::rows::{self, Layout, unbuffered};
use crate::server::Server;
use crate::{json_escape, output, payload, progress};
use clap::Args;
use encoding_rs::Encoding;
use leasehold_contract::{ExportActors, ExportedActor, ImportActors, JsonText, Streams, TRANSFER_BYTES};
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::ids::Namespace;
use leasehold_core::mailbox::STATE_BYTES_MAX;
use serde::Serialize;
use serde_json::json;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};
use std::path::PathBuf;

/// The most states in one call to the server. Each call makes one entry in the audit log.
const CALL_ITEMS: usize = 2000;

/// The states between two lines of progress in a log.
const NOTE_EVERY: u64 = 10_000;

#[derive(Args, Debug)]
pub(super) struct Export {
    /// Only actors of this name.
    name: Option<String>,
    /// Only actors whose key starts with this prefix.
    #[arg(long)]
    prefix: Option<String>,
    /// Only this namespace.
    #[arg(long)]
    namespace: Option<Namespace>,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Args, Debug)]
pub(super) struct Import {
    /// A file written by `actor export`, or `-` for stdin. The command needs space in `TMPDIR` for a copy.
    file: PathBuf,
    /// Replace stored states that differ from the file, unless a method has started working on them.
    #[arg(long)]
    overwrite: bool,
    /// Compare the file with the stored states, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Import the states into this namespace. All states in the file must come from a single namespace.
    #[arg(long)]
    namespace: Option<Namespace>,
    /// The encoding of the file if it is not UTF-8 and has no byte-order mark, such as windows-1252.
    #[arg(long, value_name = "NAME", value_parser = rows::encoding)]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    pub connection: Connection,
}

/// Shows progress after the count has grown from `before` to `now`. Without a live progress line, it prints only once
/// in [`NOTE_EVERY`] states.
fn advance(before: u64, now: u64, text: &str, as_json: bool) {
    if progress::is_shown() || before / NOTE_EVERY < now / NOTE_EVERY {
        output::advance(text, as_json);
    }
}

impl Export {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let as_json = self.connection.json;
        let mut args = ExportActors::default();
        args.name.clone_from(&self.name);
        args.prefix.clone_from(&self.prefix);
        args.namespace.clone_from(&self.namespace);

        let mut count = 0;
        // Counts what the export leaves out, for the warning at the end.
        let mut left = [("reminders", 0), ("open messages", 0), ("pauses", 0)];
        loop {
            let page = server.ask(server.patient().export_actors(args.clone())).await.inspect_err(|_| {
                if count > 0 && !as_json {
                    output::note(&format!("the export is incomplete: it stopped after {count} states"));
                }
            })?;

            for item in &page.items {
                let line = serde_json::to_string(item).map_err(|error| ClientError::Garbled(error.to_string()))?;
                output::data(&json_escape::escape(&line));
            }
            if output::is_closed() {
                return Ok(());
            }

            for ((_, sum), more) in left.iter_mut().zip([page.reminders, page.messages, page.pauses]) {
                *sum += more;
            }
            let before = count;
            count += page.items.len() as u64;
            args.cursor = page.next;
            if args.cursor.is_none() {
                break;
            }
            advance(before, count, &format!("exported so far: {count}"), as_json);
        }

        if as_json {
            let [reminders, messages, pauses] = left.map(|(_, sum)| sum);
            let report = json!({"exported": count, "reminders": reminders, "messages": messages, "pauses": pauses});
            output::note(&report.to_string());
            return Ok(());
        }

        output::note(&format!("exported states: {count}"));
        let left: Vec<_> =
            left.iter().filter(|(_, sum)| *sum > 0).map(|(what, sum)| format!("{what} ({sum})")).collect();
        if !left.is_empty() {
            output::warn(&format!("an export contains only states; it leaves out {}", left.join(", ")));
        }
        Ok(())
    }
}

/// The outcome of an import.
#[derive(Default, Serialize)]
struct Report {
    dry_run: bool,
    created: u64,
    replaced: u64,
    unchanged: u64,
    refused: u64,
    /// The first refusals, each with its line.
    examples: Vec<String>,
    /// True if a state was refused because a different one is stored.
    #[serde(skip)]
    has_differing: bool,
}

impl Report {
    const fn count(&self) -> u64 {
        self.created + self.replaced + self.unchanged + self.refused
    }
}

/// The lines of the temporary copy. Each begins with its line number in the original file, and a space.
type Checked = io::Lines<BufReader<File>>;

/// Parses one line. The check and the import must agree, or a bad line would leave the file partly imported.
fn parse_line(line: &str) -> Result<ExportedActor, String> {
    if !line.starts_with('{') {
        return Err("expected an object with `name`, `key`, `schema` and `state`".to_owned());
    }

    // The escapes of an export must not push a state over the size limit.
    let shorter = (line.len() > STATE_BYTES_MAX).then(|| json_escape::unescape(line));
    leasehold_input::from_json(shorter.as_deref().unwrap_or(line).as_bytes()).map_err(|error| error.to_string())
}

impl Import {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let as_json = self.connection.json;
        let (mut lines, all) = self.check()?;
        let mut report = Report { dry_run: self.dry_run, ..Report::default() };
        loop {
            let (numbers, args) = self.next_call(&mut lines).map_err(unbuffered)?;
            if numbers.is_empty() {
                return self.finish(&report);
            }

            let before = report.count();
            let imported = server.ask(server.patient().import_actors(args)).await.inspect_err(|_| {
                if before > 0 && !as_json && !self.dry_run {
                    output::note(&format!(
                        "the import stopped after {before} of {all} states; run the same command again to continue"
                    ));
                }
            })?;

            report.created += imported.created;
            report.replaced += imported.replaced;
            report.unchanged += imported.unchanged;
            report.refused += imported.refused.len() as u64;
            report.has_differing |= imported.refused.iter().any(|one| one.differs);
            for one in imported.refused.iter().take(NAMED_MAX - report.examples.len()) {
                let unknown = || ClientError::Garbled("it rejects an item that was not sent".to_owned());
                let line = numbers.get(one.index as usize).ok_or_else(unknown)?;
                report.examples.push(format!("line {line}: {}", one.reason));
            }
            advance(before, report.count(), &format!("{} of {all} states", report.count()), as_json);
        }
    }

    /// Validates the whole file, and copies it to a temporary one. Returns the lines of that copy, and their number.
    fn check(&self) -> Result<(Checked, u64), CliError> {
        let mut copy = BufWriter::new(tempfile::tempfile().map_err(unbuffered)?);
        let mut count = 0_u64;
        let mut first_namespace = None;

        let mut source = payload::open(&self.file)?;
        let bytes_max = self.connection.bytes_max(PAYLOAD_BYTES_MAX);
        let read = Layout::json_lines(self.encoding).read(&self.file, &mut *source, bytes_max, &mut |row| {
            let line = row.payload;
            let mut item = parse_line(line)?;
            if self.namespace.is_some() {
                if *first_namespace.get_or_insert_with(|| item.namespace.clone()) != item.namespace {
                    return Err("this state's namespace differs from the first state's; \
                        omit --namespace, or import one namespace at a time"
                        .to_owned());
                }
                item.namespace.clone_from(&self.namespace);
            }
            // A codec with a folder stores large states there, so the engine's size limit does not apply to them. Check
            // an empty object instead. The copy still gets the original line.
            if let Some(empty) =
                JsonText::new("{}").filter(|_| self.connection.has_folder() && item.state.bytes().starts_with(b"{"))
            {
                item.state = empty;
            }

            item.checked()?;
            count += 1;
            if count.is_multiple_of(1000) {
                progress::show(&format!("checked {count} lines"));
            }
            writeln!(copy, "{} {line}", row.line).map_err(|error| unbuffered(error).to_string())
        });
        read.map_err(|fault| CliError::Failed(format!("nothing was imported: {}: {fault}", self.file.display())))?;

        copy.rewind().map_err(unbuffered)?;
        let file = copy.into_inner().map_err(|error| unbuffered(error.into_error()))?;
        Ok((BufReader::new(file).lines(), count))
    }

    /// Returns the next states, with the numbers of their lines.
    fn next_call(&self, lines: &mut Checked) -> io::Result<(Vec<String>, ImportActors)> {
        let mut args = ImportActors::default();
        args.overwrite = self.overwrite;
        args.dry_run = self.dry_run;
        let mut numbers = Vec::new();
        let mut bytes = 0;
        while numbers.len() < CALL_ITEMS && bytes < TRANSFER_BYTES {
            let Some(line) = lines.next().transpose()? else { break };
            let (number, json) = line.split_once(' ').ok_or(io::ErrorKind::InvalidData)?;
            let mut item = parse_line(json).map_err(io::Error::other)?;
            item.namespace = self.namespace.clone().or(item.namespace);
            bytes += json.len();
            numbers.push(number.to_owned());
            args.items.push(item);
        }
        Ok((numbers, args))
    }

    fn finish(&self, report: &Report) -> Result<(), CliError> {
        let Report { created, replaced, unchanged, refused, .. } = report;
        if !self.connection.json {
            report.examples.iter().for_each(|example| output::note(&output::printable(example)));
        }
        let dry = if self.dry_run { "dry run: " } else { "" };
        let counts = format!("{dry}{created} created, {replaced} replaced, {unchanged} unchanged, {refused} refused");
        output::outcome(&json!(report), &[&counts], self.connection.json);
        if *refused == 0 {
            return Ok(());
        }
        let remedy = if report.has_differing { "; add --overwrite to replace states that differ" } else { "" };
        Err(CliError::Failed(format!("{refused} of {} states were refused{remedy}", report.count())))
    }
}
