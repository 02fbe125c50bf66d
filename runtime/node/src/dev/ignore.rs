//! Chooses the files whose changes do not restart the command of `leasehold dev --watch`: those that match `--ignore`,
//! and those that handlers keep writing.

use globset::{GlobBuilder, GlobMatcher};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A file that has interrupted work so many times in a row counts as a handler's output.
const INTERRUPTIONS_MAX: u32 = 3;

/// The extensions of source code. Somebody who edits it during a long task wants each restart.
const SOURCES: &str = "py pyi js mjs cjs jsx ts mts cts tsx rs go rb java kt cs php sh toml";

/// A value of `--ignore`: a glob that matches the last components of a path.
#[derive(Clone)]
pub(super) struct Pattern {
    glob: GlobMatcher,
    is_absolute: bool,
}

impl Pattern {
    pub fn new(text: &str) -> Result<Self, String> {
        let names: Vec<_> = text.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
        if names.is_empty() || text.starts_with('!') {
            return Err(format!("--ignore {text:?}: expected a name or a path, such as out or '*.csv'"));
        }

        let glob = GlobBuilder::new(&format!("**/{}", names.join("/"))).literal_separator(true).build();
        let glob = glob.map_err(|error| format!("--ignore {text:?}: {}", error.kind()))?;
        Ok(Self { glob: glob.compile_matcher(), is_absolute: text.starts_with('/') })
    }

    /// Returns true if a path ends like the pattern.
    pub fn matches(&self, path: &Path) -> bool {
        // A relative pattern must not see the folders above the project: `app/**` would match all of `/app`.
        let absolute = self.is_absolute.then(|| std::path::absolute(path).ok()).flatten();
        let without_dots: PathBuf = absolute.as_deref().unwrap_or(path).components().collect();
        self.glob.is_match(without_dots)
    }
}

/// Finds the files that handlers write. Each such write restarts its handler, which then writes again.
#[derive(Default)]
pub(super) struct Outputs {
    /// The files of the last restart, each with the number of interruptions in a row.
    suspects: BTreeMap<PathBuf, u32>,
    /// The files that count as outputs, and are no longer watched.
    found: BTreeSet<PathBuf>,
}

impl Outputs {
    pub fn contains(&self, path: &Path) -> bool {
        self.found.contains(path)
    }

    /// Counts a restart that these files have caused. `interrupts_work` is true if tasks were running then. Returns a
    /// note for the user if one of the files may be a handler's output.
    pub fn restarted(&mut self, changed: &[PathBuf], interrupts_work: bool) -> Option<String> {
        let is_source = |path: &Path| path.extension().is_some_and(|own| SOURCES.split(' ').any(|known| own == known));
        // A file's count starts over after any restart that it did not cause, or that interrupted nothing.
        let suspects = changed.iter().filter(|path| interrupts_work && !is_source(path));
        self.suspects = suspects.map(|path| (path.clone(), self.suspects.get(path).unwrap_or(&0) + 1)).collect();
        let found: Vec<_> = self.suspects.keys().filter(|path| self.suspects[*path] >= INTERRUPTIONS_MAX).collect();
        self.found.extend(found.iter().copied().cloned());

        let Some(first) = found.first() else {
            let suspect = self.suspects.keys().next()?.display();
            return Some(format!(
                "this restart interrupts work; if a handler writes {suspect}, exclude it with --ignore"
            ));
        };
        let others = if found.len() > 1 { format!(" and {} more", found.len() - 1) } else { String::new() };
        Some(format!(
            "no longer watching {}{others}, which interrupted work {INTERRUPTIONS_MAX} times in a row; use --ignore \
             to exclude files that handlers write",
            first.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names_at_the_end_of_a_path() {
        let matches = |text| Pattern::new(text).unwrap().matches(Path::new("/app/./out/[a]/März.csv"));
        for text in ["März.csv", "*.csv", "M*z*", "./out/*/*.csv", "out/**", "**/*.csv", r"/app/out/\[a\]/März.csv/"]
        {
            assert!(matches(text), "{text}");
        }
        for text in ["*.{csv,pdf}", "*.cs?", "[A-Z]*.csv"] {
            assert!(matches(text), "{text}");
        }
        for text in ["csv", "*.cs", "out/*.csv", "ut/**"] {
            assert!(!matches(text), "{text}");
        }
        for text in ["", "./", "*.{csv,pdf", "!*.py", "[a.csv"] {
            assert!(Pattern::new(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_data_that_interrupts_work_three_times_in_a_row_is_an_output() {
        let (mut outputs, files) = (Outputs::default(), ["a.csv", "b", "work.py"].map(PathBuf::from));
        for interrupts_work in [true, true, false, true, true] {
            assert_eq!(outputs.restarted(&files, interrupts_work).is_some(), interrupts_work);
            assert!(!outputs.contains(&files[0]));
        }
        assert!(outputs.restarted(&files, true).unwrap().starts_with("no longer watching a.csv and 1 more"));
        assert_eq!(files.map(|file| outputs.contains(&file)), [true, true, false]);
    }
}
