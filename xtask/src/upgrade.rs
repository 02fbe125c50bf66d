//! Builds the older programs that the proofs `upgrade`, `footprint` and `older` run beside this one.

use std::fs;
use std::path::{Path, PathBuf};

use crate::failure::{During, Failure, Outcome};
use crate::languages::{TYPESCRIPT, Tools, shown};
use crate::workspace::{Workspace, execute};

/// Names the commit of the older program.
const COMMIT_FILE: &str = "tests/older-program";

const OLDER: &str = "--older";
const OLDER_TREE: &str = "--older-tree";

/// Version 0.1.0. The demo worker of each later one has steps, so `older` would prove nothing with it.
const WITHOUT_STEPS: &str = "1e0338cbb03d82aecfaebb46c0f4c206f86b28d2";

/// Builds what a proof needs of an older release, and names it in the arguments. They may name a ready server.
pub fn add_older_program(workspace: &Workspace, proof: &str, profile: &str, args: &mut Vec<String>) -> Outcome {
    let has = |flag| args.iter().any(|word| word.split('=').next() == Some(flag));
    let (needs_server, needs_drivers) = (!has(OLDER), proof == "upgrade" && !has(OLDER_TREE));
    if has("--help") || has("-h") || !(needs_server || needs_drivers) {
        return Ok(());
    }
    let text = match proof {
        "upgrade" | "footprint" => fs::read_to_string(workspace.root().join(COMMIT_FILE)).during(COMMIT_FILE)?,
        "older" => WITHOUT_STEPS.to_owned(),
        _ => return Ok(()),
    };
    let tree = export(workspace, commit(&text)?)?;

    if needs_server {
        let program = build(workspace, &tree, profile, "leasehold")?;
        args.extend([OLDER.to_owned(), program.display().to_string()]);
    }
    if needs_drivers {
        let tools = Tools::locate(workspace, workspace.target().join(profile))?;
        build_drivers(workspace, &tools, &tree)?;
        args.push(format!("{OLDER_TREE}={}", tree.display()));
        args.push(format!("--search-path={}", tools.path().display()));
    }
    Ok(())
}

/// Runs all tests of `leasehold migrate --to`. Some of them start the last release on the stores of a move.
pub fn test_moves(workspace: &Workspace, args: &[String]) -> Outcome {
    let text = fs::read_to_string(workspace.root().join(COMMIT_FILE)).during(COMMIT_FILE)?;
    let older = build(workspace, &export(workspace, commit(&text)?)?, "release", "leasehold")?;
    let mut test = workspace.cargo(&["test", "--workspace"]);
    execute(test.args(args).env("LEASEHOLD_TEST_FULL_SIZE", "1").env("LEASEHOLD_TEST_OLDER_PROGRAM", older))
}

/// Returns a folder with the sources of a commit.
fn export(workspace: &Workspace, commit: &str) -> Outcome<PathBuf> {
    let folder = workspace.target().join("older").join(commit);
    let sources = folder.join("sources");
    if sources.is_dir() {
        return Ok(sources);
    }
    let found = workspace.git(&["cat-file", "-e", &format!("{commit}^{{commit}}")]).output().during("git")?;
    if !found.status.success() {
        return Err(Failure::new(format!(
            "this clone lacks commit {commit}, which is the older program. \
             Fetch the whole history with `git fetch --unshallow`"
        )));
    }

    fs::create_dir_all(&folder).during(folder.display())?;
    // An export that is interrupted must not pass for a whole one.
    let export = tempfile::tempdir_in(&folder).during(folder.display())?;
    let (archive, tree) = (export.path().join("sources.tar"), export.path().join("sources"));
    execute(workspace.git(&["archive", "--prefix=sources/", commit, "--output"]).arg(&archive))?;
    execute(std::process::Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(export.path()))?;
    fs::rename(tree, &sources).during(sources.display())?;
    Ok(sources)
}

/// Builds a program of an exported tree, and returns its path. Any profile but `debug` means `release`.
fn build(workspace: &Workspace, tree: &Path, profile: &str, program: &str) -> Outcome<PathBuf> {
    let (mut build, folder) = match profile {
        // The server and the driver then share their libraries.
        "debug" => (workspace.build(profile, &format!("--bin {program}")), "debug"),
        _ => (workspace.cargo(&["build", "--release", "--package", program, "--bin", program]), "release"),
    };
    let target = tree.join("target");
    execute(build.args(["--locked", "--target-dir"]).arg(&target).current_dir(tree))?;
    Ok(target.join(folder).join(program))
}

/// Makes the drivers of all SDKs runnable in an exported tree. The Python SDK runs from its sources.
fn build_drivers(workspace: &Workspace, tools: &Tools, tree: &Path) -> Outcome {
    build(workspace, tree, "debug", "sdks")?;
    tools.install_python()?;

    let typescript = tree.join(TYPESCRIPT).display().to_string();
    tools.install_node_modules(&typescript)?;
    shown(&mut tools.command(&typescript, "npm run build"))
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
