//! Starts the proofs of `deploy/packages/proofs/prove.sh`, which install the packed files as a user would.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use leasehold_services::{POSTGRES_VARIABLE, Postgres, PostgresConfig};

use super::contents::{Contents, VERSION};
use super::platform::{Platform, System};
use super::{binary, conda};
use crate::failure::{During, Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};

/// Returns the named proofs, or all that the platform has.
pub fn select(platform: Platform, names: &[String]) -> Outcome<Vec<&'static str>> {
    let all: &[&str] = match platform.system {
        System::Gnu(_) => &["archive", "python", "git", "npm", "glibc", "deb", "image", "workflow"],
        System::Darwin => &["archive", "python", "git", "npm"],
        System::Musl => &["archive"],
    };
    if let Some(unknown) = names.iter().find(|name| !all.contains(&name.as_str())) {
        return Err(Failure::new(format!("`{unknown}` is no proof of this platform; choose from {}", all.join(", "))));
    }
    Ok(all.iter().copied().filter(|proof| names.is_empty() || names.iter().any(|name| name == proof)).collect())
}

/// Runs the proofs. All of them run, whatever fails.
pub fn run(workspace: &Workspace, contents: &Contents, packages: &Path, proofs: &[&'static str]) -> Outcome {
    let step = |&name: &&'static str| Step::new(name, move || prove(workspace, contents, packages, name));
    steps::run("proofs", proofs.iter().map(step).collect(), OnFailure::GoOn)
}

fn prove(workspace: &Workspace, contents: &Contents, packages: &Path, name: &str) -> Outcome {
    let mut script = Command::new("bash");
    script.arg(contents.source("deploy/packages/proofs/prove.sh")).arg(name);
    for (variable, _) in env::vars_os() {
        if ["LEASEHOLD_", "PYTHON", "NODE_PATH"].iter().any(|start| variable.to_string_lossy().starts_with(start)) {
            script.env_remove(variable);
        }
    }
    let mut postgres = None;
    let mut path = vec![contents.tools.join("bin")];
    match (name, contents.platform.system) {
        ("python" | "git" | "npm", _) => {
            let started =
                Postgres::start(&PostgresConfig::default()).during("PostgreSQL for the README and the tutorial")?;
            script.env(POSTGRES_VARIABLE, postgres.insert(started).url());
        }
        ("deb" | "image" | "workflow", _) => {
            path.push(
                conda::install(workspace, "proofs", &["skopeo", "wget", "actionlint", "shellcheck"])?.join("bin"),
            );
        }
        ("glibc", System::Gnu(glibc)) => {
            script.env("COMPILER", binary::compiler(workspace, contents.platform, glibc)?);
        }
        _ => {}
    }
    path.extend(["/usr/bin", "/bin", "/usr/sbin", "/sbin"].map(PathBuf::from));
    script.env("PATH", env::join_paths(path).during("the PATH of the proofs")?);
    script.env("PACKAGES", packages).env("REPOSITORY", &contents.repository).env("VERSION", VERSION);
    execute(script.env("SOURCES", contents.source("")).env("CACHE", workspace.tools().join("dist/debian")))
}
