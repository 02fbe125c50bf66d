//! Builds the older programs that the proofs `upgrade`, `footprint` and `older` run beside this one.

use std::fs;
use std::path::PathBuf;

use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute};

/// Names the commit of the older program.
const COMMIT_FILE: &str = "tests/older-program";

const OLDER: &str = "--older";

/// Version 0.1.0. The demo worker of each later one has steps, so `older` would prove nothing with it.
const WITHOUT_STEPS: &str = "1e0338cbb03d82aecfaebb46c0f4c206f86b28d2";

/// Builds the older program of a proof and names it in the arguments, unless they name one or the proof needs none.
pub fn add_older_program(workspace: &Workspace, proof: &str, profile: &str, args: &mut Vec<String>) -> Outcome {
    if args.iter().any(|word| matches!(word.split('=').next(), Some(OLDER | "--help" | "-h"))) {
        return Ok(());
    }
    let text = match proof {
        "upgrade" | "footprint" => fs::read_to_string(workspace.root().join(COMMIT_FILE)).during(COMMIT_FILE)?,
        "older" => WITHOUT_STEPS.to_owned(),
        _ => return Ok(()),
    };
    let program = build_older(workspace, commit(&text)?, profile == "debug")?;
    args.extend([OLDER.to_owned(), program.display().to_string()]);
    Ok(())
}

/// Runs all tests of `leasehold migrate --to`. Some of them start the last release on the stores of a move.
pub fn test_moves(workspace: &Workspace, args: &[String]) -> Outcome {
    let text = fs::read_to_string(workspace.root().join(COMMIT_FILE)).during(COMMIT_FILE)?;
    let older = build_older(workspace, commit(&text)?, false)?;
    let mut test = workspace.cargo(&["test", "--workspace"]);
    execute(test.args(args).env("LEASEHOLD_TEST_FULL_SIZE", "1").env("LEASEHOLD_TEST_OLDER_PROGRAM", older))
}

fn build_older(workspace: &Workspace, commit: &str, is_debug: bool) -> Outcome<PathBuf> {
    let folder = workspace.target().join("older").join(commit);
    let (sources, target) = (folder.join("sources"), folder.join("target"));
    if !sources.is_dir() {
        let found = workspace.git(&["cat-file", "-e", &format!("{commit}^{{commit}}")]).output().during("git")?;
        if !found.status.success() {
            return Err(Failure::new(format!(
                "this clone lacks commit {commit}, which is the older program. \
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
