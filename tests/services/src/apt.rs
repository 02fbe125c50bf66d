//! Debian packages, downloaded and unpacked beside the system.

use crate::error::{During, ServiceError, ServiceResult};
use crate::install::remove;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const MIRROR: &str = "http://deb.debian.org/debian";

/// The fields of an installed package that decide whether it meets a dependency.
const FIELDS: [&str; 5] = ["Package:", "Version:", "Architecture:", "Multi-Arch:", "Provides:"];

/// `apt-get` with package lists, sources, archives and a list of installed packages in a folder of ours.
pub(crate) struct Apt {
    folder: PathBuf,
    /// The system's package database.
    status: PathBuf,
    /// For whom, in messages.
    what: &'static str,
}

impl Apt {
    /// Lays out the folder, and copies into it the sources of the system whose root folder is `system`.
    pub fn new(system: &Path, folder: PathBuf, what: &'static str) -> ServiceResult<Self> {
        let apt = Self { folder, status: system.join("var/lib/dpkg/status"), what };
        if !apt.status.exists() {
            return Err(apt.failed("this machine has no apt".to_owned()));
        }
        for folder in ["lists/partial", "cache/archives/partial", "sources"] {
            let folder = apt.folder.join(folder);
            fs::create_dir_all(&folder).at(&folder)?;
        }
        apt.copy_sources(system)?;
        Ok(apt)
    }

    /// Unpacks packages, and those they need and the system lacks, into a new folder.
    pub fn unpack(&self, packages: &[&str], root: &Path) -> ServiceResult {
        say(&format!("fetching {} ({}) into {}", self.what, packages.join(" "), root.display()));
        let (status, copy) = (fs::read(&self.status).at(&self.status)?, self.folder.join("status"));
        fs::write(&copy, usable(&String::from_utf8_lossy(&status), packages)).at(&copy)?;
        // Old lists name packages that the mirror may have replaced.
        if !self.has_lists()? || self.download(packages).is_err() {
            // One dead source fails the update, which matters only if the others lack the packages.
            let updated = self.update();
            self.download(packages).map_err(|error| updated.err().unwrap_or(error))?;
        }
        for archive in self.archives()? {
            let mut command = Command::new("dpkg");
            command.arg("-x").arg(&archive).arg(root);
            self.succeed(&mut command)?;
        }
        Ok(())
    }

    fn copy_sources(&self, system: &Path) -> ServiceResult {
        let copies = self.folder.join("sources");
        remove(&copies)?;
        fs::create_dir_all(&copies).at(&copies)?;
        let mut known = fs::read_to_string(system.join("etc/apt/sources.list")).unwrap_or_default();
        fs::write(self.folder.join("sources.list"), &known).at(&self.folder)?;
        let parts = system.join("etc/apt/sources.list.d");
        if parts.is_dir() {
            for entry in fs::read_dir(&parts).at(&parts)? {
                let path = entry.at(&parts)?.path();
                let Some(name) = path.file_name().filter(|_| is_source(&path)) else {
                    continue;
                };
                let text = fs::read_to_string(&path).at(&path)?;
                known.push_str(&text);
                let copy = copies.join(name);
                fs::write(&copy, text).at(&copy)?;
            }
        }
        let release = fs::read_to_string(system.join("etc/os-release")).unwrap_or_default();
        if let Some(line) = backports(&release, &known) {
            let path = copies.join("leasehold-backports.list");
            fs::write(&path, line).at(&path)?;
        }
        Ok(())
    }

    fn has_lists(&self) -> ServiceResult<bool> {
        let lists = self.folder.join("lists");
        let mut entries = fs::read_dir(&lists).at(&lists)?;
        Ok(entries.any(|entry| entry.is_ok_and(|entry| entry.file_name().to_string_lossy().contains("_Packages"))))
    }

    fn update(&self) -> ServiceResult {
        self.succeed(self.apt_get().arg("update"))
    }

    fn download(&self, packages: &[&str]) -> ServiceResult {
        for archive in self.archives()? {
            fs::remove_file(&archive).at(&archive)?;
        }
        let mut command = self.apt_get();
        command.args(["install", "--yes", "--no-install-recommends", "--download-only"]).args(packages);
        self.succeed(&mut command)
    }

