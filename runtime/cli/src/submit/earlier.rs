//! Detects that a file has changed since this user last submitted it, in a way that would run its old rows again.
//!
//! The server knows only the idempotency keys of single rows. So for each file name, a small local file records how the
//! keys were computed (see `Checked::keying`).

use super::SubmitArgs;
use super::file::{Checked, digest};
use crate::error::CliError;
use crate::profile;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

const REMEDY: &str = "if a file will change, use --key-content or --key-field from its first submission";

/// The record of the last submit of one file name.
pub(super) struct Earlier {
    name: String,
    record: PathBuf,
}

impl Earlier {
    /// Returns the record for this file name, server, namespace and kind.
    ///
    /// Returns `None` for a pipe, which has no name. Also returns `None` with `--idempotency-key`, because choosing a
    /// new key is the intended way to submit rows again.
    pub fn of(args: &SubmitArgs, url: &str) -> Option<Self> {
        let file = args.rows.file.as_deref().filter(|_| args.idempotency_key.is_none())?;
        let name = file.file_name().filter(|_| file != Path::new("-") && file.is_file())?.to_string_lossy();
        let target = digest(&[&*name, url, args.namespace(), &args.kind].join("\0"));
        let folder = profile::folder("XDG_STATE_HOME", ".local/state")?.join("files");
        Some(Self { record: folder.join(format!("{target:032x}")), name: name.into_owned() })
    }

    /// Fails if the rows have other keys than last time, unless `--yes` or a person confirms the submit.
    /// If the record cannot be read, returns a warning for the caller to print.
    pub fn compare(&self, args: &SubmitArgs, file: &Checked) -> Result<Option<String>, CliError> {
        match fs::read_to_string(&self.record) {
            Ok(keying) if keying != file.keying() => {}
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Ok(Some(self.trouble(&error))),
            _ => return Ok(None),
        }

        let risk = format!(
            "a file named {} was submitted before with different rows, columns or keys, so any rows that it had \
             then would run again",
            self.name
        );
        let refusal = format!(
            "nothing was submitted, because {risk}; put only the new rows into a file with another name, or pass \
             --yes to submit all rows; {REMEDY}"
        );
        args.connection.confirm(&format!("{risk}. Submit all {} rows?", file.count), refusal).map(|()| None)
    }

    /// Stores how the rows are keyed now. Returns a warning if that fails.
    pub fn store(&self, file: &Checked) -> Option<String> {
        let folder = self.record.parent().map_or(Ok(()), fs::create_dir_all);
        folder.and_then(|()| fs::write(&self.record, file.keying())).err().map(|error| self.trouble(&error))
    }

    fn trouble(&self, error: &io::Error) -> String {
        format!(
            "changes to {} cannot be detected: {}: {error}; set XDG_STATE_HOME to a writable folder",
            self.name,
            self.record.display()
        )
    }
}
