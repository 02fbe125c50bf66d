//! `cargo xtask upgrade`: replaces old nodes by new ones, rolls them back, replaces them again and runs `migrate`.
//!
//! If the old program has an older format, that command must lock it out. Otherwise it must still be able to join.
//!
//! One load runs throughout, and none of its calls may fail.
//! Each mix of old and new nodes answers a pass of compared calls ([`programs`]). The store's owners are read
//! ten times a second throughout. No partition may return to an earlier owner while the members stay the same.

mod programs;
mod switch;
mod waiters;

use crate::Fallible;
use crate::options::Upgrade;
use crate::report::line;
use crate::rig::load::Load;
use crate::rig::lock;
use crate::rig::nodes::{self, BRISK, Nodes};
use crate::rig::owners::{Owners, Trails};
use crate::rig::site::Site;
use crate::rig::{busy, time};
use leasehold_backend::Backend;
use leasehold_backend::upgrade::FORMAT;
use programs::Comparison;
use rustix::process::Signal;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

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
    let mut comparison = Comparison::start(old, nodes, args.seed).await?;
    let trails = Arc::new(Mutex::new(Trails::default()));
    let watch = AbortOnDropHandle::new(tokio::spawn(follow(nodes.store.clone(), trails.clone())));
    let load = Load::start(nodes, args.shape.lease(), args.rate)?;

    let has_new_format = nodes.store.format().await? < FORMAT;
    if has_new_format {
        switch::is_held_back(nodes, new).await?;
        line(&format!("{title}: `leasehold migrate` waits for the old nodes and names them"));
    }
    for (way, to) in [("old to new", new), ("rollback", old), ("forward again", new)] {
        replace_all(args, &format!("{title}, {way}"), nodes, to, &mut comparison).await?;
    }
    if has_new_format {
        switch::run(nodes, new).await?;
        line(&format!("{title}: switched; every node has the new format"));
        line(&format!("{title}: the old program says: {}", switch::refusal(nodes, old).await?));
    } else {
        switch::changes_nothing(nodes, new).await?;
        replace(nodes, 0, old).await?;
        line(&format!(
            "{title}: both programs have format {FORMAT}; an old node still joins after `leasehold migrate`"
        ));
    }
    comparison.pass(nodes, args.calls.get()).await?;

    if watch.is_finished() {
        return watch.await?;
    }
    drop(watch);
    let (audit, calls) = load.finish(nodes).await?;
    let Trails { moves, returned, .. } = std::mem::take(&mut *lock(&trails));
    line(&format!(
        "{title}\n{audit}\n  calls of clients: {}; failed: {:?}\n  compared with a lone node: {}\n  \
         changes of owner: {moves}; returns among the same members: {}",
        calls.count,
        calls.failed,
        comparison.summary(),
        returned.len()
    ));
    audit.verdict()?;
    calls.verdict()?;
    if returned.is_empty() { Ok(()) } else { Err(format!("partitions moved back and forth: {returned:?}").into()) }
}

/// Replaces the program of one node, and returns the owners once the cluster is balanced again.
async fn replace(nodes: &mut Nodes, seat: usize, to: &Path) -> Fallible<Owners> {
    let seat = &mut nodes.seats[seat];
    seat.end(Signal::TERM).await?;
    seat.install(to);
    seat.start().await?;
    nodes.balanced().await
}

async fn replace_all(
    args: &Upgrade,
    title: &str,
    nodes: &mut Nodes,
    to: &Path,
    comparison: &mut Comparison,
) -> Fallible {
    for last in 0..nodes.seats.len() {
        let owners = replace(nodes, last, to).await?;
        if last + 1 == nodes.seats.len() {
            break;
        }
        let began = time::now();
        let commands = comparison.pass(nodes, args.calls.get()).await?;
        let crossed = |from_replaced: bool| {
            let is_owned_across = |at| owners.seat_of(at).is_some_and(|owner| (owner <= last) != from_replaced);
            commands.iter().filter(|(entry, at)| (*entry <= last) == from_replaced && is_owned_across(*at)).count()
        };
        let (out, back) = (crossed(true), crossed(false));
        line(&format!("{title}: {} replaced; {out} commands went from them to the others, {back} back", last + 1));
        if out == 0 || back == 0 {
            return Err("no command has crossed between the two programs in one direction; raise --calls".into());
        }
        // Rules that disagree get at least three heartbeats to show it.
        time::pause(args.shape.lease().saturating_sub(time::since(began))).await;
    }
    Ok(())
}

/// Reads the owners until that fails.
async fn follow(store: Arc<dyn Backend>, trails: Arc<Mutex<Trails>>) -> Fallible {
    loop {
        let owners = Owners::read(&*store).await?;
        lock(&trails).add(&owners);
        time::pause(READ_EVERY).await;
    }
}
