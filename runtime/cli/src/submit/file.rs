//! `leasehold submit --file`: checks a whole file, and gives each of its rows an idempotency key.
//!
//! The checked rows wait in a temporary file. So they take no memory, a pipe can be checked first too, and a change of
//! the original cannot slip in between the check and the submit.

use crate::error::{CliError, invalid};
use crate::rows::{self, Layout, unbuffered};
use crate::{output, payload, progress};
use clap::Args;
use leasehold_core::command::KIND_BYTES_MAX;
use leasehold_input::{shown, unknown};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, Write};
use std::path::{Path, PathBuf};

/// The bytes that the digest of the payloads adds to a key: a colon and 32 hexadecimal digits.
const DIGEST_BYTES: usize = 33;

#[derive(Args, Debug)]
#[group(skip)]
pub(super) struct FileArgs {
    /// Submit one execution for each row of a JSON Lines or CSV file, or of stdin with `-`. Running the same command
    /// again within 7 days does not create duplicates.
    ///
    /// The whole file is checked first, and nothing is submitted if any line is invalid. The command needs space in
    /// `TMPDIR` for a copy of the rows. Your options apply to every row, and the rows run in no particular order.
    ///
    /// Each JSON line is used as the payload unchanged. Each CSV row becomes an object, with the column headers as
    /// field names. CSV cells are strings, and only whitespace outside quotes is trimmed. Remove any rows that contain
    /// units or totals instead of data.
    ///
    /// Each row gets an idempotency key, which lasts for 7 days unless the policy sets `dedup_window_ms`. By default
    /// the key consists of the kind, a digest of all payloads and the row number, so changing any row submits all rows
    /// again. If the file will change, use --key-field or --key-content from the very first submit, because switching
    /// later gives the rows new keys. If the keys have changed since you last submitted a file with that name, the
    /// command asks you to confirm, and a script needs --yes. It keeps that record in `~/.local/state/leasehold`, so it
    /// cannot notice a change on another machine or in piped input.
    ///
    /// With --idempotency-key NAME, the name replaces the kind in each key, so a new name submits the same rows again.
    /// Without --key-field or --key-content, the key is then `file:NAME:NUMBER`: add rows only at the end of the file,
    /// because the command stops when it finds a moved or changed row.
    ///
    /// A row is skipped if its key was already used with a different payload, lane or policy. The command lists the
    /// first ten such rows, and exits with code 1.
    #[arg(long, conflicts_with_all = ["payload", "payload_file", "wait", "singleton", "replacing", "debounce", "ordered_by"])]
    pub file: Option<PathBuf>,
    /// Check --file and print its payloads, without submitting them. Does not need a server.
    #[arg(long)]
    pub dry_run: bool,
    /// The column or JSON field that identifies each row of --file, so that you can submit a changed file without
    /// creating duplicates.
    ///
    /// The row's idempotency key is `file:KIND:VALUE`. Two different rows with the same value are an error.
    #[arg(long, value_name = "NAME")]
    key_field: Option<String>,
    /// Identify each row of --file by its content, so that a changed file submits only its new and changed rows.
    ///
    /// Identical rows become separate executions. If you change the columns, every row is submitted again.
    #[arg(long, conflicts_with = "key_field")]
    key_content: bool,
    #[command(flatten)]
    layout: Layout,
}

/// A row that has passed the check.
#[derive(Deserialize, Serialize)]
pub(super) struct Row {
    pub line: u64,
    /// The end of its idempotency key: its number, its digest, or the value of `--key-field`.
    pub key: String,
    pub payload: String,
}

/// The rows of a file that has no fault.
pub(super) struct Checked {
    pub count: u64,
    /// The beginning of each idempotency key.
    pub prefix: String,
    /// The names of the columns of CSV.
    pub columns: Vec<String>,
    pub key: RowKey,
    rows: io::Lines<BufReader<File>>,
}

/// The part of a row that identifies it.
#[derive(PartialEq, Eq)]
pub(super) enum RowKey {
    Number,
    Content,
    Field(String),
}

/// The rows that were read so far, as far as their keys need them.
#[derive(Default)]
struct Seen {
    count: u64,
    /// The number of rows with each digest.
    contents: BTreeMap<u128, u64>,
    /// The line and the digest of the first row with each value, by the digest of that value.
    fields: BTreeMap<u128, (u64, u128)>,
}

impl Seen {
    /// Returns the end of a row's idempotency key.
    fn add(&mut self, row: &rows::Row<'_>, by: &RowKey) -> Result<String, String> {
        self.count += 1;
        match by {
            RowKey::Number => Ok(self.count.to_string()),
            RowKey::Content => {
                let content = digest(row.identity);

                // Number identical rows, so that each gets its own key.
                let equal = self.contents.entry(content).or_default();
                *equal += 1;
                Ok(format!("{content:032x}.{equal}"))
            }
            RowKey::Field(name) => {
                let value = field(row.payload, name)?;
                let content = digest(row.identity);
                let (line, first) = *self.fields.entry(digest(&value)).or_insert((row.line, content));
                if first != content {
                    return Err(format!(
                        "line {line} has the key `{}` too; choose a unique --key-field",
                        shown(&value)
                    ));
                }
                Ok(value)
            }
        }
    }
}

pub(super) fn digest(text: &str) -> u128 {
    shortened(&Sha256::digest(text))
}

