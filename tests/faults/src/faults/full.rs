//! There is no room: on the disk of SQLite and of PostgreSQL, and in the
//! memory of Valkey. Creates must be refused with the error that says so, and
//! everything must go on once there is room again.

use super::account::Account;
use super::mount::{Mount, run};
use super::play::Play;
use super::server::{Running, Server};
use super::{Case, Scene, nothing};
use crate::rig::ledger::Entry;
use crate::rig::site::{Class, Store};
use crate::{Fallible, block_on};
use leasehold_services::Flavour;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use std::os::unix::fs::{MetadataExt, chown};
use std::process::Command;
use std::time::Duration;

/// All of them.
pub const CASES: &[Case] = &[
    Case {
        fault: "disk full",
        target: "sqlite, tmpfs",
        promise: PROMISE,
        obstacle: Mount::obstacle,
        scene: || Ok(Box::new(SqliteDisk)),
    },
    Case {
        fault: "disk full",
        target: "sqlite, file-size limit",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(SqliteFile)),
    },
    Case {
        fault: "disk full",
        target: "postgres, tablespace on tmpfs",
        promise: PROMISE,
        obstacle: Mount::obstacle,
        scene: || Ok(Box::new(PostgresDisk::new()?)),
    },
    Case {
        fault: "disk full",
        target: "postgres, all of it on tmpfs",
        promise: PROMISE,
        obstacle: Mount::obstacle,
        scene: || Ok(Box::new(PostgresWhole::new()?)),
    },
    Case {
        fault: "memory full",
        target: "valkey",
        promise: MEMORY,
        obstacle: nothing,
        scene: || Ok(Box::new(Memory { server: Server::redis(Flavour::Valkey, "everysec", Class::Acknowledged)? })),
    },
    Case {
        fault: "memory full",
        target: "redis",
        promise: MEMORY,
        obstacle: nothing,
        scene: || Ok(Box::new(Memory { server: Server::redis(Flavour::Redis, "everysec", Class::Acknowledged)? })),
    },
    Case {
        fault: "memory full, node restarted",
        target: "valkey",
        promise: MEMORY,
        obstacle: nothing,
        scene: || {
            Ok(Box::new(Restarted(Memory { server: Server::redis(Flavour::Valkey, "everysec", Class::Acknowledged)? })))
        },
    },
    Case {
        fault: "memory full, node restarted",
        target: "redis",
        promise: MEMORY,
        obstacle: nothing,
        scene: || {
            Ok(Box::new(Restarted(Memory { server: Server::redis(Flavour::Redis, "everysec", Class::Acknowledged)? })))
        },
    },
];

const PROMISE: &str = "creates are refused with resource_exhausted; nothing acknowledged is lost";
const MEMORY: &str =
    "creates are refused with resource_exhausted, what runs goes on and ends; nothing acknowledged is lost";

/// Time limit until a caller receives the error for a full store.
const TOLD_MAX: Duration = Duration::from_secs(20);

/// Waits until a create is refused for want of room, and longer for a while.
fn starve(play: &mut Play) -> Fallible {
    let since = play.now();
    play.until("a create refused because there is no room", TOLD_MAX, |play| {
        Ok(play.answered(since, Entry::is_create_refused_for_room) > 0)
    })?;
    // At times for longer than the node's lease runs.
    let starving = play.draw(200, 4_000);
    play.pass(starving)?;
    let refused = play.answered(since, Entry::is_create_refused_for_room);
    play.count("creates refused for want of room", refused);
    Ok(())
}

/// The node's file is on a file system that somebody else fills.
struct SqliteDisk;

impl Scene for SqliteDisk {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let mount = Mount::new(32 * 1024)?;
        let store = Store::Sqlite(mount.path().join("store.db"));
        let mut play = Play::begin(seed, &store)?;
        mount.fill()?;
        starve(&mut play)?;
        let log = play.nodes[0].log();
        // The line of a failed request repeats the cause as its `error`.
        let named =
            log.matches("cause=\"the store is full: no space left on the disk of the SQLite file (0 MiB free)").count();
        if named != 1 {
            return Err(format!("the log names the full disk {named} times").into());
        }
        mount.free()?;
        play.served_again()?;
        play.settle(&store)
    }
}

/// The node's process may not write files beyond a size. Writes then fail with
/// another error than on a full disk, as they do under a quota.
struct SqliteFile;

/// The limit in bytes. The log beside the database passes it within a few commits.
const LIMIT: &str = "--fsize=131072:";

impl Scene for SqliteFile {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let play = Play::new(seed)?;
        let store = Store::Sqlite(play.folder().join("store.db"));
        let mut play = play.with_load(&store)?;
        let pid = play.nodes[0].running()?.pid().to_string();
        run(Command::new("prlimit").args(["--pid", &pid, LIMIT]))?;
        starve(&mut play)?;
        run(Command::new("prlimit").args(["--pid", &pid, "--fsize=unlimited:unlimited"]))?;
        play.served_again()?;
        play.settle(&store)
    }
}

