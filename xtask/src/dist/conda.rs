//! Installs programs from conda-forge below the build directory.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::contents::remove;
use crate::failure::{During, Outcome};
use crate::workspace::{Workspace, execute};

/// Returns the folder `name` with these packages, and installs them unless an earlier run has.
pub fn install(workspace: &Workspace, name: &str, packages: &[&str]) -> Outcome<PathBuf> {
    let root = workspace.tools().join("dist");
    let folder = root.join(name);
    // The programs hold their own path, so a folder that has moved is installed anew.
    let (marker, wanted) = (folder.join("installed"), format!("{} in {}", packages.join(" "), folder.display()));
    if fs::read_to_string(&marker).is_ok_and(|installed| installed == wanted) {
        return Ok(folder);
    }
    let found = Command::new("micromamba").arg("--version").output();
    found.during("micromamba fetches these tools; install it, and put it on the PATH")?;
    println!("== installing {wanted}");
    remove(&folder)?;
    let mut create = Command::new("micromamba");
    create.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
    execute(create.arg("--root-prefix").arg(root.join("cache")).arg("--prefix").arg(&folder).args(packages))?;
    fs::write(&marker, wanted).during(marker.display())?;
    Ok(folder)
}