/// Keeps the last 128 bits of a digest.
fn shortened(digest: &[u8]) -> u128 {
    digest.iter().fold(0, |all, byte| (all << 8) | u128::from(*byte))
}

impl FileArgs {
    /// Reads the whole file, if one is given. `name` is the value of `--idempotency-key`, and
    /// `bytes_max` the limit of a payload.
    pub fn check(&self, kind: &str, name: Option<&str>, bytes_max: usize) -> Result<Option<Checked>, CliError> {
        match &self.file {
            Some(path) => self.read(path, kind, name, bytes_max).map(Some),
            // Clap waives `requires` where the required option conflicts with a given one, such as `--payload`.
            None if self.dry_run || self.key() != RowKey::Number || self.layout != Layout::default() => {
                Err(invalid("--file", "this option is required with --dry-run and the other file options"))
            }
            None => Ok(None),
        }
    }

    fn key(&self) -> RowKey {
        let other = if self.key_content { RowKey::Content } else { RowKey::Number };
        self.key_field.clone().map_or(other, RowKey::Field)
    }

    fn read(&self, path: &Path, kind: &str, name: Option<&str>, bytes_max: usize) -> Result<Checked, CliError> {
        if name.is_some_and(|name| name.trim().is_empty()) {
            return Err(invalid("--idempotency-key", "the key must not be empty"));
        }

        // `file:` keeps these keys apart from those of `--singleton`, `--replacing` and `--debounce`, which begin with
        // the kind.
        let prefix = format!("file:{}", name.unwrap_or(kind));
        let by = self.key();

        // By default the prefix also gets a digest of all payloads. `room` is the length left for the row's own part of
        // the key, after a colon.
        let has_digest = name.is_none() && by == RowKey::Number;
        let room = KIND_BYTES_MAX.saturating_sub(prefix.len() + usize::from(has_digest) * DIGEST_BYTES + 1);

        let mut copy = BufWriter::new(tempfile::tempfile().map_err(unbuffered)?);
        let mut seen = Seen::default();
        let mut digest = Sha256::new();
        let read = self.layout.read(path, &mut *payload::open(path)?, bytes_max, &mut |row| {
            let key = seen.add(row, &by)?;
            if seen.count.is_multiple_of(1000) {
                progress::show(&format!("checked {} rows", seen.count));
            }
            digest.update(row.identity);
            digest.update("\n");
            if key.len() > room {
                return Err(format!(
                    "the row's key has {} bytes, but only {room} fit after the prefix `{}`; use a shorter key",
                    key.len(),
                    shown(&prefix)
                ));
            }
            let written =
                serde_json::to_writer(&mut copy, &Row { line: row.line, key, payload: row.payload.to_owned() });
            written
                .map_err(io::Error::from)
                .and_then(|()| writeln!(copy))
                .map_err(|error| unbuffered(error).to_string())
        });
        let columns =
            read.map_err(|fault| CliError::Failed(format!("nothing was submitted: {}: {fault}", path.display())))?;

        copy.rewind().map_err(unbuffered)?;
        let file = copy.into_inner().map_err(|error| unbuffered(error.into_error()))?;
        let digest = shortened(&digest.finalize());
        let prefix = if has_digest { format!("{prefix}:{digest:032x}") } else { prefix };
        Ok(Checked { count: seen.count, prefix, columns, key: by, rows: BufReader::new(file).lines() })
    }
}

impl Checked {
    /// Describes how the keys are computed. If two files have the same description, their equal rows have equal keys.
    pub fn keying(&self) -> String {
        match &self.key {
            RowKey::Number => self.prefix.clone(),
            RowKey::Content => format!("{} by the content of {:?}", self.prefix, self.columns),
            RowKey::Field(name) => format!("{} by the field {name}", self.prefix),
        }
    }

    /// Shows the names of the columns, while there is still time to interrupt.
    pub fn show_columns(&self) {
        if !self.columns.is_empty() {
            output::note(&output::printable(&format!("columns: {}", self.columns.join(", "))));
        }
    }

    /// Returns the next row.
    pub fn row(&mut self) -> Result<Option<Row>, CliError> {
        self.rows.next().map(|line| Ok(serde_json::from_str(&line?)?)).transpose().map_err(unbuffered)
    }

    /// Prints the payloads as JSON Lines.
    pub fn print(mut self) -> Result<(), CliError> {
        while let Some(row) = self.row()?.filter(|_| !output::is_closed()) {
            output::data(&row.payload);
        }
        Ok(())
    }
}

/// Returns the text or the digits of a payload's member.
fn field(payload: &str, name: &str) -> Result<String, String> {
    let members: BTreeMap<String, &RawValue> =
        serde_json::from_str(payload).map_err(|_| "--key-field needs a JSON object")?;
    let Some(json) = members.get(name).map(|json| json.get()) else {
        let known: Vec<_> = members.keys().map(String::as_str).collect();
        return Err(format!("--key-field: {}", unknown("field", name, &known)));
    };
    let is_number = json.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    let key = if is_number { Some(json.to_owned()) } else { serde_json::from_str::<String>(json).ok() };
    key.filter(|key| !key.is_empty() && !key.contains(char::is_control))
        .ok_or_else(|| format!("the row's key is {}; expected a number, or one non-empty line of text", shown(json)))
}
