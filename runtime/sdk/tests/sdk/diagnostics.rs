//! Checks the compiler's messages for wrong handlers, with one `rustc` run against the library that Cargo has built.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mistakes/handlers.rs");

/// Cargo keeps one library for each set of features. This returns the newest that has the feature `engine`.
fn sdk_library(deps: &Path) -> PathBuf {
    let libraries = fs::read_dir(deps).unwrap().filter_map(|entry| {
        let path = entry.unwrap().path();
        let hash = path.file_name()?.to_str()?.strip_prefix("libleasehold_sdk-")?.strip_suffix(".rlib")?;
        let sources = fs::read_to_string(deps.join(format!("leasehold_sdk-{hash}.d"))).ok()?;
        sources.contains("actor_handler.rs").then_some(path)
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
    let program = std::env::current_exe().unwrap();
    let deps = program.parent().unwrap();
    let out_dir = tempfile::tempdir().unwrap();
    let output = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
        .args([SOURCE, "--edition=2024", "--crate-type=lib", "--emit=metadata", "--error-format=json", "-Awarnings"])
        .arg(format!("-Ldependency={}", deps.display()))
        .arg(format!("--extern=leasehold_sdk={}", sdk_library(deps).display()))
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
