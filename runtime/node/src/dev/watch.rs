//! Detects changed source files for `leasehold dev --watch`, by listing the folders repeatedly and comparing the
//! listings. Unlike file system events, that also works on shared and remote mounts.

use super::ignore::{Outputs, Pattern};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// The least pause between two listings.
const PAUSE: Duration = Duration::from_millis(200);

/// The pause is also at least this many times as long as the last listing took.
const PAUSE_FACTOR: u32 = 20;

/// While files keep changing, the restart is put off for at most this many listings.
const BURST_MAX: u32 = 10;

const FILES_MAX: usize = 100_000;

/// Folders that tools fill. Hidden folders are left out too.
const FOLDERS: [&str; 7] = ["node_modules", "__pycache__", "target", "dist", "build", "coverage", "htmlcov"];

/// Files that mark a virtual environment or a cache, whatever its name.
const MARKS: [&str; 3] = ["pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"];

/// The endings of files that editors and running programs write.
const ENDINGS: &str =
    "~ # .swp .tmp .bak .pyc .log .out .pid .tsbuildinfo .egg-info .db .sqlite .sqlite3 -wal -shm -journal .lock";

/// Each file's inode, its size, and its modification time as seconds and nanoseconds.
type Listing = BTreeMap<PathBuf, (u64, u64, i64, i64)>;

pub(super) struct Watch {
    roots: Vec<PathBuf>,
    patterns: Vec<Pattern>,
    pub outputs: Outputs,
    known: Listing,
    pause: Duration,
}

impl Watch {
    pub async fn begin(roots: Vec<PathBuf>, ignore: &[String]) -> Result<Self, String> {
        for root in &roots {
            let opened = if root.is_file() { Ok(()) } else { fs::read_dir(root).map(drop) };
            opened.map_err(|error| format!("--watch {}: {error}; choose a readable folder", root.display()))?;
        }
        let patterns = ignore.iter().map(|text| Pattern::new(text)).collect::<Result<_, _>>()?;
        let mut watch = Self { roots, patterns, outputs: Outputs::default(), known: Listing::new(), pause: PAUSE };
        if !watch.roots.is_empty() {
            watch.known = watch.list().await?;
        }
        Ok(watch)
    }

    /// Waits until files were changed, added or removed, and two listings in a row agree. Returns those files.
    ///
    /// Cancelling the call loses no change.
    pub async fn changed(&mut self) -> Result<Vec<PathBuf>, String> {
        if self.roots.is_empty() {
            return std::future::pending().await;
        }
        self.known.retain(|path, _| !self.outputs.contains(path));

        // `last` is the previous listing that had changes, and `burst` counts such listings.
        let (mut last, mut burst) = (None, 0);
        loop {
            tokio::time::sleep_until(Instant::now() + self.pause).await;
            let mut found = self.list().await?;
            found.retain(|path, _| !self.outputs.contains(path));
            let differs = |path: &&PathBuf| found.get(*path) != self.known.get(*path);
            let paths: BTreeSet<_> = found.keys().chain(self.known.keys()).filter(differs).cloned().collect();
            if paths.is_empty() {
                continue;
            }
            burst += 1;
            if burst >= BURST_MAX || last.as_ref() == Some(&found) {
                self.known = found;
                return Ok(paths.into_iter().collect());
            }
            last = Some(found);
        }
    }

    async fn list(&mut self) -> Result<Listing, String> {
        let (roots, patterns, began) = (self.roots.clone(), self.patterns.clone(), Instant::now());
        let listed = tokio::task::spawn_blocking(move || list(roots, &patterns)).await;
        self.pause = PAUSE.max(began.elapsed() * PAUSE_FACTOR);
        listed.map_err(|error| format!("--watch: {error}"))?
    }
}

fn is_ignored(name: &str) -> bool {
    name.starts_with('.') && !name.starts_with(".env") || ENDINGS.split(' ').any(|ending| name.ends_with(ending))
}

fn is_filled_by_tools(folder: &Path, name: &str) -> bool {
    name.starts_with('.') || FOLDERS.contains(&name) || MARKS.iter().any(|mark| folder.join(mark).exists())
}

/// Lists the files below the roots. What cannot be read counts as absent, and links to folders are not followed.
fn list(mut open: Vec<PathBuf>, patterns: &[Pattern]) -> Result<Listing, String> {
    // Each restart writes to the files that this process's output goes to.
    let outputs: Vec<_> = ["/dev/stdout", "/dev/stderr"].into_iter().flat_map(fs::metadata).collect();
    let is_output = |file: &Metadata| outputs.iter().any(|own| (own.dev(), own.ino()) == (file.dev(), file.ino()));
    let mut listing = Listing::new();
    while let Some(path) = open.pop() {
        let Ok(found) = fs::metadata(&path) else { continue };
        if found.is_file() && !is_output(&found) {
            listing.insert(path, (found.ino(), found.size(), found.mtime(), found.mtime_nsec()));
        } else if found.is_dir() {
            for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
                let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
                let is_wanted = match entry.file_type() {
                    Ok(kind) if kind.is_dir() => !is_filled_by_tools(&path, &name),
                    Ok(kind) => !kind.is_symlink() || path.is_file(),
                    Err(_) => false,
                };
                let is_left_out = is_ignored(&name) || patterns.iter().any(|pattern| pattern.matches(&path));
                open.extend((is_wanted && !is_left_out).then_some(path));
            }
        }
        if listing.len() > FILES_MAX {
            return Err(format!("--watch: more than {FILES_MAX} files; watch only the folders with your sources"));
        }
    }
    Ok(listing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_listed_and_the_files_of_tools_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let sources = [".env", "build.rs", "src/deep/work.ts", "work.py"];
        let others = ".git/HEAD .leasehold/dev.db node_modules/a/b.js .venv/a.py env/pyvenv.cfg env/a.py .env.d/a \
                      src/__pycache__/a.pyc target/a out/CACHEDIR.TAG .work.py.swp work.py~ app.db-wal worker.log";
        for path in sources.into_iter().chain(others.split(' ')).map(|name| dir.path().join(name)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        std::os::unix::fs::symlink(dir.path(), dir.path().join("src/circle")).unwrap();
        let listed = |root: &str| list(vec![dir.path().join(root)], &[]).unwrap().into_keys().collect::<Vec<_>>();
        assert_eq!(listed(""), sources.map(|name| dir.path().join(name)));
        assert_eq!(listed("target"), [dir.path().join("target/a")], "a folder that is named is watched");
    }
}
