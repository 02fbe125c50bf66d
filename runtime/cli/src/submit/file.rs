//! `leasehold submit --file`: checks a whole file, and gives each of its rows an idempotency key.
//!
//! The checked rows wait in a temporary file. So memory stays bounded, a pipe can be checked first too, and a change of
//! the original cannot slip in between the check and the submit.

use crate::error::{CliError, invalid};
use crate::rows::{Layout, unbuffered};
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
    /// Submit an execution for each row of a file of JSON Lines or CSV; `-` is the standard input.
    /// The same command is safe to repeat for 7 days.
    #[arg(long, conflicts_with_all = ["payload", "payload_file", "wait", "singleton", "replacing", "debounce", "ordered_by"])]
    pub file: Option<PathBuf>,
    /// Check --file and print its payloads, but submit nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// The column or member that identifies a row of --file, so that a changed file is safe to submit too.
    #[arg(long, value_name = "NAME")]
    key_field: Option<String>,
    #[command(flatten)]
    layout: Layout,
}

/// A row that has passed the check.
#[derive(Deserialize, Serialize)]
pub(super) struct Row {
    pub line: u64,
    /// The end of its idempotency key: its number, or the value of `--key-field`.
    pub key: String,
    pub payload: String,
}

/// The rows of a file that has no fault.
pub(super) struct Checked {
    pub count: u64,
    /// The beginning of each idempotency key.
    pub prefix: String,
    rows: io::Lines<BufReader<File>>,
}

impl FileArgs {
    /// Reads the whole file, if one is given. `name` is the value of `--idempotency-key`.
    pub fn check(&self, kind: &str, name: Option<&str>) -> Result<Option<Checked>, CliError> {
        match &self.file {
            Some(path) => self.read(path, kind, name).map(Some),
            // Clap waives `requires` where the required option conflicts with a given one, such as `--payload`.
            None if self.dry_run || self.key_field.is_some() || self.layout != Layout::default() => {
                Err(invalid("--file", "it is missing, but --dry-run or another of its options is given"))
            }
            None => Ok(None),
        }
    }

    fn read(&self, path: &Path, kind: &str, name: Option<&str>) -> Result<Checked, CliError> {
        if name.is_some_and(|name| name.trim().is_empty()) {
            return Err(invalid("--idempotency-key", "it is empty"));
        }
        // The keys of singletons, replacements and debounces begin with the bare kind.
        let prefix = format!("file:{}", name.unwrap_or(kind));
        let has_digest = name.is_none() && self.key_field.is_none();
        let room = KIND_BYTES_MAX.saturating_sub(prefix.len() + usize::from(has_digest) * DIGEST_BYTES + 1);
        let mut copy = BufWriter::new(tempfile::tempfile().map_err(unbuffered)?);
        let (mut count, mut digest) = (0_u64, Sha256::new());
        let read = self.layout.read(path, &mut *payload::open(path)?, &mut |line, payload| {
            count += 1;
            if count.is_multiple_of(1000) {
                progress::show(&format!("checked {count} rows"));
            }
            digest.update(payload);
            digest.update("\n");
            let key = self.key_field.as_ref().map_or_else(|| Ok(count.to_string()), |name| key(payload, name))?;
            if key.len() > room {
                return Err(format!("its key has {} bytes, but only {room} fit after `{}`", key.len(), shown(&prefix)));
            }
            let written = serde_json::to_writer(&mut copy, &Row { line, key, payload: payload.to_owned() });
            written
                .map_err(io::Error::from)
                .and_then(|()| writeln!(copy))
                .map_err(|error| unbuffered(error).to_string())
        });
        read.map_err(|fault| CliError::Failed(format!("nothing was submitted: {}: {fault}", path.display())))?;
        copy.rewind().map_err(unbuffered)?;
        let file = copy.into_inner().map_err(|error| unbuffered(error.into_error()))?;
        let digest = digest.finalize().iter().fold(0, |all, byte| (all << 8) | u128::from(*byte));
        let prefix = if has_digest { format!("{prefix}:{digest:032x}") } else { prefix };
        Ok(Checked { count, prefix, rows: BufReader::new(file).lines() })
    }
}

impl Checked {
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
fn key(payload: &str, name: &str) -> Result<String, String> {
    let members: BTreeMap<String, &RawValue> =
        serde_json::from_str(payload).map_err(|_| "--key-field needs a JSON object")?;
    let Some(json) = members.get(name).map(|json| json.get()) else {
        let known: Vec<_> = members.keys().map(String::as_str).collect();
        return Err(format!("--key-field: {}", unknown("field", name, &known)));
    };
    let is_number = json.starts_with(|c: char| c == '-' || c.is_ascii_digit());
    let key = if is_number { Some(json.to_owned()) } else { serde_json::from_str::<String>(json).ok() };
    key.filter(|key| !key.is_empty() && !key.contains(char::is_control))
        .ok_or_else(|| format!("its key is {}; give a number, or one line of text", shown(json)))
}
