//! Packs the npm packages: `leasehold` with the SDK and the launcher, and one with this platform's binary.

use std::path::Path;

use serde_json::{Value, json};

use super::contents::{Contents, LICENCE, SUMMARY, VERSION, copy, read, write};
use super::platform::System;
use crate::failure::{During, Failure, Outcome};
use crate::workspace::execute;

/// Each has a package `@leasehold/NAME`. The launcher finds it by Node's `process.platform` and `process.arch`.
const PLATFORMS: [&str; 4] = ["linux-x64", "linux-arm64", "darwin-x64", "darwin-arm64"];

/// The place from which a user gets the package with the binary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BinarySource {
    /// The packages of all platforms are its optional dependencies.
    Registry,
    /// The user installs both files. pnpm fails on an optional dependency that is not published, so none is listed.
    File,
}

/// Packs both. A musl binary has no package here.
pub fn pack(contents: &Contents, source: BinarySource) -> Outcome {
    pack_sdk(contents, source)?;
    match contents.platform.system {
        System::Gnu(_) => pack_binary(contents, "linux", json!({"libc": ["glibc"]})),
        System::Darwin => pack_binary(contents, "darwin", json!({})),
        System::Musl => Ok(()),
    }
}

fn pack_sdk(contents: &Contents, source: BinarySource) -> Outcome {
    let folder = contents.source("sdks/typescript");
    let manifest: Value = serde_json::from_str(&read(&folder.join("package.json"))?).during("package.json")?;
    if manifest["version"] != VERSION {
        return Err(Failure::new(format!("sdks/typescript has not the version {VERSION}; correct its package.json")));
    }
    npm(contents, &folder, &["ci", "--ignore-scripts", "--no-audit", "--no-fund"])?;
    npm(contents, &folder, &["run", "build"])?;
    if source == BinarySource::Registry {
        // They are missing in the sources, whose lock file cannot name a version before it is published.
        // npm edits the manifest, because the order of the keys in `exports` has a meaning.
        let optional = PLATFORMS.map(|name| format!("optionalDependencies.@leasehold/{name}={VERSION}"));
        execute(contents.tool("npm", &["pkg", "set"]).args(optional).current_dir(&folder))?;
    }
    npm(contents, &folder, &["pkg", "delete", "scripts", "devDependencies"])?;
    contents.put_own_licences(&folder)?;
    npm(contents, &folder, &["pkg", "set", "files[]=LICENSE-*"])?;
    seal(contents, &folder)
}

fn pack_binary(contents: &Contents, os: &str, mut manifest: Value) -> Outcome {
    let (folder, cpu) = (contents.stage("npm"), contents.platform.by_processor("x64", "arm64"));
    manifest["name"] = json!(format!("@leasehold/{os}-{cpu}"));
    manifest["version"] = json!(VERSION);
    manifest["description"] = json!(SUMMARY);
    manifest["license"] = json!(LICENCE);
    manifest["os"] = json!([os]);
    manifest["cpu"] = json!([cpu]);
    // Yarn otherwise leaves the package in a zip file, from which nothing can be started.
    manifest["preferUnplugged"] = json!(true);
    write(&folder.join("package.json"), format!("{manifest:#}\n"), 0o644)?;
    copy(&contents.source("deploy/packages/README.md"), &folder.join("README.md"), 0o644)?;
    contents.put_binary(&folder.join("bin"))?;
    contents.put_licences(&folder)?;
    seal(contents, &folder)
}

fn seal(contents: &Contents, folder: &Path) -> Outcome {
    // A registry compares the repository with the one whose workflow publishes.
    npm(contents, folder, &["pkg", "set", concat!("repository.url=", env!("CARGO_PKG_REPOSITORY"))])?;
    npm(contents, folder, &["pack", "--pack-destination", &contents.packed().to_string_lossy()])
}

fn npm(contents: &Contents, folder: &Path, args: &[&str]) -> Outcome {
    execute(contents.tool("npm", args).args(["--loglevel=warn", "--no-update-notifier"]).current_dir(folder))
}
