//! Checks the Rust SDK without its feature `anyhow`, which every other stage turns on.
//!
//! Cargo would compile the dependencies again for another selection of features. So this stage calls the compiler
//! itself, on the libraries that the tests have built.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::budgets::{artifacts, packages};
use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute};

const SDK: &str = "leasehold-sdk";

/// Application code that the feature would break.
const APPLICATION: &str = "runtime/sdk/tests/without_anyhow/application.rs";

/// Type-checks the SDK with all its other features, and then an application on top of it.
pub fn check(workspace: &Workspace) -> Outcome {
    let built = artifacts(workspace, "--test sdk")?;
    let folder = tempfile::tempdir().during("a folder for the compiler's output")?;

    let mut sdk = compiler(workspace, &built, folder.path());
    sdk.args(["runtime/sdk/src/lib.rs", "--crate-name=leasehold_sdk"]);
    let selection = format!("--package {SDK} --all-features --edges normal --depth 1");
    for ((name, version), features) in packages(workspace, &selection)? {
        if name == SDK {
            let others = features.iter().filter(|feature| *feature != "anyhow");
            sdk.args(others.map(|feature| format!("--cfg=feature=\"{feature}\"")));
        } else if name != "anyhow" {
            sdk.arg(extern_flag(&built, &name, &version)?);
        }
    }
    execute(&mut sdk)?;

    let library = folder.path().join("libleasehold_sdk.rmeta");
    let mut application = compiler(workspace, &built, folder.path());
    execute(application.arg(APPLICATION).arg(format!("--extern=leasehold_sdk={}", library.display())))
}

fn compiler(workspace: &Workspace, built: &[Value], out_dir: &Path) -> Command {
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "-Dwarnings", "--out-dir"]).arg(out_dir);
    let folders = built.iter().filter_map(|unit| Path::new(unit["filenames"][0].as_str()?).parent());
    rustc.args(folders.map(|folder| format!("-Ldependency={}", folder.display())));
    rustc.current_dir(workspace.root());
    rustc
}

/// Returns the `--extern` flag for a package's library.
fn extern_flag(built: &[Value], package: &str, version: &str) -> Outcome<String> {
    let name = package.replace('-', "_");
    let has_version = |id: &str| id.ends_with(version.trim_start_matches('v'));
    let units = built.iter().filter(|unit| unit["target"]["name"] == name);
    let mut units = units.filter(|unit| unit["package_id"].as_str().is_some_and(has_version));

    let file = units.find_map(|unit| unit["filenames"][0].as_str());
    let file = file.ok_or_else(|| Failure::new(format!("the tests have built no library of {package} {version}")))?;
    Ok(format!("--extern={name}={file}"))
}
