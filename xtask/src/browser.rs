//! `cargo xtask browser`: the tests of `tests/browser`, in Chromium.
//!
//! It uses the debug programs of `cargo xtask test --all`, and saves a picture of each page below the build folder.

use std::fs;
use std::process::Command;

use leasehold_services::Kind;

use crate::failure::{During, Failure, Outcome};
use crate::languages::{Tools, shown};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};

const USAGE: &str = "browser [--programs FOLDER] [readme | FILE]";

/// The folder of the tests.
pub const FOLDER: &str = "tests/browser";

/// Installs Chromium and the tools. Runs all tests, or one file at its full size, or renews the picture of the README.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let words: Vec<_> = args.iter().map(String::as_str).collect();
    let (programs, part) = match words.as_slice() {
        ["--programs", folder, part @ ..] => (Some(fs::canonicalize(folder).during(folder)?), part),
        part => (None, part),
    };
    let line = match part {
        [] => "npm test".to_owned(),
        ["readme"] => "node readme.js".to_owned(),
        [file] => format!("node --test --test-reporter=spec {file}"),
        _ => return Err(Failure::usage(USAGE)),
    };
    let tools = Tools::locate(workspace, programs.clone().unwrap_or_else(|| workspace.target().join("debug")))?;
    let mut steps = Vec::new();
    if programs.is_none() {
        steps.push(Step::new("build", || {
            execute(&mut workspace.build("debug", "--bin leasehold --example dashboard --example rooms"))
        }));
    }
    steps.push(Step::new("install", || tools.install_typescript().and_then(|()| tools.install_node_modules(FOLDER))));
    steps.push(Step::new("install the chat example", || tools.install_python()));
    if part.is_empty() {
        steps.push(Step::new("linter", || shown(&mut tools.command(FOLDER, "npm run lint"))));
    }

    let mut tests = tools.command(FOLDER, &line);
    if !part.is_empty() {
        tests.env("LEASEHOLD_TEST_FULL_SIZE", "1");
    }
    steps.push(Step::new("Chromium", move || with_chromium(workspace, &mut tests)));
    steps::run("browser", steps, OnFailure::Stop)
}

/// Fetches Chromium ahead of the tests.
pub fn install() -> Outcome {
    Kind::Chromium.programs().map(drop).during("Chromium")
}

/// Fetches Chromium if it is missing, and runs a command that starts it.
pub fn with_chromium(workspace: &Workspace, command: &mut Command) -> Outcome {
    let chromium = Kind::Chromium.programs().during("Chromium")?;
    let pictures = workspace.target().join("pictures");
    println!("Chromium {}; the pictures go to {}", chromium.version, pictures.display());
    command.env("CHROMIUM", chromium.folder.join("chromium")).env("PICTURES", pictures);
    execute(command.envs(chromium.libraries.map(|libraries| ("CHROMIUM_LIBRARIES", libraries))))
}
