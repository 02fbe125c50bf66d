//! `cargo xtask docs`: builds the manual as a site, with the scripts of `xtask/site`.

use std::fs;

use crate::browser;
use crate::failure::{During, Failure, Outcome};
use crate::languages::Tools;
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};

const USAGE: &str = "docs [--no-references] [--check]";

/// The folder of the site's scripts and settings.
pub const FOLDER: &str = "xtask/site";

/// Selecting the workspace and an example keeps the features of the lints, so no dependency is checked again.
const RUSTDOC: [&str; 6] = ["doc", "--workspace", "--no-deps", "--lib", "--example", "tokens"];

/// Installs the generators, builds the site and checks its links. `--check` also tries it in Chromium.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let (mut references, mut check) = (true, false);
    for word in args {
        match word.as_str() {
            "--no-references" => references = false,
            "--check" => check = true,
            _ => return Err(Failure::usage(USAGE)),
        }
    }
    let tools = Tools::locate(workspace, workspace.target().join("debug"))?;
    let mut build = tools.command(FOLDER, "python -B build.py");
    build.arg(workspace.target());
    let mut steps = vec![Step::new("install", || {
        tools.install_requirements(FOLDER)?;
        if references || check { tools.install_typescript() } else { Ok(()) }
    })];
    if references {
        steps.push(Step::new("install TypeDoc", || tools.install_node_modules(FOLDER)));
        steps.push(Step::new("rustdoc", || rustdoc(workspace)));
        build.args(["python", "typescript", "rust"]);
    }
    steps.push(Step::new("site and links", move || execute(&mut build)));
    if check {
        steps.push(Step::new("Chromium", || {
            tools.install_node_modules(browser::FOLDER)?;
            let mut tests = tools.command(browser::FOLDER, "node --test --test-reporter=spec site.js");
            browser::with_chromium(workspace, tests.env("SITE", workspace.target().join("site")))
        }));
    }
    steps::run("docs", steps, OnFailure::Stop)
}

fn rustdoc(workspace: &Workspace) -> Outcome {
    // Crates from an earlier `cargo doc` would enter the site and its search.
    let folder = workspace.target().join("doc");
    if folder.exists() {
        fs::remove_dir_all(&folder).during(folder.display())?;
    }
    execute(workspace.cargo(&RUSTDOC).env("RUSTDOC", workspace.root().join(FOLDER).join("rustdoc.sh")))
}
