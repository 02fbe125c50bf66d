//! Reads and writes `profiles.toml`.

use crate::codec;
use crate::error::CliError;
use crate::output;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// A saved server: its URL, and the credentials and settings to use with it.
#[derive(Clone, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profile {
    pub url: String,
    pub token: Option<String>,
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub protected: bool,
    pub codec: Option<codec::Settings>,
}

/// The content of the file.
#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profiles {
    pub current: Option<String>,
    #[serde(default)]
    pub profiles: BTreeMap<String, Profile>,
}

/// Returns the path of `profiles.toml`, or `None` if the account has no home directory and no `XDG_CONFIG_HOME`.
pub(super) fn path() -> Option<PathBuf> {
    Some(folder("XDG_CONFIG_HOME", ".config")?.join("profiles.toml"))
}

/// Returns the `leasehold` folder inside the folder that `variable` names, or else inside `~/{default}`.
pub(crate) fn folder(variable: &str, default: &str) -> Option<PathBuf> {
    let given = std::env::var_os(variable).map(PathBuf::from).filter(|folder| folder.is_absolute());
    Some(given.or_else(|| Some(std::env::home_dir()?.join(default)))?.join("leasehold"))
}

impl Profiles {
    /// Reads the file. A missing one is empty.
    pub fn load() -> Result<Self, CliError> {
        // A path that is not accessible counts as missing too. A service often runs with another account's home.
        let Some(path) = path().filter(|path| path.exists()) else { return Ok(Self::default()) };
        let unreadable = |source| CliError::Unreadable { path: path.display().to_string(), source };
        let profiles = Self::parse(&fs::read(&path).map_err(unreadable)?).map_err(|cause| {
            CliError::Failed(format!("{}: {cause}; fix the file, or pass --url to skip it", path.display()))
        })?;
        if is_open_to_others(&path) && profiles.profiles.values().any(|profile| profile.token.is_some()) {
            output::note(&format!(
                "warning: other users can read the tokens in {}; run `chmod 600` on the file",
                path.display()
            ));
        }
        Ok(profiles)
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let text = leasehold_input::text(bytes).map_err(|error| error.to_string())?;
        // The error's own text would quote the line, which may hold a token.
        toml::from_str(&text).map_err(|error| {
            let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
            format!("line {}: {}", before.split('\n').count(), error.message())
        })
    }

    /// Returns a profile, or a refusal that names the others.
    pub fn get(&self, name: &str) -> Result<&Profile, CliError> {
        self.profiles.get(name).ok_or_else(|| {
            let names: Vec<_> = self.profiles.keys().map(String::as_str).collect();
            let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            CliError::Failed(format!(
                "no profile is named {name} (known: {known}); create it with `leasehold profile add`"
            ))
        })
    }

    /// Changes the file as a whole or not at all. A lock keeps two processes from losing a change.
    pub fn change(edit: &mut dyn FnMut(&mut Self) -> Result<(), CliError>) -> Result<(), CliError> {
        let path =
            path().ok_or_else(|| CliError::Failed("no home directory was found; set XDG_CONFIG_HOME".to_owned()))?;
        let unwritable = |error| CliError::Failed(format!("{} cannot be written: {error}", path.display()));
        let _lock = lock(&path).map_err(unwritable)?;
        let mut profiles = Self::load()?;
        edit(&mut profiles)?;
        profiles.save(&path).map_err(unwritable)
    }

    /// Replaces the file atomically with a temporary file, which is created readable only by its owner.
    fn save(&self, path: &Path) -> io::Result<()> {
        // Follow a symbolic link, such as one into a dotfiles repository, instead of replacing it.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let mut file = tempfile::NamedTempFile::new_in(path.parent().ok_or(ErrorKind::NotFound)?)?;
        file.write_all(toml::to_string(self).map_err(io::Error::other)?.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    }
}

fn lock(path: &Path) -> io::Result<File> {
    fs::create_dir_all(path.parent().ok_or(ErrorKind::NotFound)?)?;
    let file = File::create(path.with_extension("lock"))?;
    file.lock()?;
    Ok(file)
}

#[cfg(unix)]
fn is_open_to_others(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata().is_ok_and(|file| file.permissions().mode() & 0o044 != 0)
}

#[cfg(not(unix))]
fn is_open_to_others(_: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_names_its_line_and_quotes_no_token() {
        for wrong in ["token = hunter2", "token = \"hunter2", "tokn = \"hunter2\""] {
            let fault = Profiles::parse(format!("[profiles.a]\nurl = \"u\"\n{wrong}\n").as_bytes()).err().unwrap();
            assert!(fault.starts_with("line 3: ") && !fault.contains("hunter2"), "{fault}");
        }
        let saved = Profiles::parse(b"\xEF\xBB\xBF[profiles.a]\r\nurl = \"u\"\r\n").unwrap();
        assert_eq!(saved.profiles["a"].url, "u");
    }
}
