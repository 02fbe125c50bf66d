//! Defines the codec settings that a profile stores: its encryption keys, and its folder for large values.
//!
//! The settings only name the files that contain the keys. So no key appears on a command line or in the profiles file.

use crate::error::{CliError, invalid};
use leasehold_sdk::codec::{Codec, Encryption, Folder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf, absolute};

const KEY_OPTION: &str = "--codec-key-file";

/// The most bytes of a key's file that are read.
const FILE_BYTES_MAX: u64 = 1024;

/// The longest name of a key. A longer text may be a key itself, so it is never shown.
const NAME_BYTES_MAX: usize = 32;

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    /// The name of the key that encrypts new values.
    pub current: Option<String>,
    /// The folder to which large values are moved.
    pub folder: Option<PathBuf>,
    /// The file of each key, by the key's name.
    #[serde(default)]
    pub key_files: BTreeMap<String, PathBuf>,
}

impl Settings {
    /// Reads the options of `profile add`, and checks that they give a working codec. The first `NAME=FILE` is the
    /// current key. Returns `None` if there are no such options.
    pub fn of(keys: &[String], folder: Option<&Path>) -> Result<Option<Self>, CliError> {
        let mut settings = Self::default();
        for given in keys {
            let (name, file) = given.split_once('=').ok_or_else(|| invalid(KEY_OPTION, "expected NAME=FILE"))?;
            let file = absolute(file).map_err(|error| invalid(KEY_OPTION, error))?;
            settings.current.get_or_insert_with(|| name.to_owned());
            if settings.key_files.insert(name.to_owned(), file).is_some() {
                return Err(invalid(KEY_OPTION, "two keys have the same name; use a unique name for each"));
            }
        }
        if let Some(folder) = folder {
            if !folder.is_dir() {
                return Err(invalid("--codec-folder", format!("{} is not a directory", folder.display())));
            }
            settings.folder = Some(absolute(folder).map_err(|error| invalid("--codec-folder", error))?);
        }
        settings.open()?;
        Ok((folder.is_some() || !keys.is_empty()).then_some(settings))
    }

    /// Reads the keys and returns the codec. No error shows a key file's path, because the user may have passed the key
    /// itself by mistake.
    pub fn open(&self) -> Result<Codec, CliError> {
        let mut codec = Codec::new();
        if self.current.is_some() || !self.key_files.is_empty() {
            let mut keys = Vec::new();
            for (name, file) in &self.key_files {
                if name.len() > NAME_BYTES_MAX {
                    return Err(invalid(KEY_OPTION, format!("a key name is limited to {NAME_BYTES_MAX} bytes")));
                }
                let failed = |cause| CliError::Failed(format!("the key file for {name:?} cannot be read: {cause}"));
                keys.push((name.as_str(), read_key(file).map_err(failed)?));
            }
            let keys = keys.iter().map(|(name, key)| (*name, key.as_str()));
            codec = codec.layer(Encryption::new(keys, self.current.as_deref().unwrap_or_default())?);
        }
        Ok(match &self.folder {
            Some(folder) => codec.store(Folder::new(folder)),
            None => codec,
        })
    }
}

fn read_key(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| error.to_string())?;
    leasehold_input::text(&bytes).map(Into::into).map_err(|error| error.to_string())
}
