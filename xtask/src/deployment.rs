//! The nightly stages `alerts` and `deployment`, which run the scripts of `deploy/checks` with real tools.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use leasehold_services::Kind;

use crate::dist::conda;
use crate::failure::{During, Outcome};
use crate::languages::Tools;
use crate::workspace::{Workspace, execute};

const FOLDER: &str = "deploy/checks";
const KUBERNETES_VALIDATOR: &str = "kubernetes-validate==1.37.0";
const COMPOSE: &str = "docker-compose=5.5.1";

/// Runs Prometheus with the shipped rules through four incidents.
pub fn alerts(workspace: &Workspace, _: &[String]) -> Outcome {
    let tools = prepare(workspace)?;
    let mut command = tools.command(FOLDER, "python -B alerts.py");
    add_programs(&mut command, &tools, Vec::new())?;

    workspace.services().start()?;
    workspace.services().tell(&mut command);
    let outcome = execute(&mut command);
    workspace.services().stop();
    outcome
}

/// Validates the files for Kubernetes, Compose and Prometheus.
pub fn files(workspace: &Workspace, _: &[String]) -> Outcome {
    let tools = prepare(workspace)?;
    let compose = conda::install(workspace, "compose", &[COMPOSE])?;
    // The validator's dependencies stay out of the SDK's pinned environment.
    let venv = workspace.tools().join("deployment");
    execute(tools.command("", "python -m venv").arg(&venv))?;
    execute(Command::new(venv.join("bin/pip")).args(["install", "--quiet", KUBERNETES_VALIDATOR]))?;

    let mut command = tools.command(FOLDER, "env");
    command.arg(venv.join("bin/python")).args(["-B", "deployment.py"]);
    add_programs(&mut command, &tools, vec![venv.join("bin"), compose.join("bin")])?;
    execute(&mut command)
}

fn prepare(workspace: &Workspace) -> Outcome<Tools> {
    execute(&mut workspace.build("debug", "--bin leasehold"))?;
    let tools = Tools::locate(workspace, workspace.target().join("debug"))?;
    tools.install_python()?;
    Ok(tools)
}

/// Appends Prometheus, which comes in one package with promtool, and further folders to the command's `PATH`.
fn add_programs(command: &mut Command, tools: &Tools, further: Vec<PathBuf>) -> Outcome {
    let prometheus = Kind::Promtool.programs().during("Prometheus")?;
    command.envs(prometheus.variables());
    let folders = env::split_paths(tools.path()).chain(further).chain([prometheus.folder]);
    command.env("PATH", env::join_paths(folders).during("PATH")?);
    Ok(())
}
