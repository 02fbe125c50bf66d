//! `cargo xtask package`: packs the crates and runs the first Rust programs of the manual as a user would.
//!
//! Each program lies outside the checkout and has no lock file, so it gets the newest allowed dependencies.
//! It runs twice: on the unpacked packages, and on a git address of the working tree.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The pages whose whole programs are run, with the dependencies that each page names.
const PAGES: [&str; 3] = ["README.md", "docs/embedding.md", "docs/traces.md"];

/// The source of `leasehold` on those pages.
const BY_PATH: &str = r#"path = "../leasehold/runtime/node""#;

/// Packs the workspace and runs the programs both ways.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("package"));
    }
    let outside = tempfile::tempdir().during("a folder outside the checkout")?;
    let patches = unpack(workspace, outside.path())?;
    let address = json!(snapshot(workspace)?);
    for page in PAGES {
        let text = fs::read_to_string(workspace.root().join(page)).during(page)?;
        for (source, patches) in [(format!("version = \"{VERSION}\""), &*patches), (format!("git = {address}"), "")] {
            let dependencies = dependencies(&text, &source).during(page)? + patches;
            for program in programs(&text) {
                let folder = tempfile::tempdir_in(&outside).during("a folder for a program")?;
                run_program(workspace, folder.path(), program, &dependencies).during(page)?;
            }
        }
    }
    Ok(())
}

/// Unpacks all packages into a folder. Returns the manifest section that uses them in place of the registry's.
fn unpack(workspace: &Workspace, folder: &Path) -> Outcome<String> {
    // Verifying builds each crate anew. The program builds all that it links once.
    let mut pack = workspace.cargo(&["package", "--workspace", "--no-verify", "--allow-dirty", "--target-dir"]);
    // The benches and the proofs depend on the tests by a path alone.
    execute(pack.arg(folder).args(["--exclude", "leasehold-bench", "--exclude", "leasehold-faults"]))?;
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
    execute(workspace.git(&["-c", "init.defaultBranch=main", "init", "--quiet", "--bare"]).arg(&repository))?;
    let settings = ["-c", "user.name=xtask", "-c", "user.email=xtask@example.invalid", "-c", "commit.gpgsign=false"];
    for step in [&["add", "--all"][..], &["commit", "--quiet", "--allow-empty", "--message=Snapshot"]] {
        execute(workspace.git(&settings).arg("--git-dir").arg(&repository).arg("--work-tree=.").args(step))?;
    }
    Ok(format!("file://{}", repository.display()))
}

/// Runs a program as a crate of its own.
fn run_program(workspace: &Workspace, folder: &Path, program: &str, dependencies: &str) -> Outcome {
    let manifest = format!("[package]\nname = \"readme\"\nedition = \"2024\"\n{dependencies}");
    fs::create_dir_all(folder.join("src")).during(folder.display())?;
    fs::write(folder.join("Cargo.toml"), manifest).during(folder.display())?;
    fs::write(folder.join("src/main.rs"), program).during(folder.display())?;
    let mut command = workspace.cargo(&["run", "--quiet", "--target-dir"]);
    command.arg(workspace.target().join("outside")).current_dir(folder);
    execute(command.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0"))
}

/// Returns a page's dependencies with `source` in place of the path. The features stay.
fn dependencies(page: &str, source: &str) -> Outcome<String> {
    let around = blocks(page, "```toml").find_map(|block| block.split_once(BY_PATH));
    let (before, after) = around.ok_or_else(|| Failure::new(format!("no dependency has `{BY_PATH}`")))?;
    Ok(format!("{before}{source}{after}"))
}

/// Returns the blocks of Rust that are whole programs.
fn programs(page: &str) -> impl Iterator<Item = &str> {
    blocks(page, "```rust").filter(|code| code.contains("fn main("))
}

/// Returns the code of the blocks that open with `fence`.
fn blocks<'p>(page: &'p str, fence: &'static str) -> impl Iterator<Item = &'p str> {
    page.split(fence).skip(1).filter_map(|rest| rest.split_once('\n')?.1.split("```").next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trace_bridge_is_a_whole_program_with_its_dependencies() {
        let page = include_str!("../../docs/traces.md");
        assert!(dependencies(page, "").unwrap().contains("tracing-opentelemetry"));
        assert!(programs(page).any(|program| program.contains("impl TraceBridge")));
    }

    #[test]
    fn a_program_keeps_the_features_of_its_page() {
        let page = include_str!("../../docs/embedding.md");
        let found = dependencies(page, "git = \"x\"").unwrap();
        assert!(
            found.contains(r#"leasehold = { git = "x", default-features = false, features = ["anyhow", "sqlite"] }"#)
        );
        assert_eq!(programs(page).count(), 1);
        assert!(dependencies("```toml\nleasehold = \"1\"\n```", "").is_err());
    }

    #[test]
    fn the_rust_of_the_readme_can_be_pasted_and_runs_as_doc_tests() {
        let page = include_str!("../../README.md");
        dependencies(page, "").unwrap();
        assert!(!page.contains("```rust,"), "an attribute can keep a doc test from running");
        assert_eq!(programs(page).count(), page.matches("```rust").count());
        assert!(!programs(page).flat_map(str::lines).any(|line| line.trim_start().starts_with("# ")));
    }
}