/// The tables lie on a small file system, the server's log does not.
struct PostgresDisk {
    server: Server,
    mount: Mount,
}

impl PostgresDisk {
    fn new() -> Fallible<Self> {
        let mut server = Server::postgres(None)?;
        let mount = Mount::new(48 * 1024)?;
        let place = mount.path().join("tables");
        std::fs::create_dir(&place)?;
        let Running::Postgres(postgres) = server.running() else { return Err("not on PostgreSQL".into()) };
        let owner = postgres.data().metadata()?;
        chown(&place, Some(owner.uid()), Some(owner.gid()))?;
        let make = format!("CREATE TABLESPACE small LOCATION '{}'", place.display());
        let url = postgres.url();
        tell(&url, &[&make, "ALTER ROLE postgres SET default_tablespace = small"])?;
        Ok(Self { server, mount })
    }
}

impl Scene for PostgresDisk {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.server.store();
        let Store::Postgres { url, schema, .. } = &store else { return Err("not on PostgreSQL".into()) };
        let mut play = Play::begin(seed, &store)?;
        self.mount.fill()?;
        starve(&mut play)?;
        self.mount.free()?;
        play.served_again()?;
        let account = play.settle(&store)?;
        tell(url, &[&format!("DROP SCHEMA {schema} CASCADE")])?;
        Ok(account)
    }
}

/// Runs statements on a server.
fn tell(url: &str, statements: &[&str]) -> Fallible {
    block_on(async {
        let mut session = PgConnection::connect(url).await?;
        for statement in statements {
            sqlx::raw_sql(AssertSqlSafe((*statement).to_owned())).execute(&mut session).await?;
        }
        Ok(session.close().await?)
    })
}

/// Everything the server has lies on a small file system, so that it cannot
/// write its log either: it ends by itself, and somebody starts it again.
struct PostgresWhole {
    // Ends before the file system under it does.
    server: Server,
    mount: Mount,
}

impl PostgresWhole {
    fn new() -> Fallible<Self> {
        let mount = Mount::new(192 * 1024)?;
        Ok(Self { server: Server::postgres(Some(mount.path().to_owned()))?, mount })
    }

    fn is_alive(&mut self) -> bool {
        matches!(self.server.running(), Running::Postgres(server) if server.is_alive())
    }
}

impl Scene for PostgresWhole {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.server.store();
        let Store::Postgres { url, .. } = &store else { return Err("not on PostgreSQL".into()) };
        let mut play = Play::begin(seed, &store)?;
        self.mount.fill()?;
        starve(&mut play)?;
        // A new file of the log is wanted and cannot be had, which no server
        // survives; whether it has time to answer does not matter.
        let answered = tell(url, &["SELECT pg_switch_wal()", "CHECKPOINT"]);
        play.count("changes of the log file refused", u64::from(answered.is_err()));
        let starving = play.draw(200, 2_000);
        play.pass(starving)?;
        let ended = !self.is_alive();
        play.count("servers found to have ended", u64::from(ended));
        self.mount.free()?;
        // One that still tries to recover may end a moment later.
        self.server.restart()?;
        play.served_again()?;
        play.settle(&store)
    }
}

/// The server may not use more memory than it does.
struct Memory {
    server: Server,
}

impl Memory {
    fn limit(&mut self, most: &str) -> Fallible {
        let Running::Redis(server, _) = self.server.running() else { return Err("not on Redis".into()) };
        Ok(server.command(&["CONFIG", "SET", "maxmemory", most]).map(drop)?)
    }
}

impl Scene for Memory {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.server.store();
        let mut play = Play::begin(seed, &store)?;
        self.limit("100kb")?;
        let since = play.now();
        starve(&mut play)?;
        // Something has to be at hand that goes on.
        play.until("work that goes on without room", TOLD_MAX, |play| {
            Ok(play.answered(since, Entry::is_work_going_on) >= 3)
        })?;
        // What was answered when the limit was set is noted within this time.
        let begun = since + 300;
        let (created, went_on) =
            (play.answered(begun, Entry::is_fresh_create), play.answered(begun, Entry::is_work_going_on));
        self.limit("0")?;
        play.count("claims, ends and replays without room", went_on);
        play.served_again()?;
        let mut account = play.settle(&store)?;
        if created > 0 {
            account.problems.push(format!("{created} creates went through although memory was full"));
        }
        Ok(account)
    }
}

/// A new node has to start on the full server and carry on with the stored work.
struct Restarted(Memory);

impl Scene for Restarted {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.0.server.store();
        let mut play = Play::begin(seed, &store)?;
        self.0.limit("100kb")?;
        play.end_node(0)?;
        play.start_node(0)?;
        let since = play.now();
        starve(&mut play)?;
        let went_on = play.answered(since, Entry::is_work_going_on);
        play.count("claims, ends and replays without room", went_on);
        self.0.limit("0")?;
        play.served_again()?;
        play.settle(&store)
    }
}
