//! `cargo xtask proof NAME`: one test with real processes. It is built as `release`, unless `--debug` is given.

use leasehold_services::{Kind, Services};

use crate::failure::{During, Failure, Outcome};
use crate::languages::Tools;
use crate::workspace::{Workspace, execute, profile};
use crate::{services, upgrade};

/// The subcommands of the program `proofs`.
pub const NAMES: [&str; 15] = [
    "kills",
    "faults",
    "cluster",
    "proxies",
    "upgrade",
    "orders",
    "deploys",
    "wallets",
    "players",
    "failovers",
    "follow-ups",
    "groups",
    "fires",
    "older",
    "footprint",
];

/// The program, and the server that it starts.
pub const TARGETS: &str = "--bin proofs --bin leasehold";

/// Fetches and builds what the proof named by the first argument needs, and runs it with the others.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let (profile, mut args) = profile(args, "release");
    let Some(name) = NAMES.into_iter().find(|name| args.first().is_some_and(|first| first == name)) else {
        return Err(Failure::usage(&format!("proof NAME [--debug] [args...]; names: {}", NAMES.join(", "))));
    };
    match name {
        "kills" | "footprint" => {}
        "faults" => services::install()?,
        "proxies" => {
            Services::install(&[Kind::Postgres, Kind::Valkey, Kind::Nginx, Kind::HaProxy]).during("services")?;
        }
        _ => Services::install(&[Kind::Postgres, Kind::Valkey]).during("services")?,
    }
    upgrade::add_older_program(workspace, name, profile, &mut args)?;
    execute(&mut workspace.build(profile, TARGETS))?;
    let mut proofs = workspace.binary(profile, "proofs", &args)?;
    if args.iter().any(|word| word == "--overload") {
        let tools = Tools::locate(workspace, workspace.target().join(profile))?;
        tools.install_python()?;
        tools.install_typescript()?;
        proofs.env("PATH", tools.path());
    }
    execute(&mut proofs)
}
