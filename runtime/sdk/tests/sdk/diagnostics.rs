//! Checks the compiler's messages for wrong handlers, with one `rustc` run against the library that Cargo has built.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mistakes/handlers.rs");

/// Returns the folders of all that Cargo has built. Each is `build/PACKAGE/HASH/out`, as is that of this program.
fn output_folders() -> Vec<PathBuf> {
    let children = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let program = std::env::current_exe().unwrap();
    let units = children(program.ancestors().nth(4).unwrap()).flat_map(|package| children(&package));
    units.map(|unit| unit.join("out")).filter(|out| out.is_dir()).collect()
}

/// Cargo keeps one library for each set of features. This returns the newest that has the feature `engine`.
fn sdk_library(folders: &[PathBuf]) -> PathBuf {
    let libraries = folders.iter().filter_map(|out| {
        let name = format!("leasehold_sdk-{}", out.parent()?.file_name()?.display());
        let sources = fs::read_to_string(out.join(format!("{name}.d"))).ok()?;
        let library = out.join(format!("lib{name}.rmeta"));
        (sources.contains("actor_handler.rs") && library.with_extension("rlib").exists()).then_some(library)
    });
    libraries.max_by_key(|path| path.metadata().unwrap().modified().unwrap()).expect("Cargo has built the SDK")
}

/// Returns the message, labels and notes of a diagnostic. Its rendered form would also quote the expected text.
fn text_of(diagnostic: &Value) -> String {
    let mut parts = vec![diagnostic["message"].to_string()];
    parts.extend(diagnostic["spans"].as_array().unwrap().iter().map(|span| span["label"].to_string()));
    parts.extend(diagnostic["children"].as_array().unwrap().iter().map(text_of));
    parts.join("\n").replace("std::string::", "").replace("std::rc::", "")
}

fn errors_by_line() -> BTreeMap<u64, String> {
    let folders = output_folders();
    let out_dir = tempfile::tempdir().unwrap();
    let output = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
        .args([SOURCE, "--edition=2024", "--crate-type=lib", "--emit=metadata", "--error-format=json", "-Awarnings"])
        .args(folders.iter().map(|out| format!("-Ldependency={}", out.display())))
        .arg(format!("--extern=leasehold_sdk={}", sdk_library(&folders).display()))
        .arg(format!("--out-dir={}", out_dir.path().display()))
        .output()
        .unwrap();

    let mut errors = BTreeMap::<u64, String>::new();
    for line in String::from_utf8(output.stderr).unwrap().lines() {
        let diagnostic: Value = serde_json::from_str(line).expect(line);
        if let Some(span) = diagnostic["spans"].as_array().unwrap().iter().find(|span| span["is_primary"] == true) {
            errors.entry(span["line_start"].as_u64().unwrap()).or_default().push_str(&text_of(&diagnostic));
        }
    }
    errors
}

#[test]
fn the_compiler_explains_wrong_handlers_inputs_and_outputs() {
    let mut errors = errors_by_line();

    let mut mismatches = Vec::new();
    for (number, line) in (1..).zip(fs::read_to_string(SOURCE).unwrap().lines()) {
        let Some((_, expected)) = line.split_once("//~ ") else { continue };
        let found = errors.remove(&number).unwrap_or_default();
        if !found.contains(expected) {
            mismatches.push(format!("line {number}: expected {expected:?} in:\n{found}"));
        }
    }

    assert!(errors.is_empty(), "unexpected errors: {errors:#?}");
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n\n"));
}
