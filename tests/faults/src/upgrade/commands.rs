//! Runs the operator's commands, and kills `leasehold migrate` at chosen points.
//!
//! A store changes its format in one atomic step: a transaction on PostgreSQL, and a function call on Valkey. So a kill
//! can only come before or after that commit. A proxy stops the command at either point, by withholding the commit or
//! its response.

use super::STORE;
use crate::Fallible;
use crate::rig::nodes::Nodes;
use crate::rig::site::Site;
use crate::rig::time::Patience;
use leasehold_backend::upgrade::FORMAT;
use leasehold_services::{Connection, Kind, Program, Tap, TcpProxy};
use parking_lot::Mutex;
use rustix::process::Signal;
use std::io;
use std::path::Path;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

/// Texts that the upgrade sends in this order on one connection. The last one commits.
const POSTGRES_UPGRADE: &[&str] = &["CREATE OR REPLACE FUNCTION refuse_older_program", "COMMIT"];
const VALKEY_UPGRADE: &[&str] = &["_switch\r\n"];

/// Runs a command to its end with the settings of a node, and returns the line that contains `expected`.
pub(super) async fn printed(nodes: &Nodes, program: &Path, command: &str, expected: &str) -> Fallible<String> {
    let (running, patience) = (nodes.seats[0].beside(program, command)?, Patience::default());
    while running.is_alive() {
        patience.wait_for(&format!("the end of `{command}`, which has printed: {}", running.log())).await?;
    }

    let log = running.log();
    let found = log.lines().find(|line| line.contains(expected));
    Ok(found.ok_or_else(|| format!("`{command}` has not printed \"{expected}\": {log}"))?.to_owned())
}

/// Runs the command of `docs/backup.md`, and returns the backup's size. A Valkey Cluster has no single command.
pub(super) async fn back_up(site: &Site) -> Fallible<Option<u64>> {
    let (kind, program, arguments) = match site {
        Site::Postgres(server) => {
            (Kind::Postgres, "pg_dump", format!("--format=custom --schema={STORE} {} --file", server.url()))
        }
        Site::Valkey(server) => (Kind::Valkey, "valkey-cli", format!("-u {} --rdb", server.url())),
        Site::Folder(_) | Site::ValkeyCluster(_) => return Ok(None),
    };

    let file = tempfile::NamedTempFile::new()?;
    let mut command = Command::new(program);
    let output =
        command.envs(kind.programs()?.variables()).args(arguments.split(' ')).arg(file.path()).output().await?;
    if !output.status.success() {
        return Err(format!("{program} has failed: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(Some(file.path().metadata()?.len()))
}

/// Checks that `leasehold migrate` waits for the old nodes and names each. Then it kills the command.
pub(super) async fn kill_waiting_migration(nodes: &Nodes, new: &Path) -> Fallible {
    let migrate = nodes.seats[0].beside(new, "migrate")?;
    let mut names: Vec<_> = (0..nodes.seats.len()).map(|seat| format!("(seat-{seat} at ")).collect();
    // The log has these only after the store has refused the upgrade.
    names.extend(nodes.store.nodes().await?.iter().filter(|row| !row.dead).map(|row| format!("node={}", row.node)));

    kill_when(&migrate, "name the old nodes", || names.iter().all(|name| migrate.log().contains(name))).await
}

/// The point of the upgrade at which `leasehold migrate` is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KillPoint {
    /// The store has received everything but the commit. PostgreSQL has run all statements, and holds their locks.
    BeforeCommit,
    /// The store has committed, but the command has not received the response.
    AfterCommit,
}

/// Kills `leasehold migrate` at a point of the upgrade. Checks the format that the store has then, and returns it.
pub(super) async fn kill_migration(nodes: &mut Nodes, site: &Site, new: &Path, point: KillPoint) -> Fallible<u32> {
    let (port, texts) = match site {
        Site::Postgres(server) => (server.port(), POSTGRES_UPGRADE),
        Site::Valkey(server) => (server.port(), VALKEY_UPGRADE),
        Site::Folder(_) | Site::ValkeyCluster(_) => return Err("the proxy needs a single server".into()),
    };
    let reached = CancellationToken::new();
    let signal = reached.clone();
    let proxy = TcpProxy::tapped(port, move || Some(Stall { point, awaited: texts.into(), reached: signal.clone() }))?;

    let (store, seat) = (site.store(STORE), &mut nodes.seats[0]);
    seat.point_to(&store.through(proxy.address().port()));
    let migrate = seat.beside(new, "migrate")?;
    seat.point_to(&store);
    kill_when(&migrate, &format!("reach {point:?}"), || reached.is_cancelled()).await?;

    let format = nodes.store.format().await?;
    if (format == FORMAT) != (point == KillPoint::AfterCommit) {
        return Err(format!("a kill at {point:?} has left format {format}").into());
    }
    Ok(format)
}

/// Sends SIGKILL once the condition holds, and waits for the end. Fails if the command ends by itself.
async fn kill_when(migrate: &Program, goal: &str, is_reached: impl Fn() -> bool) -> Fallible {
    let patience = Patience::default();
    while !is_reached() {
        if !migrate.is_alive() {
            return Err(format!("`leasehold migrate` had to {goal}, but has ended: {}", migrate.log()).into());
        }
        patience.wait_for(&format!("`leasehold migrate` to {goal}")).await?;
    }

    migrate.signal(Signal::KILL)?;
    while migrate.is_alive() {
        patience.wait_for("the killed `leasehold migrate` to end").await?;
    }
    Ok(())
}

/// Forwards the traffic of one connection until the kill point, and nothing afterwards.
struct Stall {
    point: KillPoint,
    /// The texts of the upgrade that this connection has not sent yet.
    awaited: Mutex<&'static [&'static str]>,
    reached: CancellationToken,
}

impl Tap for Stall {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        let mut awaited = self.awaited.lock();
        if awaited.first().is_some_and(|text| String::from_utf8_lossy(bytes).contains(text)) {
            *awaited = &awaited[1..];
        }

        if awaited.is_empty() && self.point == KillPoint::BeforeCommit {
            self.reached.cancel();
            return Ok(());
        }
        connection.send(bytes)
    }

    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        if self.awaited.lock().is_empty() {
            self.reached.cancel();
            return Ok(());
        }
        connection.reply(bytes)
    }
}
