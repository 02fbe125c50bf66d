//! Restores the stores of `tests/fixtures` on private servers, and renews the newest.

use crate::stores::Configured;
use leasehold_backend::SystemClock;
use leasehold_backend::upgrade::{FORMAT, Upgrade};
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use leasehold_redis::{RedisBackend, RedisOptions};
use leasehold_services::{Flavour, Kind, Postgres, PostgresConfig, Redis, RedisConfig, Reply, ValkeyCluster};
use leasehold_sqlite::{SqliteBackend, SqliteOptions};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures");

/// The newest format that is released. Its fixture, like all earlier ones, must never change.
const RELEASED_FORMAT: u32 = 7;

/// The root key of `fixture.py`.
const ROOT_KEY: &str = "the-root-key-of-a-fixture";

/// A place for one store at a time.
pub enum Site {
    Sqlite(TempDir),
    Postgres(Box<Postgres>),
    Redis(Box<Redis>),
    /// The single server loads a fixture and copies its keys to the Cluster.
    Cluster(Box<Redis>, ValkeyCluster),
}

impl Site {
    pub fn sqlite() -> Self {
        Self::Sqlite(tempfile::tempdir().unwrap())
    }

    pub fn postgres() -> Self {
        Self::Postgres(Box::new(Postgres::start(&PostgresConfig::default()).unwrap()))
    }

    pub fn redis() -> Self {
        Self::Redis(single(Flavour::Redis).into())
    }

    pub fn valkey() -> Self {
        Self::Redis(single(Flavour::Valkey).into())
    }

    pub fn cluster() -> Self {
        // A busy machine must not cause a failover.
        let cluster = ValkeyCluster::start(&RedisConfig::default()).unwrap();
        for node in cluster.nodes() {
            node.command(&["CONFIG", "SET", "cluster-node-timeout", "60000"]).unwrap();
        }
        Self::Cluster(single(Flavour::Valkey).into(), cluster)
    }

    /// A fixture is the name of a folder in `tests/fixtures`, or an absolute path.
    fn file(&self, fixture: &str, ending: &str) -> PathBuf {
        let store = match self {
            Self::Sqlite(_) => "sqlite",
            Self::Postgres(_) => "postgres",
            Self::Redis(_) | Self::Cluster(..) => "valkey",
        };
        Path::new(FOLDER).join(fixture).join(format!("{store}.{ending}"))
    }

    pub fn address(&self) -> String {
        match self {
            Self::Sqlite(folder) => folder.path().join("work.db").to_str().unwrap().to_owned(),
            Self::Postgres(server) => server.url(),
            Self::Redis(server) => server.url(),
            Self::Cluster(_, cluster) => cluster.primary_urls().remove(0),
        }
    }

    pub fn configured(&self) -> Configured {
        let (kind, key) = match self {
            Self::Sqlite(_) => ("sqlite", "STORE__PATH"),
            Self::Postgres(_) => ("postgres", "STORE__POSTGRES__URL"),
            Self::Redis(_) | Self::Cluster(..) => ("redis", "STORE__REDIS__URL"),
        };
        Configured::on(kind, &[(key, &self.address()), ("PARTITIONS__FLOW", "256")])
    }

    pub async fn open(&self) -> Box<dyn Upgrade> {
        let (address, clock) = (self.address(), Arc::new(SystemClock::default()));
        match self {
            Self::Sqlite(_) => Box::new(SqliteBackend::open(SqliteOptions::new(address), clock).await.unwrap()),
            Self::Postgres(_) => Box::new(PostgresBackend::open(PostgresOptions::new(address)).await.unwrap()),
            Self::Redis(_) | Self::Cluster(..) => {
                Box::new(RedisBackend::open(RedisOptions::new(address)).await.unwrap())
            }
        }
    }

    /// Replaces the store with a fixture.
    pub fn restore(&self, fixture: &str) {
        match self {
            Self::Sqlite(folder) => {
                for entry in folder.path().read_dir().unwrap() {
                    std::fs::remove_file(entry.unwrap().path()).unwrap();
                }
                unpack(&self.file(fixture, "db.xz"), self.address().as_ref());
            }
            Self::Postgres(server) => {
                let dump = tempfile::NamedTempFile::new().unwrap();
                unpack(&self.file(fixture, "sql.xz"), dump.path());
                // An older psql does not know these two commands.
                let text = std::fs::read_to_string(&dump).unwrap();
                std::fs::write(&dump, text.replace("\n\\restrict", "\n--").replace("\n\\unrestrict", "\n--")).unwrap();
                server.sql("DROP SCHEMA IF EXISTS leasehold CASCADE").unwrap();
                server.sql(&format!("\\i '{}'", dump.path().display())).unwrap();
            }
            Self::Redis(server) | Self::Cluster(server, _) => {
                unpack(&self.file(fixture, "rdb.xz"), &server.data().join("dump.rdb"));
                server.command(&["FUNCTION", "FLUSH"]).unwrap();
                server.command(&["DEBUG", "RELOAD", "NOSAVE"]).unwrap();
            }
        }
        if let Self::Cluster(server, cluster) = self {
            copy_keys(server, cluster);
        }
    }

    /// Starts a server, and returns it with its URL.
    pub async fn serve(&self) -> (tokio::process::Child, String) {
        Self::start(&self.configured()).await
    }

    /// Starts a server with the root key of `fixture.py`, so that API keys count.
    pub async fn serve_with_keys(&self) -> (tokio::process::Child, String) {
        Self::start(&self.configured().with("HTTP__TOKEN", ROOT_KEY)).await
    }

