//! Runs `leasehold migrate` on a serving cluster, for `cargo xtask upgrade`.

use crate::Fallible;
use crate::rig::nodes::Nodes;
use crate::rig::time::Patience;
use leasehold_backend::upgrade::FORMAT;
use leasehold_core::ids::NodeId;
use leasehold_services::Program;
use std::path::Path;

/// Checks that the switch waits for a cluster of old nodes and names each. Then it kills the command.
pub(super) async fn is_held_back(nodes: &Nodes, new: &Path) -> Fallible {
    let (migrate, patience) = (nodes.seats[0].beside(new, "migrate")?, Patience::default());
    let mut names: Vec<_> = (0..nodes.seats.len()).map(|seat| format!("(seat-{seat} at ")).collect();
    // The log has these only after the store has refused the switch.
    names.extend(living(nodes).await?.iter().map(|node| format!("node={node}")));
    while !names.iter().all(|name| migrate.log().contains(name)) {
        if !migrate.is_alive() {
            return Err(format!("`leasehold migrate` has ended beside old nodes: {}", migrate.log()).into());
        }
        patience.wait_for("`leasehold migrate` to name the old nodes").await?;
    }
    Ok(())
}

/// Switches the store, and waits until every node has learned it within its present life.
pub(super) async fn run(nodes: &Nodes, new: &Path) -> Fallible {
    if nodes.store.format().await? == FORMAT {
        return Err("the store was switched before `leasehold migrate`".into());
    }
    let before = living(nodes).await?;
    let log = ended(&nodes.seats[0].beside(new, "migrate")?).await?;
    if nodes.store.format().await? != FORMAT {
        return Err(format!("`leasehold migrate` has not switched the store: {log}").into());
    }
    let (learned, patience) = (format!("the store has format {FORMAT}"), Patience::default());
    while !nodes.seats.iter().all(|seat| seat.log().contains(&learned)) {
        patience.wait_for("the nodes to learn the format").await?;
    }
    if living(nodes).await? == before { Ok(()) } else { Err("the switch has ended the life of a node".into()) }
}

/// Checks that the command finds a store of the newest format up to date, and ends no node.
pub(super) async fn changes_nothing(nodes: &Nodes, new: &Path) -> Fallible {
    let before = living(nodes).await?;
    let log = ended(&nodes.seats[0].beside(new, "migrate")?).await?;
    if !log.contains("up to date") || log.contains("upgraded") {
        return Err(format!("`leasehold migrate` has not found the store up to date: {log}").into());
    }
    if living(nodes).await? == before { Ok(()) } else { Err("`leasehold migrate` has ended a node".into()) }
}

/// Starts the old program, and returns the line with which it refuses the store.
pub(super) async fn refusal(nodes: &Nodes, old: &Path) -> Fallible<String> {
    let log = ended(&nodes.seats[0].beside(old, "serve")?).await?;
    let refusal = log.lines().find(|line| line.contains("the store does not admit this one"));
    Ok(refusal.ok_or_else(|| format!("the old program has not refused the store: {log}"))?.to_owned())
}

async fn living(nodes: &Nodes) -> Fallible<Vec<NodeId>> {
    Ok(nodes.store.nodes().await?.iter().filter(|row| !row.dead).map(|row| row.node).collect())
}

/// Waits for the end of a command, and returns its output.
async fn ended(program: &Program) -> Fallible<String> {
    let patience = Patience::default();
    while program.is_alive() {
        patience.wait_for(&format!("the end of a command, which has printed: {}", program.log())).await?;
    }
    Ok(program.log())
}
