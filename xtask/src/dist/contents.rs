//! The parts that all packages are made of, and the handling of their files.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use sha2::{Digest, Sha256};
use tempfile::TempDir;

use super::licences;
use super::platform::Platform;
use crate::failure::{During, Outcome};
use crate::package;
use crate::workspace::{Workspace, execute};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");
pub const LICENCE: &str = env!("CARGO_PKG_LICENSE");
pub const SUMMARY: &str = "The server and the command line of Leasehold, a durable execution engine";

const OWN_LICENCES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];

/// The inputs of the packers, and a folder for their work that ends with this value.
pub struct Contents {
    pub platform: Platform,
    /// The git address of the sources that are packed.
    pub repository: String,
    /// The folder of the installed tools. That of `dist` has Python, Node and the root certificates.
    pub tools: PathBuf,
    binary: PathBuf,
    /// The licences of the crates in the binary.
    notices: String,
    work: TempDir,
}

impl Contents {
    /// Copies the sources without the files that git ignores.
    pub fn gather(workspace: &Workspace, platform: Platform, binary: &Path, tools: PathBuf) -> Outcome<Self> {
        let contents = Self {
            platform,
            tools,
            repository: package::snapshot(workspace)?,
            binary: binary.to_owned(),
            notices: licences::of_dependencies(workspace, platform)?,
            work: TempDir::with_prefix_in("packing-", workspace.target()).during("a folder for packing")?,
        };
        execute(workspace.git(&["clone", "--quiet", "--depth=1", &contents.repository]).arg(contents.source("")))?;
        fs::create_dir(contents.packed()).during("a folder for the packages")?;
        Ok(contents)
    }

    /// Returns the path of a file in the copy of the sources.
    pub fn source(&self, path: &str) -> PathBuf {
        self.stage("sources").join(path)
    }

    /// Returns a path at which a packer lays out its files.
    pub fn stage(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    /// Returns the folder of the finished packages.
    pub fn packed(&self) -> PathBuf {
        self.stage("packed")
    }

    /// Copies the binary into a folder.
    pub fn put_binary(&self, folder: &Path) -> Outcome {
        copy(&self.binary, &folder.join("leasehold"), 0o755)
    }

    /// Copies the project's licences into a folder.
    pub fn put_own_licences(&self, folder: &Path) -> Outcome {
        OWN_LICENCES.iter().try_for_each(|name| copy(&self.source(name), &folder.join(name), 0o644))
    }

    /// Copies the licences of all code in the binary into a folder.
    pub fn put_licences(&self, folder: &Path) -> Outcome {
        self.put_own_licences(folder)?;
        write(&folder.join("LICENSE-THIRD-PARTY"), &self.notices, 0o644)
    }

    /// Returns a command of the installed tools, or else of the machine. Programs that it starts search likewise.
    pub fn tool(&self, name: &str, args: &[&str]) -> Command {
        let programs = self.tools.join("bin");
        let mut command = Command::new(name);
        let path = [programs.into_os_string(), env::var_os("PATH").unwrap_or_default()];
        command.args(args).env("PATH", path.join(std::ffi::OsStr::new(":")));
        command
    }
}

/// Returns GNU tar, working in a folder. Its entries belong to `owner`, and not to the user who packs.
pub fn tar(folder: &Path, owner: u32) -> Command {
    let mut tar = Command::new(if cfg!(target_os = "macos") { "gtar" } else { "tar" });
    tar.current_dir(folder).args(["--sort=name", "--numeric-owner", "--mode=a+rX,go-w"]);
    tar.args([format!("--owner={owner}"), format!("--group={owner}")]);
    tar
}

pub fn read(file: &Path) -> Outcome<String> {
    fs::read_to_string(file).during(file.display())
}

/// Writes a file, and creates the folders above it.
pub fn write(file: &Path, bytes: impl AsRef<[u8]>, mode: u32) -> Outcome {
    file.parent().map_or(Ok(()), fs::create_dir_all).during(file.display())?;
    fs::write(file, bytes).during(file.display())?;
    fs::set_permissions(file, Permissions::from_mode(mode)).during(file.display())
}

pub fn copy(from: &Path, to: &Path, mode: u32) -> Outcome {
    write(to, fs::read(from).during(from.display())?, mode)
}

/// Removes a folder that need not exist.
pub fn remove(folder: &Path) -> Outcome {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome.during(folder.display()),
    }
}

/// Returns all files below a folder, sorted.
pub fn files_below(folder: &Path) -> Outcome<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).during(folder.display())? {
        let entry = entry.during(folder.display())?;
        if entry.file_type().during(folder.display())?.is_dir() {
            files.extend(files_below(&entry.path())?);
        } else {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

pub fn size(file: &Path) -> Outcome<u64> {
    Ok(file.metadata().during(file.display())?.len())
}

/// Returns the digest of a file in hexadecimal.
pub fn sha256(file: &Path) -> Outcome<String> {
    let digest = Sha256::digest(fs::read(file).during(file.display())?);
    Ok(digest.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat())
}