    /// Like [`Self::serve_with_keys`], as the only node of a cluster.
    pub async fn serve_in_cluster(&self) -> (tokio::process::Child, String) {
        let member = self.configured().with("CLUSTER__LISTEN", "127.0.0.1:0").with("HTTP__TOKEN", ROOT_KEY);
        Self::start(&member.with("CLUSTER__SETTLE_MS", "0").with("CLUSTER__LINGER_MS", "0")).await
    }

    async fn start(configured: &Configured) -> (tokio::process::Child, String) {
        let mut server = configured.command(&["serve"]).stderr(Stdio::inherit()).spawn().unwrap();
        let line = BufReader::new(server.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
        (server, line.strip_prefix("listening on ").unwrap().to_owned())
    }

    /// Compares a server's answers with the fixture's, runs its waiting work to the end, and stops it.
    pub async fn check(&self, fixture: &str, served: (tokio::process::Child, String)) {
        self.script("check", fixture, served).await;
    }

    /// Fills the empty store through a server, and writes it over a fixture.
    async fn renew(&self, fixture: &str) {
        std::fs::create_dir_all(Path::new(FOLDER).join(fixture)).unwrap();
        self.script("make", fixture, self.serve_with_keys().await).await;
        let dump = tempfile::NamedTempFile::new().unwrap();
        let (from, ending) = match self {
            Self::Sqlite(_) => (self.address().into(), "db.xz"),
            Self::Postgres(server) => {
                let programs = Kind::Postgres.programs().unwrap();
                let mut pg_dump = Command::new(programs.folder.join("pg_dump"));
                pg_dump.envs(programs.variables()).args(["--no-owner", &server.url(), "--file"]).arg(dump.path());
                assert!(pg_dump.status().unwrap().success());
                (dump.path().to_owned(), "sql.xz")
            }
            Self::Redis(server) | Self::Cluster(server, _) => {
                // A library that is not released may still change under its number.
                server.command(&["FUNCTION", "FLUSH"]).unwrap();
                server.command(&["SAVE"]).unwrap();
                (server.data().join("dump.rdb"), "rdb.xz")
            }
        };
        pack(&from, &self.file(fixture, ending));
    }

    async fn script(&self, verb: &str, fixture: &str, (mut server, url): (tokio::process::Child, String)) {
        let mut python = Command::new("python3");
        python.envs(Kind::Python.programs().unwrap().variables()).arg(format!("{FOLDER}/fixture.py"));
        python.args([verb, &url]).arg(self.file(fixture, "json"));
        assert!(python.status().unwrap().success(), "{fixture}");
        terminate(&mut server).await;
    }
}

/// With `LEASEHOLD_RENEW_FIXTURE` set, the result replaces the fixture of the newest format, unless it is released.
#[tokio::test]
async fn a_fixture_of_this_program_opens_whole() {
    let scratch = tempfile::tempdir().unwrap();
    let fixture = match std::env::var_os("LEASEHOLD_RENEW_FIXTURE") {
        Some(_) if FORMAT == RELEASED_FORMAT => panic!("format {FORMAT} is released, so its fixture must not change"),
        Some(_) => format!("format-{FORMAT}"),
        None => scratch.path().to_str().unwrap().to_owned(),
    };
    // Valkey loads the file of Redis 7.0, but Redis does not load Valkey's.
    for site in [Site::sqlite, Site::postgres, Site::redis] {
        let site = site();
        site.renew(&fixture).await;
        site.restore(&fixture);
        site.check(&fixture, site.serve_with_keys().await).await;
    }
}

/// Stops a server in order.
pub async fn terminate(server: &mut tokio::process::Child) {
    let pid = rustix::process::Pid::from_raw(server.id().unwrap() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    assert!(server.wait().await.unwrap().success());
}

fn single(flavour: Flavour) -> Redis {
    Redis::start(&RedisConfig { flavour, ..RedisConfig::default() }).unwrap()
}

/// Only a fixture that is kept needs the program `xz`. The library writes the same format without compression.
fn pack(from: &Path, to: &Path) {
    let mut packed = std::fs::File::create(to).unwrap();
    if to.starts_with(FOLDER) {
        assert!(Command::new("xz").arg("--stdout").arg(from).stdout(packed).status().unwrap().success());
    } else {
        lzma_rs::xz_compress(&mut &std::fs::read(from).unwrap()[..], &mut packed).unwrap();
    }
}

fn unpack(from: &Path, to: &Path) {
    let mut bytes = Vec::new();
    lzma_rs::xz_decompress(&mut &std::fs::read(from).unwrap()[..], &mut bytes).unwrap();
    std::fs::write(to, bytes).unwrap();
}

fn copy_keys(from: &Redis, to: &ValkeyCluster) {
    let mut ports = Vec::new();
    for primary in to.primaries().into_iter().map(|at| &to.nodes()[at]) {
        primary.command(&["FLUSHALL"]).unwrap();
        ports.push(primary.port().to_string());
    }
    let Reply::List(keys) = from.command(&["KEYS", "*"]).unwrap() else { panic!("no list of keys") };
    for key in keys {
        let Reply::Text(key) = key else { panic!("{key:?}") };
        // Only the primary of its slot takes a key.
        assert!(ports.iter().any(|port| from.command(&["MIGRATE", "127.0.0.1", port, &key, "0", "9000"]).is_ok()));
    }
}