    fn archives(&self) -> ServiceResult<Vec<PathBuf>> {
        let folder = self.folder.join("cache/archives");
        let mut archives = Vec::new();
        for entry in fs::read_dir(&folder).at(&folder)? {
            let path = entry.at(&folder)?.path();
            if path.extension().is_some_and(|extension| extension == "deb") {
                archives.push(path);
            }
        }
        Ok(archives)
    }

    fn apt_get(&self) -> Command {
        let option = |name: &str, path: &str| {
            let mut option = OsString::from(format!("{name}="));
            option.push(self.folder.join(path));
            option
        };
        let mut command = Command::new("apt-get");
        command.args(["--quiet=2", "-o", "APT::Sandbox::User=root", "-o", "Debug::NoLocking=1"]);
        command.arg("-o").arg(option("Dir::State::Lists", "lists"));
        command.arg("-o").arg(option("Dir::State::status", "status"));
        command.arg("-o").arg(option("Dir::State::extended_states", "extended_states"));
        command.arg("-o").arg(option("Dir::Cache", "cache"));
        command.arg("-o").arg(option("Dir::Etc::SourceList", "sources.list"));
        command.arg("-o").arg(option("Dir::Etc::SourceParts", "sources"));
        command.env("LC_ALL", "C").env("DEBIAN_FRONTEND", "noninteractive");
        command
    }

    fn succeed(&self, command: &mut Command) -> ServiceResult {
        let program = command.get_program().to_string_lossy().into_owned();
        let Output { status, stdout, stderr } =
            command.output().map_err(|error| self.failed(format!("{program} does not run: {error}")))?;
        if status.success() {
            return Ok(());
        }
        let said = [stdout, stderr].concat();
        Err(self.failed(format!("{program} ended with {status}:\n{}", String::from_utf8_lossy(&said).trim())))
    }

    fn failed(&self, reason: String) -> ServiceError {
        ServiceError::Install { what: self.what, reason }
    }
}

/// Returns a package database of the installed packages that the unpacked ones can use where they are.
///
/// The parts of one product find each other by relative paths: `redis-server` is a link into `redis-tools`, and `psql`
/// lies beside `postgres`. So every package with the product's name counts as missing. Holds, conflicts and the needs
/// of installed packages are left out, because the system does not change.
fn usable(status: &str, wanted: &[&str]) -> String {
    let products: Vec<_> = wanted.iter().filter_map(|name| name.split('-').next()).collect();
    let mut lines = Vec::new();
    for entry in status.split("\n\n") {
        let field = |name: &str| entry.lines().find(|line| line.starts_with(name));
        let is_part = field("Package:").is_some_and(|name| products.iter().any(|product| name.contains(product)));
        let is_gone = |status: &str| status.ends_with("not-installed") || status.ends_with("config-files");
        if !is_part && !field("Status:").is_none_or(is_gone) {
            lines.extend(FIELDS.into_iter().filter_map(field));
            lines.push("Status: install ok installed\n");
        }
    }
    lines.join("\n")
}

/// Returns true if apt reads this file as a source list. It ignores other extensions.
fn is_source(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "list" || extension == "sources")
}

/// The line that adds the backports of Debian 12, unless they are among the known sources.
fn backports(release: &str, known: &str) -> Option<String> {
    let is_bookworm = release.lines().any(|line| line == "VERSION_CODENAME=bookworm");
    let wanted = is_bookworm && !known.contains("bookworm-backports");
    wanted.then(|| format!("deb {MIRROR} bookworm-backports main\n"))
}

#[expect(clippy::print_stderr, reason = "downloading takes a while, and whoever waits wants to know for what")]
fn say(text: &str) {
    eprintln!("== {text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOOKWORM: &str = "ID=debian\nVERSION_CODENAME=bookworm\n";

    #[test]
    fn backports_are_added_where_they_are_missing() {
        assert!(backports(BOOKWORM, "Suites: bookworm bookworm-updates").is_some());
        assert_eq!(backports(BOOKWORM, "Suites: bookworm-backports"), None);
        assert_eq!(backports("VERSION_CODENAME=trixie\n", ""), None);
    }

    #[test]
    fn disabled_sources_stay_disabled() {
        assert!(is_source(Path::new("a/debian.sources")));
        assert!(is_source(Path::new("b.list")));
        assert!(!is_source(Path::new("b.list.disabled")));
    }
}
