//! `cargo xtask package`: packs the crates and runs the README's program as a user would.
//!
//! The program lies outside the checkout and has no lock file, so it gets the newest allowed dependencies.
//! It runs twice: on the unpacked packages, and on a git address of the working tree.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The source of `leasehold` in the README.
const README_PATH: &str = r#"path = "../leasehold/runtime/node""#;

/// Packs the workspace and runs the program both ways.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("package"));
    }
    let outside = tempfile::tempdir().during("a folder outside the checkout")?;
    let patches = unpack(workspace, outside.path())?;
    run_program(workspace, &outside.path().join("on-packages"), &format!("version = \"{VERSION}\""), &patches)?;
    let address = json!(snapshot(workspace)?);
    run_program(workspace, &outside.path().join("on-git"), &format!("git = {address}"), "")
}

/// Unpacks all packages into a folder. Returns the manifest section that uses them in place of the registry's.
fn unpack(workspace: &Workspace, folder: &Path) -> Outcome<String> {
    // Verifying builds each crate anew. The program builds all that it links once.
    let mut pack = workspace.cargo(&["package", "--workspace", "--no-verify", "--allow-dirty", "--target-dir"]);
    // The benches depend on the tests by a path alone.
    execute(pack.arg(folder).args(["--exclude", "leasehold-bench"]))?;
    let mut patches = "[patch.crates-io]\n".to_owned();
    for entry in fs::read_dir(folder.join("package")).during("the packages")? {
        let entry = entry.during("the packages")?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(&format!("-{VERSION}.crate")) {
            execute(Command::new("tar").arg("-xzf").arg(entry.path()).current_dir(folder))?;
            writeln!(patches, "{name}.path = \"../{name}-{VERSION}\"").during("the manifest")?;
        }
    }
    Ok(patches)
}

/// Commits the working tree to a repository below the build directory, and returns its address.
///
/// The checkout itself may be shallow or have uncommitted changes.
pub fn snapshot(workspace: &Workspace) -> Outcome<String> {
    let repository = workspace.target().join("outside/leasehold.git");
    execute(workspace.git(&["init", "--quiet", "--bare", "--initial-branch=main"]).arg(&repository))?;
    let settings = ["-c", "user.name=xtask", "-c", "user.email=xtask@example.invalid", "-c", "commit.gpgsign=false"];
    for step in [&["add", "--all"][..], &["commit", "--quiet", "--allow-empty", "--message=Snapshot"]] {
        execute(workspace.git(&settings).arg("--git-dir").arg(&repository).arg("--work-tree=.").args(step))?;
    }
    Ok(format!("file://{}", repository.display()))
}

/// Runs the README's program with `source` in place of the path of its dependency `leasehold`.
fn run_program(workspace: &Workspace, folder: &Path, source: &str, patches: &str) -> Outcome {
    let readme = fs::read_to_string(workspace.root().join("README.md")).during("README.md")?;
    let dependencies = dependencies(&readme, source)?;
    let manifest = format!("[package]\nname = \"readme\"\nedition = \"2024\"\n{dependencies}{patches}");
    fs::create_dir_all(folder.join("src")).during(folder.display())?;
    fs::write(folder.join("Cargo.toml"), manifest).during(folder.display())?;
    fs::write(folder.join("src/main.rs"), block(&readme, "rust")?).during(folder.display())?;
    let mut command = workspace.cargo(&["run", "--quiet", "--target-dir"]);
    command.arg(workspace.target().join("outside")).current_dir(folder);
    execute(command.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0"))
}

/// Returns the README's dependencies with `source` in place of the path. The features stay.
fn dependencies(readme: &str, source: &str) -> Outcome<String> {
    let around = block(readme, "toml")?.split_once(README_PATH);
    let (before, after) = around.ok_or_else(|| Failure::new(format!("README.md has no `{README_PATH}`")))?;
    Ok(format!("{before}{source}{after}"))
}

/// Returns the first code block of a language.
fn block<'p>(page: &'p str, language: &str) -> Outcome<&'p str> {
    let found = page.split_once(&format!("```{language}\n")).and_then(|(_, rest)| rest.split_once("```"));
    found.map(|(code, _)| code).ok_or_else(|| Failure::new(format!("README.md has no block of {language}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_keeps_the_features_of_the_readme() {
        let found = dependencies(include_str!("../../README.md"), "git = \"x\"").unwrap();
        assert!(found.contains(r#"leasehold = { git = "x", default-features = false, features = ["sqlite"] }"#));
        assert!(dependencies("```toml\nleasehold = \"1\"\n```", "").is_err());
    }
}
