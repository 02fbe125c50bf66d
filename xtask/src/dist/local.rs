//! `cargo xtask pack`: packs a ready server for pip and npm, with this machine's Python and Node.
//!
//! It packs the first server that it finds: `--binary PATH`, the release build, or the demo's unoptimised build. That
//! binary needs this machine's glibc or later. The packages of a language whose runtime is missing are skipped.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::contents::Contents;
use super::platform::{Glibc, Platform};
use super::{binary, deliver, npm, wheels};
use crate::failure::{During, Failure, Outcome};
use crate::languages::{has_node, has_python};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute, output};

const NO_PYTHON: &str =
    "No wheels were made: they need `python3` 3.11 or later, with its module venv (on Debian: python3-venv).";
const NO_NODE: &str = "No npm packages were made: they need `node` 20.19, 22.12 or later, with `npm`.";

const UNOPTIMISED: &str = "Note: these packages hold the unoptimised server, which is several times slower. \
    For the optimised one, run `cargo build --release`, pack again, and install again (pip needs --force-reinstall).";

/// Packs the named server into `target/packages`. Without a name it takes the release build, or else the demo's.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let release = workspace.target().join("release/leasehold");
    let debug = workspace.target().join("debug/leasehold");
    let packages = workspace.target().join("packages");
    let (server, remedy) = match args {
        [] if release.exists() => (release, "`cargo build --release` builds it"),
        [] => (debug.clone(), "`cargo xtask demo` builds it"),
        [flag, path] if flag == "--binary" => (PathBuf::from(path), "`cargo build --release` builds one"),
        _ => return Err(Failure::usage("pack [--binary PATH]")),
    };
    let server = fs::canonicalize(&server).during(format!("no server is at {} ({remedy})", server.display()))?;
    binary::check_version(&server, remedy)?;
    if !fs::canonicalize(debug).is_ok_and(|debug| debug == server) {
        return pack(workspace, &server, &packages);
    }
    // Its symbols are a large part of its size.
    let folder = tempfile::tempdir_in(workspace.target()).during("a folder for the server")?;
    let stripped = folder.path().join("leasehold");
    execute(Command::new("strip").arg("-o").arg(&stripped).arg(&server))?;
    pack(workspace, &stripped, &packages)?;
    eprintln!("\n{UNOPTIMISED}");
    Ok(())
}

/// Packs for each language that the machine has, and prints the commands that install the files.
pub(super) fn pack(workspace: &Workspace, server: &Path, packages: &Path) -> Outcome {
    let (python, node) = (has_python(), has_node());
    if !python && !node {
        return Err(Failure::new(format!("{NO_PYTHON}\n{NO_NODE}")));
    }
    let tools = tempfile::tempdir_in(workspace.target()).during("a folder for the tools")?;
    let contents = Contents::gather(workspace, platform()?, server, tools.path().to_owned())?;
    let packers = [
        python.then(|| Step::new("wheels", || install_wheel(&contents).and_then(|()| wheels::pack(&contents)))),
        node.then(|| Step::new("npm", || npm::pack(&contents, npm::BinarySource::File))),
    ];
    steps::run("pack", packers.into_iter().flatten().collect(), OnFailure::Stop)?;
    deliver(&contents.packed(), packages)?;
    println!("\nexport PACKAGES=\"{}\"", packages.display());
    println!("{}", if python { r#"pip install "$PACKAGES"/*.whl    # in a virtual environment"# } else { NO_PYTHON });
    println!("{}", if node { r#"npm install "$PACKAGES"/*.tgz"# } else { NO_NODE });
    Ok(())
}

/// Returns the platform with this machine's C library, which a local build is linked against.
fn platform() -> Outcome<Platform> {
    if !cfg!(target_env = "gnu") {
        return Platform::of_this_machine(cfg!(target_env = "musl"), None);
    }
    let printed = output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
    let glibc = printed.split_whitespace().find_map(Glibc::parse);
    let glibc = glibc.ok_or_else(|| Failure::new(format!("getconf printed no version of glibc: {printed}")))?;
    Platform::of_this_machine(false, Some(glibc))
}

/// Installs the tool `wheel` into a virtual environment, so that the machine's Python stays as it is.
fn install_wheel(contents: &Contents) -> Outcome {
    execute(Command::new("python3").args(["-m", "venv"]).arg(&contents.tools))?;
    execute(&mut contents.tool("pip", &["install", "--quiet", "--disable-pip-version-check", "wheel"]))
}
