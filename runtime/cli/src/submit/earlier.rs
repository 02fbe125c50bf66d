//! Notices that a file has changed since this account submitted it, so that its old rows would run again.
//!
//! The server knows only the keys of rows. So a small local file remembers how the rows of each name were keyed.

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
    /// Returns the record of a file for one server, namespace and kind. A pipe has no name, and so none.
    /// A submit under `--idempotency-key` needs none, because a new name is the way to submit rows once more.
    pub fn of(args: &SubmitArgs, url: &str) -> Option<Self> {
        let file = args.rows.file.as_deref().filter(|_| args.idempotency_key.is_none())?;
        let name = file.file_name().filter(|_| file != Path::new("-") && file.is_file())?.to_string_lossy();
        let target = digest(&[&*name, url, args.namespace(), &args.kind].join("\0"));
        let folder = profile::folder("XDG_STATE_HOME", ".local/state")?.join("files");
        Some(Self { record: folder.join(format!("{target:032x}")), name: name.into_owned() })
    }

    /// Fails if the rows have other keys than last time, unless `--yes` or a person confirms the submit.
    /// Returns a warning that is not shown yet.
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
