//! `cargo xtask clients`: generates a Python client and TypeScript types from `docs/openapi.json`, and tries them.
//!
//! Needs `python3` with `venv`, and `npm`. The generators are installed below the build directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::{During, Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};

const PYTHON_GENERATOR: &str = "openapi-python-client==0.29.1";
const NODE_PACKAGES: [&str; 2] = ["openapi-typescript@7.13.0", "typescript@5.9.3"];

/// The only route that may cause a warning. It returns a SQLite file.
const NOT_JSON: &str = "POST /v1/admin/backup ";

/// Runs both checks. `--program` names a `leasehold` to use in place of a debug build.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let program = match args {
        [] => {
            execute(&mut workspace.build("debug", "--bin leasehold"))?;
            workspace.target().join("debug/leasehold")
        }
        [option, path] if option == "--program" => fs::canonicalize(path).during(path)?,
        _ => return Err(Failure::usage("clients [--program PATH]")),
    };
    let folder = workspace.tools().join("clients");
    fs::create_dir_all(&folder).during(folder.display())?;
    let document = workspace.root().join("docs/openapi.json");
    let steps = vec![
        Step::new("python", || python(&folder, &document, &program)),
        Step::new("typescript", || typescript(&folder, &document)),
    ];
    steps::run("clients", steps, OnFailure::GoOn)
}

fn command(folder: &Path, program: impl Into<PathBuf>, args: &[&str]) -> Command {
    let mut command = Command::new(program.into());
    command.current_dir(folder).args(args);
    command
}

fn write(folder: &Path, name: &str, text: &str) -> Outcome {
    fs::write(folder.join(name), text).during(name)
}

fn python(folder: &Path, document: &Path, program: &Path) -> Outcome {
    let installed = |name: &str, args: &[&str]| command(folder, folder.join("venv/bin").join(name), args);
    execute(&mut command(folder, "python3", &["-m", "venv", "venv"]))?;
    execute(&mut installed("pip", &["install", "--quiet", PYTHON_GENERATOR]))?;
    // The default hooks only format the code.
    write(folder, "generator.yml", "post_hooks: []\n")?;
    let options = ["--config", "generator.yml", "--meta", "none", "--output-path", "generated", "--overwrite"];
    let mut generate = installed("openapi-python-client", &["generate"]);
    let generated = generate.args(options).arg("--path").arg(document).output().during("the generator")?;
    let report = String::from_utf8_lossy(&[generated.stdout, generated.stderr].concat()).into_owned();
    if !generated.status.success() || has_warning(&report) {
        return Err(Failure::new(format!("openapi-python-client reports:\n{report}")));
    }
    write(folder, "calls.py", include_str!("clients/calls.py"))?;
    execute(installed("python", &["calls.py"]).arg(program))
}

/// Returns true if the generator reports more than the route that is not JSON.
fn has_warning(report: &str) -> bool {
    let is_warning = |line: &&str| ["WARNING", "ERROR", "Unable to"].iter().any(|word| line.starts_with(word));
    report.lines().filter(is_warning).any(|line| !line.contains(NOT_JSON))
}

fn typescript(folder: &Path, document: &Path) -> Outcome {
    let installed = |name: &str, args: &[&str]| command(folder, folder.join("node_modules/.bin").join(name), args);
    write(folder, "package.json", "{}")?;
    execute(command(folder, "npm", &["install", "--no-audit", "--no-fund", "--ignore-scripts"]).args(NODE_PACKAGES))?;
    execute(installed("openapi-typescript", &["--output", "generated.ts"]).arg(document))?;
    write(folder, "requests.ts", include_str!("clients/requests.ts"))?;
    execute(&mut installed("tsc", &["--strict", "--noEmit", "--target", "es2022", "requests.ts"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_warning_for_the_backup_passes() {
        let backup = "Generating\nWARNING parsing POST /v1/admin/backup within maintenance.\nCannot parse response\n";
        assert!(!has_warning(backup));
        for other in ["WARNING parsing POST /v1/executions within executions.", "Unable to process schema /a"] {
            assert!(has_warning(&format!("{backup}{other}")), "{other}");
        }
    }
}
