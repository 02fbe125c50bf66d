//! `cargo xtask upgrade`: takes a cluster of the last release through the steps of `docs/upgrade.md`.
//!
//! Workers and clients of that release run throughout. Their calls fail while all nodes are stopped, but nothing that
//! was acknowledged may be lost, and no step with a stored result may run again.
//!
//! The rig's [`Load`] adds flows and idempotency keys to the old store. Its workers use the current SDK, which needs a
//! current server, so they start after the upgrade.

mod audit;
mod commands;
mod drivers;
mod inbox;
mod work;

use crate::Fallible;
use crate::options::Upgrade;
use crate::report::line;
use crate::rig::load::Load;
use crate::rig::nodes::{self, BRISK, Nodes};
use crate::rig::owners::{Owners, Trails};
use crate::rig::site::Site;
use crate::rig::{self, busy, time};
use audit::Audit;
use commands::{KillPoint, printed};
use drivers::Drivers;
use inbox::Inbox;
use leasehold_backend::upgrade::FORMAT;
use rustix::process::Signal;
use std::path::PathBuf;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The store's schema or prefix.
const STORE: &str = "upgrade";

const READ_EVERY: Duration = Duration::from_millis(100);

pub(super) async fn run(args: &Upgrade) -> Fallible {
    let (old, new) = (nodes::program(Some(&args.older))?, nodes::program(args.shape.program.as_deref())?);
    let _busy = busy::start(args.busy)?;
    for server in &args.backend {
        line(server.as_str());
        let site = Site::start(*server, args.shape.nodes)?;
        let mut nodes = Nodes::start(&site.store(STORE), &args.shape, &old, BRISK).await?;
        let drivers = Drivers::start(args, &nodes).await?;
        let inbox = Inbox::start(args, &site)?;

        let proof = Proof { args, old: old.clone(), new: new.clone(), site, drivers, inbox };
        let result = Box::pin(proof.run(&mut nodes)).await;
        nodes.explain(result).map_err(|error| format!("{}: {error}\n{}", server.as_str(), proof.drivers.logs()))?;
    }
    Ok(())
}

/// The proof on one store.
struct Proof<'a> {
    args: &'a Upgrade,
    old: PathBuf,
    new: PathBuf,
    site: Site,
    drivers: Drivers,
    /// Only PostgreSQL has an inbox.
    inbox: Option<Inbox>,
}

impl Proof<'_> {
    async fn run(&self, nodes: &mut Nodes) -> Fallible {
        let upgraded = CancellationToken::new();
        let steps = async {
            let _done = upgraded.drop_guard_ref();
            self.prepare(nodes).await?;
            self.upgrade(nodes).await
        };
        let (load, ()) = tokio::try_join!(steps, self.drivers.submit_until(&upgraded, self.args.rate))?;

        let mut submitted = self.drivers.submitted();
        if let Some(inbox) = &self.inbox {
            submitted.extend(inbox.stop().await?);
        }
        let found = audit::read(nodes, &submitted).await?;
        let audit = Audit::compare(&submitted, &found, &self.drivers.stop().await?);
        line(&format!("{audit}"));
        rig::verdict(&audit.problems)?;

        let (audit, calls) = load.finish(nodes).await?;
        line(&format!("{audit}\n  calls of clients: {}; failed: {:?}", calls.count, calls.failed));
        audit.verdict()
    }

    /// Takes the steps beside the old nodes, none of which may change the store's format.
    async fn prepare(&self, nodes: &Nodes) -> Fallible {
        self.drivers.reach_pauses().await?;
        self.await_inbox_commits().await?;

        let refusal = printed(nodes, &self.new, "serve", "stop all nodes").await?;
        line(&format!("  a new node on the old store says: {refusal}"));
        printed(nodes, &self.new, "migrate --dry-run", &format!("would be upgraded to format {FORMAT}")).await?;
        commands::kill_waiting_migration(nodes, &self.new).await?;
        if let Some(bytes) = commands::back_up(&self.site).await? {
            line(&format!("  backup: {bytes} bytes"));
        }

        if nodes.store.format().await? == FORMAT {
            return Err("the store was upgraded beside old nodes".into());
        }
        Ok(())
    }

    /// Stops the old nodes, migrates the store, and starts the new nodes. Returns the rig's load, which still runs.
    async fn upgrade(&self, nodes: &mut Nodes) -> Fallible<Load> {
        let (routes, node_lease) = (nodes::routes(&nodes.seats)?, self.args.shape.lease());
        let load = Load::without_workers(&routes, nodes.config, self.args.rate);
        time::pause(node_lease).await;

        for seat in &mut nodes.seats {
            seat.end(Signal::TERM).await?;
        }
        let stopped_at = time::now();
        self.drivers.nodes_have_stopped(nodes).await?;
        self.migrate(nodes).await?;
        // The outage must outlast the workers' short leases.
        time::pause(work::SHORT_LEASE.saturating_sub(time::since(stopped_at))).await;

        for seat in &mut nodes.seats {
            seat.install(&self.new);
            seat.start().await?;
        }
        line(&format!("  seconds from the last old node to the last new one: {}", time::since(stopped_at).as_secs()));
        load.add_workers(&routes, node_lease * 3, self.args.rate)?;
        self.drivers.nodes_have_started().await?;
        owners_settle(nodes, node_lease).await?;
        self.await_inbox_commits().await?;
        Ok(load)
    }

    /// Migrates the store, while transactional submits arrive in both formats.
    async fn migrate(&self, nodes: &mut Nodes) -> Fallible {
        let commits_before = self.inbox.as_ref().map(Inbox::commits).transpose()?;
        self.await_inbox_commits().await?;

        if matches!(self.site, Site::ValkeyCluster(_)) {
            line("  `migrate` is not killed, because its connections to a Valkey Cluster would bypass the proxy");
            printed(nodes, &self.new, "migrate", &format!("was upgraded to format {FORMAT}")).await?;
        } else {
            for point in [KillPoint::BeforeCommit, KillPoint::AfterCommit] {
                let format = commands::kill_migration(nodes, &self.site, &self.new, point).await?;
                line(&format!("  `migrate` is killed at {point:?}, and leaves format {format}"));
            }
            printed(nodes, &self.new, "migrate", "up to date").await?;
        }
        let refusal = printed(nodes, &self.old, "serve", "the store does not admit this one").await?;
        line(&format!("  an old node on the new store says: {refusal}"));

        self.await_inbox_commits().await?;
        if let Some((inbox, before)) = self.inbox.as_ref().zip(commits_before) {
            line(&format!("  transactional submits while no node runs: {}", inbox.commits()? - before));
        }
        Ok(())
    }

    async fn await_inbox_commits(&self) -> Fallible {
        match &self.inbox {
            Some(inbox) => inbox.await_commits().await,
            None => Ok(()),
        }
    }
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
