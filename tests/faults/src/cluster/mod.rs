//! `cargo xtask cluster`: kills, freezes and restarts node processes under load.
//!
//! Before each fault every node has its share, and every partition has just answered a probe. A round fails if a
//! partition is unserved for more than the lease plus two seconds, or if the audit finds a problem.

mod probes;

use crate::Fallible;
use crate::options::Cluster;
use crate::report::line;
use crate::rig::load::Load;
use crate::rig::nodes::{self, BRISK, Nodes, Seat};
use crate::rig::options::Server;
use crate::rig::site::Site;
use crate::rig::{busy, time};
use leasehold_backend::{Entropy, SystemEntropy};
use probes::{Gap, Probes};
use rustix::process::Signal;
use std::time::Duration;

/// The time beyond the lease for which a partition may be unserved.
const TAKEOVER_MAX: Duration = Duration::from_secs(2);

/// The time before a killed process starts again.
const DOWN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    ShortFreeze,
    LongFreeze,
    Terminate,
}

impl Fault {
    pub const ALL: [Self; 4] = [Self::Kill, Self::ShortFreeze, Self::LongFreeze, Self::Terminate];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kill => "SIGKILL",
            Self::ShortFreeze => "SIGSTOP, short",
            Self::LongFreeze => "SIGSTOP, long",
            Self::Terminate => "SIGTERM",
        }
    }

    /// Causes the fault, and brings the node back.
    pub async fn strike(self, seat: &mut Seat, lease: Duration) -> Fallible {
        match self {
            Self::Kill => {
                seat.end(Signal::KILL).await?;
                time::pause(DOWN).await;
                seat.start().await
            }
            Self::ShortFreeze => freeze(seat, lease / 3).await,
            // Only a takeover keeps the bound.
            Self::LongFreeze => freeze(seat, lease + time::stretched(TAKEOVER_MAX) + Duration::from_millis(500)).await,
            Self::Terminate => seat.restart().await,
        }
    }
}

async fn freeze(seat: &Seat, length: Duration) -> Fallible {
    seat.running()?.signal(Signal::STOP)?;
    time::pause(length).await;
    Ok(seat.running()?.signal(Signal::CONT)?)
}

/// Runs all rounds on all stores. A store's rounds end with its first failure.
pub(super) async fn run(args: &Cluster) -> Fallible {
    let start = |server: &Server| Ok((*server, Site::start(*server, args.shape.nodes)?));
    let sites: Vec<_> = args.backend.iter().map(start).collect::<Fallible<_>>()?;
    let _busy = busy::start(args.busy)?;
    let ends = futures::future::join_all(sites.iter().map(|(server, site)| rounds(args, *server, site))).await;
    let failures: Vec<_> = ends.into_iter().filter_map(|end| Some(end.err()?.to_string())).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

async fn rounds(args: &Cluster, server: Server, site: &Site) -> Fallible {
    let program = nodes::program(args.shape.program.as_deref())?;
    for number in 1..=args.rounds.get() {
        let title = format!("{}, round {number}", server.as_str());
        let mut nodes = Nodes::start(&site.store(&format!("round_{number}")), &args.shape, &program, BRISK).await?;
        let result = round(args, &title, &mut nodes).await;
        nodes.explain(result).map_err(|error| format!("{title}: {error}"))?;
    }
    Ok(())
}

async fn round(args: &Cluster, title: &str, nodes: &mut Nodes) -> Fallible {
    let (lease, seats) = (args.shape.lease(), nodes.seats.len());
    let load = Load::start(nodes, lease, args.rate)?.with_operators();
    let probes = Probes::start(nodes, &load.targets().await?)?;
    let (began, entropy, mut faults) = (time::now(), SystemEntropy::default(), 0);
    let mut victim = entropy.next_u64() as usize % seats;
    probes.avoid(victim);
    let (mut owners, mut worst) = (nodes.balanced().await?, probes.sweep().await?);
    for fault in Fault::ALL.into_iter().cycle() {
        let (at, owned) = (time::wall(), owners.of_seat(victim).count());
        fault.strike(&mut nodes.seats[victim], lease).await?;
        owners = nodes.balanced().await?;
        let struck = victim;
        victim = (victim + 1 + entropy.next_u64() as usize % (seats - 1)) % seats;
        probes.avoid(victim);
        let gap = probes.sweep().await?;
        let (name, seconds) = (fault.as_str(), gap.length.as_secs_f64());
        line(&format!("{title}: at {at} {name:<14} seat {struck} with {owned} partitions, longest gap {seconds:.2} s"));
        worst = worst.max(gap);
        faults += 1;
        if faults >= Fault::ALL.len() && time::since(began) >= args.length {
            break;
        }
    }
    drop(probes);
    let (length, bound) = (time::since(began).as_secs(), lease + time::stretched(TAKEOVER_MAX));
    let (audit, calls) = load.finish(nodes).await?;
    let Gap { length: longest, partition } = worst;
    let unserved = format!("{partition} for {:.2} s, of at most {:.2} s", longest.as_secs_f64(), bound.as_secs_f64());
    line(&format!(
        "{title}: {seats} nodes, {faults} faults in {length} s\n{audit}\n  \
         calls of clients: {}; refused or repeated: {:?}\n  longest unserved: {unserved}",
        calls.count, calls.failed
    ));
    audit.verdict()?;
    if longest > bound { Err(format!("unserved: {unserved}").into()) } else { Ok(()) }
}
