//! `cargo xtask upgrade`: takes a cluster of the last release through the steps of `docs/upgrade.md`.
//!
//! One load runs throughout. Its calls fail while all nodes are stopped, but nothing that was acknowledged may be lost.

use crate::Fallible;
use crate::options::Upgrade;
use crate::report::line;
use crate::rig::load::Load;
use crate::rig::nodes::{self, BRISK, Nodes};
use crate::rig::owners::{Owners, Trails};
use crate::rig::site::Site;
use crate::rig::time::Patience;
use crate::rig::{busy, time};
use leasehold_backend::upgrade::FORMAT;
use rustix::process::Signal;
use std::path::Path;
use std::time::Duration;

const READ_EVERY: Duration = Duration::from_millis(100);

pub(super) async fn run(args: &Upgrade) -> Fallible {
    let (old, new) = (nodes::program(Some(&args.older))?, nodes::program(args.shape.program.as_deref())?);
    let _busy = busy::start(args.busy)?;
    for server in &args.backend {
        let site = Site::start(*server, args.shape.nodes)?;
        let mut nodes = Nodes::start(&site.store("upgrade"), &args.shape, &old, BRISK).await?;
        let result = upgrade(args, server.as_str(), &mut nodes, [&old, &new]).await;
        nodes.explain(result).map_err(|error| format!("{}: {error}", server.as_str()))?;
    }
    Ok(())
}

async fn upgrade(args: &Upgrade, title: &str, nodes: &mut Nodes, [old, new]: [&Path; 2]) -> Fallible {
    let load = Load::start(nodes, args.shape.lease(), args.rate)?;
    time::pause(args.shape.lease()).await;

    // Beside the old nodes, the new program changes nothing.
    let refusal = printed(nodes, new, "serve", "stop all nodes").await?;
    line(&format!("{title}: a new node on the old store says: {refusal}"));
    migrate_waits(nodes, new).await?;
    if nodes.store.format().await? == FORMAT {
        return Err("the store was upgraded beside old nodes".into());
    }

    for seat in &mut nodes.seats {
        seat.end(Signal::TERM).await?;
    }
    printed(nodes, new, "migrate", &format!("was upgraded to format {FORMAT}")).await?;
    let refusal = printed(nodes, old, "serve", "the store does not admit this one").await?;
    line(&format!("{title}: an old node on the new store says: {refusal}"));

    for seat in &mut nodes.seats {
        seat.install(new);
        seat.start().await?;
    }
    owners_settle(nodes, args.shape.lease()).await?;

    let (audit, calls) = load.finish(nodes).await?;
    line(&format!("{title}\n{audit}\n  calls of clients: {}; failed: {:?}", calls.count, calls.failed));
    audit.verdict()
}

/// Checks that `leasehold migrate` waits for the old nodes and names each. Then it kills the command.
async fn migrate_waits(nodes: &Nodes, new: &Path) -> Fallible {
    let (migrate, patience) = (nodes.seats[0].beside(new, "migrate")?, Patience::default());
    let mut names: Vec<_> = (0..nodes.seats.len()).map(|seat| format!("(seat-{seat} at ")).collect();
    // The log has these only after the store has refused the upgrade.
    names.extend(nodes.store.nodes().await?.iter().filter(|row| !row.dead).map(|row| format!("node={}", row.node)));

    while !names.iter().all(|name| migrate.log().contains(name)) {
        if !migrate.is_alive() {
            return Err(format!("`leasehold migrate` has ended beside old nodes: {}", migrate.log()).into());
        }
        patience.wait_for("`leasehold migrate` to name the old nodes").await?;
    }
    Ok(())
}

/// Checks that no partition returns to an earlier owner while the new cluster balances itself, or for `after` more.
async fn owners_settle(nodes: &Nodes, after: Duration) -> Fallible {
    let mut trails = Trails::default();
    let follow = async {
        while trails.returned.is_empty() {
            trails.add(&Owners::read(&*nodes.store).await?);
            time::pause(READ_EVERY).await;
        }
        Err(format!("partitions moved back and forth: {:?}", trails.returned).into())
    };
    let settle = async {
        nodes.balanced().await?;
        time::pause(after).await;
        Ok(())
    };
    tokio::select! { biased; result = follow => result, result = settle => result }
}

/// Runs a command to its end with the settings of a node, and returns the line that contains `expected`.
async fn printed(nodes: &Nodes, program: &Path, command: &str, expected: &str) -> Fallible<String> {
    let (running, patience) = (nodes.seats[0].beside(program, command)?, Patience::default());
    while running.is_alive() {
        patience.wait_for(&format!("the end of `{command}`, which has printed: {}", running.log())).await?;
    }

    let log = running.log();
    let found = log.lines().find(|line| line.contains(expected));
    Ok(found.ok_or_else(|| format!("`{command}` has not printed \"{expected}\": {log}"))?.to_owned())
}
