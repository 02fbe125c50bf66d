//! Reads a store's password and certificates from files or from a command, so that they can be rotated without a
//! restart.
//!
//! A store reads its password and its certificates for each new connection.
//! An error is an [`Obstacle`], a problem with its fix. It never holds a secret, a command or a command's output.

use crate::{Clock as _, Obstacle, SystemClock};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::process::Command;
use tokio::sync::Mutex;

/// The longest time that a password command may run.
const COMMAND_MAX: Duration = Duration::from_secs(10);

/// Connections made within this time share one run of the command.
const SHARED_FOR: Duration = Duration::from_secs(10);

/// The place from which the password is read.
enum Source {
    File(PathBuf),
    /// A shell command that prints the password.
    Command(String),
}

/// The source of a store's password, and the outcome of the last login.
#[derive(Default)]
pub struct Credentials {
    source: Option<Source>,
    /// The command's last output, and the time at which it becomes stale.
    printed: Mutex<Option<(String, Duration)>>,
    /// True if the last login failed for a reason that an operator must fix.
    refused: AtomicBool,
    clock: SystemClock,
}

impl Credentials {
    /// Takes the values of the URL parameters `password_file` and `password_command`.
    ///
    /// Both override the password in the URL. The file has one line, and is read for each new connection. The command
    /// runs with `/bin/sh` and a timeout of 10 s. Its output is used for 10 s, or until the database rejects it.
    pub fn new(file: Option<String>, command: Option<String>) -> Result<Self, Obstacle> {
        if file.is_some() && command.is_some() {
            return Err(Obstacle::new("The store's URL has both password_file and password_command", "Remove one"));
        }
        let source = file.map(|path| Source::File(path.into())).or(command.map(Source::Command));
        Ok(Self { source, ..Self::default() })
    }

    /// Returns the current password, or none if the URL names no file or command.
    pub async fn password(&self) -> Result<Option<String>, Obstacle> {
        match &self.source {
            None => Ok(None),
            Some(Source::File(path)) => one_line("password_file", &read_text("password_file", path).await?).map(Some),
            Some(Source::Command(command)) => {
                // The lock is held while the command runs, so that concurrent connections share one run.
                let mut printed = self.printed.lock().await;
                printed.take_if(|(_, stale_at)| self.are_refused() || *stale_at <= self.clock.monotonic());
                if printed.is_none() {
                    let password = one_line("password_command", &run(command).await?)?;
                    *printed = Some((password, self.clock.monotonic() + SHARED_FOR));
                }
                Ok(printed.as_ref().map(|(password, _)| password.clone()))
            }
        }
    }

    /// Returns true if the last login failed for a reason that needs a person.
    pub fn are_refused(&self) -> bool {
        self.refused.load(Relaxed)
    }

    /// Records the outcome of a login. Returns true if it differs from the last one.
    pub fn set_refused(&self, refused: bool) -> bool {
        self.refused.swap(refused, Relaxed) != refused
    }
}

/// Reads the certificates or the key that a URL parameter names.
pub async fn read_pem(parameter: &str, path: &Path) -> Result<Vec<u8>, Obstacle> {
    let text = read_text(parameter, path).await?;
    // The second and third texts mark an encrypted key in PKCS #8 and in the older OpenSSL format.
    if !text.contains("-----BEGIN ") || text.contains("ENCRYPTED PRIVATE KEY") || text.contains("4,ENCRYPTED") {
        return Err(Obstacle::new(
            format!("The store's {parameter} {} is not an unencrypted PEM file", path.display()),
            "Convert it with `openssl x509` or `openssl pkey`",
        ));
    }
    Ok(text.into_bytes())
}

async fn read_text(parameter: &str, path: &Path) -> Result<String, Obstacle> {
    let unreadable = |why: String, fix| {
        Obstacle::new(format!("The store's {parameter} {} cannot be read: {why}", path.display()), fix)
    };
    let bytes = tokio::fs::read(path).await;
    let bytes = bytes.map_err(|error| unreadable(error.to_string(), "Check the path and the file's permissions"))?;
    decode(&bytes)
        .ok_or_else(|| unreadable("it is not text".to_owned(), "Save a password as UTF-8, a certificate or key as PEM"))
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark.
fn decode(bytes: &[u8]) -> Option<String> {
    // Decodes UTF-16. `unit` gives the byte order, and an odd number of bytes is invalid.
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| match bytes.as_chunks() {
        (pairs, []) => char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok(),
        _ => None,
    };
    match bytes {
        [0xFF, 0xFE, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => wide(rest, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    }
}

/// Returns the password without surrounding line breaks. Fails unless the text is exactly one line that is not empty.
fn one_line(parameter: &str, text: &str) -> Result<String, Obstacle> {
    let line = text.trim_matches(['\r', '\n']);
    if line.is_empty() || line.contains(['\r', '\n', '\0']) {
        return Err(Obstacle::new(
            format!("The store's {parameter} does not provide exactly one line"),
            "Make it provide only the password",
        ));
    }
    Ok(line.to_owned())
}

/// Runs the password command, and returns what it has printed.
async fn run(script: &str) -> Result<String, Obstacle> {
    let failed = |how: String| {
        Obstacle::new(format!("The store's password_command {how}"), "Run it by hand as the same user to see why")
    };

    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(COMMAND_MAX, command.output())
        .await
        .map_err(|_| failed(format!("did not finish within {COMMAND_MAX:?}")))?
        .map_err(|error| failed(format!("cannot be started: {error}")))?;

    if !output.status.success() {
        return Err(failed(format!("ended with {}", output.status)));
    }
    decode(&output.stdout).ok_or_else(|| failed("did not print text".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_read_as_editors_save_it() {
        for saved in [&b"a b"[..], b"a b\n", b"\xEF\xBB\xBFa b\r\n", b"\xFF\xFEa\0 \0b\0\r\0\n\0", b"\xFE\xFF\0a\0 \0b"]
        {
            assert_eq!(one_line("file", &decode(saved).unwrap()).unwrap(), "a b");
        }
    }

    #[tokio::test]
    async fn a_failed_command_is_reported_without_its_text_or_output() {
        for (command, cause) in [
            ("echo secret; echo secret >&2; exit 3", "exit status: 3"),
            ("echo secret; echo secret", "exactly one line"),
            ("true secret", "exactly one line"),
        ] {
            let credentials = Credentials::new(None, Some(command.to_owned())).unwrap();
            let message = credentials.password().await.unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("secret"), "{message}");
        }
    }
}
