//! Installs the pinned Python packages of `requirements.txt` beside the other programs.

use crate::apt::Apt;
use crate::error::{During, ServiceError, ServiceResult};
use crate::install::{Kind, Programs, directory, remove};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

const WHAT: &str = "datamodel-code-generator";
const REQUIREMENTS: &str = include_str!("requirements.txt");

/// Returns a folder for `PYTHONPATH` with `datamodel-code-generator` and `pydantic`. Fetches them on first use.
pub fn python_packages() -> ServiceResult<PathBuf> {
    let (python, directory) = (Kind::Python.programs()?, directory()?);
    let lock = File::create(directory.join("lock")).at(&directory)?;
    lock.lock().at(&directory)?;
    let folder = directory.join(format!("python-{}.{}-packages", python.version.major, python.version.minor));
    // The list is written last, so it marks a complete installation.
    let installed = folder.join("requirements.txt");
    if fs::read_to_string(&installed).is_ok_and(|list| list == REQUIREMENTS) {
        return Ok(folder);
    }
    remove(&folder)?;
    let mut pip = pip(&python, &directory)?;
    pip.args(["install", "--quiet", "--disable-pip-version-check", "--no-deps", "--only-binary=:all:", "--target"]);
    let ran =
        pip.arg(&folder).args(REQUIREMENTS.lines().filter(|line| !line.starts_with('#'))).output().during("pip")?;
    if !ran.status.success() {
        return Err(ServiceError::Install { what: WHAT, reason: String::from_utf8_lossy(&ran.stderr).into_owned() });
    }
    fs::write(&installed, REQUIREMENTS).at(&installed)?;
    Ok(folder)
}

/// Returns the command `pip`. Debian's Python comes without it; there it runs from Debian's wheel.
fn pip(python: &Programs, directory: &Path) -> ServiceResult<Command> {
    let command = || {
        let mut command = Command::new(python.program("python3"));
        command.envs(python.variables()).args(["-m", "pip"]);
        command
    };
    let mut pip = command();
    if command().arg("--version").output().during("python3")?.status.success() {
        return Ok(pip);
    }
    let (system, unpacked) = (wheel(Path::new("/")), directory.join("pip"));
    if system.is_none() {
        remove(&unpacked)?;
        Apt::new(Path::new("/"), directory.join("apt"), "pip")?.unpack(&["python3-pip-whl"], &unpacked)?;
    }
    let missing = || ServiceError::Install { what: WHAT, reason: "python3-pip-whl holds no wheel of pip".to_owned() };
    pip.env("PYTHONPATH", system.or_else(|| wheel(&unpacked)).ok_or_else(missing)?);
    Ok(pip)
}

fn wheel(root: &Path) -> Option<PathBuf> {
    let mut wheels = fs::read_dir(root.join("usr/share/python-wheels")).ok()?.flatten();
    wheels.find(|entry| entry.file_name().to_string_lossy().starts_with("pip-")).map(|entry| entry.path())
}
