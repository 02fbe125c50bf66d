//! `cargo xtask bench`: one benchmark by name. It is built as `dist`, unless `--release` or `--debug` is given.

use leasehold_services::{Kind, Services};

use crate::failure::{During, Failure, Outcome};
use crate::languages::Tools;
use crate::proofs;
use crate::workspace::{Workspace, execute, profile};

/// Every benchmark, in the order in which `bench all` runs them.
const NAMES: [&str; 25] = [
    "throughput",
    "embedded",
    "latency",
    "remote",
    "idle",
    "reads",
    "flow",
    "streams",
    "admission",
    "retention",
    "subscribe",
    "search",
    "lanes",
    "steps",
    "journal",
    "children",
    "schedules",
    "keys",
    "actors",
    "idle-actors",
    "stored",
    "spread",
    "fair",
    "suspend",
    REQUESTS,
];

/// The bench of the SDKs. It needs those of Python and TypeScript installed.
const REQUESTS: &str = "requests";

/// The benches of a cluster. They need a store on a server.
const OF_CLUSTERS: [&str; 7] = ["moves", "rolling", "forward", "elsewhere", "scale", "alone", "idle-cluster"];

/// The bench of one node process on SQLite. It is no part of `bench all`.
const FLOOD: &str = "flood";

/// The bench of `leasehold migrate --to`. It uses all stores, and is no part of `bench all`.
const MIGRATE: &str = "migrate";

/// The comparison with other systems. It installs them, and is no part of `bench all`.
const PEERS: &str = "peers";

/// Half an hour of load. It is no part of `bench all`.
const STEADY: &str = "steady";

/// It starts a Valkey Cluster of its own, and is no part of `bench all`.
const SHARDS: &str = "shards";

/// Builds the benchmarks and runs the named one, or with `all` each in turn,
/// with the arguments that follow the name. A bench on a server starts its own.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    if args.first().is_some_and(|name| proofs::NAMES.contains(&name.as_str())) {
        return proofs::run(workspace, args);
    }
    let (profile, args) = profile(args, "dist");
    let Some((name, rest)) = args.split_first() else {
        let names = [&NAMES[..], &OF_CLUSTERS, &[FLOOD, MIGRATE, PEERS, STEADY, SHARDS]].concat().join(", ");
        return Err(Failure::usage(&format!("bench NAME|all [args...]; names: {names}")));
    };
    if name == FLOOD || name == MIGRATE || OF_CLUSTERS.contains(&name.as_str()) {
        return with_processes(workspace, profile, &args);
    }
    let backend = backend(rest);
    let server = match backend {
        "postgres" => Some(Kind::Postgres),
        "redis" | "valkey" => Some(Kind::Valkey),
        _ => (name == SHARDS).then_some(Kind::Valkey),
    };
    if let Some(server) = server {
        Services::install(&[server]).during("services")?;
    }
    let run = |name: &str| {
        execute(&mut workspace.build(profile, "--bin bench"))?;
        let mut bench = workspace.binary(profile, "bench", &[&[name.to_owned()][..], rest].concat())?;
        if name == REQUESTS {
            bench.env("PATH", with_sdks(workspace, profile)?.path());
        }
        execute(&mut bench)
    };
    if name != "all" {
        return run(name);
    }
    for name in NAMES {
        run(name)?;
    }
    if server.is_some() {
        // The other arguments are those of the benches above.
        for name in OF_CLUSTERS {
            let mut args = [name, "--backend", backend].map(str::to_owned).to_vec();
            args.extend(rest.iter().find(|word| *word == "--json").cloned());
            with_processes(workspace, profile, &args)?;
        }
    }
    Ok(())
}

/// Installs the SDKs of Python and TypeScript.
fn with_sdks(workspace: &Workspace, profile: &str) -> Outcome<Tools> {
    let tools = Tools::locate(workspace, workspace.target().join(profile))?;
    tools.install_python()?;
    tools.install_typescript()?;
    Ok(tools)
}

/// Runs a bench that starts the `leasehold` program.
fn with_processes(workspace: &Workspace, profile: &str, args: &[String]) -> Outcome {
    Services::install(&[Kind::Postgres, Kind::Valkey]).during("services")?;
    execute(&mut workspace.build(profile, "--bin bench --bin leasehold"))?;
    workspace.run_binary(profile, "bench", args)
}

/// The store that the arguments name.
fn backend(args: &[String]) -> &str {
    let joined = args.iter().find_map(|word| word.strip_prefix("--backend="));
    let apart = || Some(args.get(args.iter().position(|word| word == "--backend")? + 1)?.as_str());
    joined.or_else(apart).unwrap_or("sqlite")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_is_found_in_both_spellings() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(backend(&words("--json --backend postgres --rounds 2")), "postgres");
        assert_eq!(backend(&words("--backend=redis")), "redis");
        assert_eq!(backend(&words("--json --backend")), "sqlite");
    }
}
