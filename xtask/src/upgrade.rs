//! `cargo xtask upgrade`: builds the older program, and runs a rolling upgrade, a rollback and the switch of format.

use std::fs;
use std::path::PathBuf;

use crate::cluster::{self, DEBUG};
use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute};

/// Names the commit of the older program.
const COMMIT_FILE: &str = "tests/older-program";

const OLDER: &str = "--older";

/// Runs the upgrade. With `--older PATH` it builds no older program.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    run_mode(workspace, "upgrade", args)
}

/// Runs a mode of `bench` that takes the older program.
pub fn run_mode(workspace: &Workspace, mode: &str, args: &[String]) -> Outcome {
    let mut args = args.to_vec();
    if !args.iter().any(|word| matches!(word.split('=').next(), Some(OLDER | "--help" | "-h"))) {
        let program = build_older(workspace, args.iter().any(|word| word == DEBUG))?;
        args.extend([OLDER.to_owned(), program.display().to_string()]);
    }
    cluster::run_mode(workspace, mode, &args)
}

fn build_older(workspace: &Workspace, is_debug: bool) -> Outcome<PathBuf> {
    let text = fs::read_to_string(workspace.root().join(COMMIT_FILE)).during(COMMIT_FILE)?;
    let commit = commit(&text)?;
    let folder = workspace.target().join("older").join(commit);
    let (sources, target) = (folder.join("sources"), folder.join("target"));
    if !sources.is_dir() {
        let found = workspace.git(&["cat-file", "-e", &format!("{commit}^{{commit}}")]).output().during("git")?;
        if !found.status.success() {
            return Err(Failure::new(format!(
                "this clone lacks commit {commit}, which {COMMIT_FILE} names as the older program. \
                 Fetch the whole history (`git fetch --unshallow`), or name a ready program with {OLDER} PATH"
            )));
        }
        fs::create_dir_all(&folder).during(folder.display())?;
        // An export that is interrupted must not pass for a whole one.
        let export = tempfile::tempdir_in(&folder).during(folder.display())?;
        let (archive, tree) = (export.path().join("sources.tar"), export.path().join("sources"));
        execute(workspace.git(&["archive", "--prefix=sources/", commit, "--output"]).arg(&archive))?;
        execute(std::process::Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(export.path()))?;
        fs::rename(tree, &sources).during(sources.display())?;
    }
    let mut build = workspace.cargo(&["build", "--locked", "--package", "leasehold", "--bin", "leasehold"]);
    build.args((!is_debug).then_some("--release")).arg("--target-dir").arg(&target).current_dir(&sources);
    execute(&mut build)?;
    Ok(target.join(if is_debug { "debug" } else { "release" }).join("leasehold"))
}

/// Returns the hash on the first line that is no comment.
fn commit(text: &str) -> Outcome<&str> {
    let line = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
    line.filter(|hash| hash.len() >= 7 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
        .ok_or_else(|| Failure::new(format!("{COMMIT_FILE} must hold the hash of a commit")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hash_names_the_commit() {
        assert_eq!(commit("# A comment.\n\n3a92cc9\n"), Ok("3a92cc9"));
        for text in ["", "# 3a92cc9", "main", "../3a92cc9"] {
            assert!(commit(text).is_err(), "{text}");
        }
    }
}
