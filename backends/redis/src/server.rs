//! Reads the properties of the servers and checks that the engine can run on them.
//!
//! A server that is too old, evicts keys or cannot give the configured durability would fail later or lose data. So a
//! node checks each primary before it starts, and reports each problem with its remedy.

use crate::connection::{Channel, PipelineError, Primary, error_of};
use crate::options::Durability;
use crate::values::field;
use crate::{errors, memory, values};
use leasehold_backend::{Obstacle, StoreError, StoreResult};
use redis::Value;

/// The oldest supported versions, as (major, minor).
const REDIS_MIN: (u32, u32) = (7, 0);
const VALKEY_MIN: (u32, u32) = (7, 2);

/// The first Redis with `WAITAOF`. Every supported Valkey has it.
const REDIS_WAITAOF: (u32, u32) = (7, 2);

/// The properties that a server reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Host and port.
    pub address: String,
    /// Redis or Valkey.
    pub product: &'static str,
    /// Its version, as it writes it.
    pub version: String,
    /// The eviction policy for full memory.
    pub policy: String,
    /// The memory in use, in bytes.
    pub used_bytes: u64,
    /// Its `maxmemory`, or 0 if it has no limit.
    pub max_bytes: u64,
    /// True if the server keeps an append-only file.
    pub aof: bool,
    /// Its `appendfsync` setting, or `None` if it refuses `CONFIG GET`.
    pub appendfsync: Option<String>,
    /// Number of replicas that follow the server.
    pub replicas: u32,
    /// True if the server is itself a replica.
    pub is_replica: bool,
    /// Name and estimated bytes of the store's largest key, if the keys were measured.
    pub largest_key: Option<(String, u64)>,
    major_minor: (u32, u32),
}

impl Server {
    /// Parses the reply to `INFO`. Returns `None` if it lacks the version or the eviction policy.
    fn read(address: &str, info: &str, appendfsync: Option<String>) -> Option<Self> {
        let valkey = field(info, "valkey_version");
        let (product, version) = match valkey {
            Some(version) => ("Valkey", version),
            None => ("Redis", field(info, "redis_version")?),
        };
        let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());
        let bytes = |name| field(info, name).and_then(|value| value.parse().ok()).unwrap_or(0);
        Some(Self {
            address: address.to_owned(),
            product,
            version: version.to_owned(),
            policy: field(info, "maxmemory_policy")?.to_owned(),
            used_bytes: bytes("used_memory"),
            max_bytes: bytes("maxmemory"),
            aof: field(info, "aof_enabled") == Some("1"),
            appendfsync,
            replicas: field(info, "connected_slaves").and_then(|value| value.parse().ok()).unwrap_or(0),
            is_replica: field(info, "role") == Some("slave"),
            largest_key: None,
            major_minor: (numbers.next()??, numbers.next()??),
        })
    }

    fn has_waitaof(&self) -> bool {
        self.product == "Valkey" || self.major_minor >= REDIS_WAITAOF
    }

    /// Returns the oldest supported version of this server's product.
    fn least(&self) -> (u32, u32) {
        if self.product == "Valkey" { VALKEY_MIN } else { REDIS_MIN }
    }

    pub(crate) fn is_too_old(&self) -> bool {
        self.major_minor < self.least()
    }

    /// Returns all reasons why the engine must not run on this server with this durability.
    pub fn obstacles(&self, durability: Durability) -> Vec<Obstacle> {
        let Self { address, product, version, .. } = self;
        let mut obstacles = Vec::new();

        if self.is_too_old() {
            let (major, minor) = self.least();
            obstacles.push(Obstacle::new(
                format!(
                    "{address} runs {product} {version}, but Leasehold needs {product} {major}.{minor} or newer for \
                     server-side functions"
                ),
                "Upgrade the server (Redis 7.0, Valkey 7.2), or use another one",
            ));
        }

        if self.is_replica {
            obstacles.push(Obstacle::new(
                format!("{address} is a replica and does not accept writes"),
                "Point the store's address at the primary",
            ));
        }

        // The `volatile-*` policies evict only keys that expire, and no key of the store does.
        if self.policy != "noeviction" && !self.policy.starts_with("volatile-") {
            obstacles.push(Obstacle::new(
                format!("{address} has maxmemory-policy {}, so it evicts records when memory runs low", self.policy),
                "Set `maxmemory-policy` to `noeviction` or a `volatile-*` policy, in the server's configuration file \
                 or the service's parameter group",
            ));
        }

        match durability {
            Durability::Acknowledged => {}
            Durability::Fsynced => obstacles.extend(self.fsync_obstacle()),
            Durability::Replicated(wanted) => obstacles.extend(self.replica_obstacle(wanted)),
        }
        obstacles
    }

    /// The first of [`Self::obstacles`].
    pub fn obstacle(&self, durability: Durability) -> Option<Obstacle> {
        self.obstacles(durability).into_iter().next()
    }

    /// Returns the reason not to create a store on this server. An existing store is never refused for it, because an
    /// upgrade or a failover would then become an outage.
    pub(crate) fn creation_obstacle(&self, require_aof: bool) -> Option<Obstacle> {
        (require_aof && !self.aof).then(|| {
            Obstacle::new(
                format!("{} has no append-only file, so a crash would lose acknowledged work", self.address),
                "Set `appendonly yes` in the server's configuration file. If the service keeps its data in another \
                 way, or you accept that loss, set `store.redis.require_aof = false` (`RedisOptions::require_aof` in \
                 Rust)",
            )
        })
    }

    /// Returns true if the server has no memory left for growth.
    pub fn is_full(&self) -> bool {
        !memory::has_room(self.used_bytes, self.max_bytes)
    }

    /// Reports too few replicas, with which no commit would ever be confirmed.
    fn replica_obstacle(&self, wanted: u32) -> Option<Obstacle> {
        let Self { address, replicas, .. } = self;
        (*replicas < wanted).then(|| {
            Obstacle::new(
                format!("The durability class `replicated` waits for {wanted} replicas, but {address} has {replicas}"),
                "Attach replicas, lower `store.redis.replicas`, or choose another class",
            )
        })
    }

    /// Checks that a commit can wait for the disk, through either `appendfsync always` or `WAITAOF`.
    fn fsync_obstacle(&self) -> Option<Obstacle> {
        let Self { address, product, version, .. } = self;
        if !self.aof {
            return Some(Obstacle::new(
                format!("{address} has no append-only file, but the durability class `fsynced` requires one"),
                "Set `appendonly yes`, or choose the class `acknowledged`",
            ));
        }

        if self.appendfsync.as_deref() == Some("always") {
            return None;
        }

        if self.has_waitaof() {
            // With `appendfsync no`, the server never learns what is on disk, so `WAITAOF` would always time out.
            let never = self.appendfsync.as_deref() == Some("no");
            return never.then(|| {
                Obstacle::new(
                    format!(
                        "The durability class `fsynced` is configured, but {address} has appendfsync no, so it never \
                         syncs its append-only file"
                    ),
                    "Set `appendfsync everysec` or `always`, or choose the class `acknowledged`",
                )
            });
        }

        let found =
            self.appendfsync.as_deref().unwrap_or("unknown, because the server does not report its configuration");
        Some(Obstacle::new(
            format!(
                "The durability class `fsynced` is configured, but {address} runs {product} {version}, which cannot \
                 wait for its append-only file (Redis 7.2 and Valkey can); its appendfsync is {found}"
            ),
            "Set `appendfsync always`, upgrade the server, or choose the class `acknowledged`",
        ))
    }
}

/// Reads a server's properties.
///
/// # Errors
///
/// `Refused` if the server rejects the commands, and `Busy` if it is unreachable or still loading its data.
pub(crate) async fn ask(primary: &Primary) -> StoreResult<Server> {
    let sections = ["server", "memory", "persistence", "replication"];
    let mut commands = sections.map(|section| redis::cmd("INFO").arg(section).clone()).to_vec();
    commands.push(redis::cmd("CONFIG").arg("GET").arg("appendfsync").clone());
    let mut answers = primary.send(Channel::Ownership, &commands).await.map_err(|error| of_pipeline_error(&error))?;

    // Some services forbid `CONFIG GET`, which is no reason to refuse them.
    let appendfsync = match answers.pop() {
        Some(Value::Array(pair)) => pair.get(1).and_then(values::text),
        _ => None,
    };
    if let Some(error) = answers.iter().find_map(error_of) {
        return Err(refusal(&primary.address, error));
    }

    let info: String = answers.iter().filter_map(values::text).collect::<Vec<_>>().join("\n");
    // A server that loads reports `aof_enabled:0` and no replicas, whatever it is set to.
    if field(&info, "loading") == Some("1") {
        return Err(StoreError::busy(format!(
            "{} is not ready: it is loading its data. Wait for it.",
            primary.address
        )));
    }
    Server::read(&primary.address, &info, appendfsync).ok_or_else(|| {
        StoreError::refused(format!(
            "{} did not respond to INFO like a Redis or Valkey server. Check the address.",
            primary.address
        ))
    })
}

/// Returns the error for a server that is unreachable at start-up.
pub(crate) fn of_pipeline_error(error: &PipelineError) -> StoreError {
    match error {
        PipelineError::Denied(text) => StoreError::refused(text),
        PipelineError::Crowded(text) => StoreError::busy(text),
        PipelineError::Replica(text) => {
            StoreError::busy(format!("{text}. Point the store's address at the primary, or list all servers in it."))
        }
        PipelineError::Unreached(text) | PipelineError::Lost(text) => StoreError::busy(format!(
            "The store cannot be reached: {text}. Check the store's address, that the server runs and is below its \
             maxclients, and whether it requires TLS (rediss://) or a client certificate."
        )),
    }
}

/// Converts an error reply during the startup checks.
pub(crate) fn refusal(address: &str, error: &redis::ServerError) -> StoreError {
    let text = errors::text(error);
    match error.code() {
        "NOAUTH" | "WRONGPASS" => StoreError::refused(format!(
            "{address} rejected the credentials: {text}. Check the user and password in the store's address."
        )),
        "NOPERM" => StoreError::refused(format!(
            "{address} denied a command that Leasehold needs: {text}. Grant the permission in the user's ACL."
        )),
        "LOADING" | "BUSY" | "MASTERDOWN" | "CLUSTERDOWN" | "TRYAGAIN" | "MISCONF" | "NOREPLICAS" | "READONLY" => {
            StoreError::busy(format!("{address} is not ready: {text}"))
        }
        "OOM" => StoreError::busy(format!("{address} has no memory left ({text}). Raise its maxmemory.")),
        _ => StoreError::refused(format!("{address} rejected a command that Leasehold needs: {text}.")),
    }
}

/// Sends the wait of a durability class once. A service that forbids it would never acknowledge a commit.
pub(crate) async fn try_wait(primary: &Primary, server: &Server, durability: Durability) -> StoreResult<()> {
    // These arguments ask for no acknowledgement, with a timeout of 1 ms, so the command returns at once.
    let (name, arguments) = match durability {
        Durability::Fsynced if server.has_waitaof() => ("WAITAOF", &[0, 0, 1][..]),
        Durability::Replicated(_) => ("WAIT", &[0, 1][..]),
        Durability::Acknowledged | Durability::Fsynced => return Ok(()),
    };
    let wait = redis::cmd(name).arg(arguments).clone();
    let answers = primary.send(Channel::Ownership, [&wait]).await.map_err(|error| of_pipeline_error(&error))?;
    let Some(error) = answers.iter().find_map(error_of) else { return Ok(()) };
    Err(match refusal(&primary.address, error) {
        StoreError::Refused { .. } => StoreError::refused(format!(
            "{} rejects {name}, which the durability class needs: {}. Allow the command, or choose another class.",
            primary.address,
            errors::text(error)
        )),
        passing => passing,
    })
}

/// Returns the command that waits until a commit has the configured durability, if one is needed.
pub(crate) fn wait_for(durability: Durability, server: &Server, timeout_ms: u128) -> Option<crate::connection::Wait> {
    match durability {
        Durability::Fsynced if server.has_waitaof() => Some(crate::connection::Wait {
            // Wait for this server's disk, and for no replica's.
            command: redis::cmd("WAITAOF").arg(1).arg(0).arg(timeout_ms as u64).clone(),
            wanted: 1,
        }),
        // With `appendfsync always`, which was checked, the answer itself waits.
        Durability::Acknowledged | Durability::Fsynced => None,
        Durability::Replicated(replicas) => Some(crate::connection::Wait {
            command: redis::cmd("WAIT").arg(replicas).arg(timeout_ms as u64).clone(),
            wanted: replicas,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(info: &str) -> Server {
        let info = format!("{info}\r\nmaxmemory_policy:noeviction\r\naof_enabled:1\r\n");
        Server::read("a:1", &info, Some("everysec".to_owned())).unwrap()
    }

    #[test]
    fn versions_are_those_of_the_product() {
        let valkey = server("redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.0.1");
        assert_eq!(valkey.product, "Valkey");
        for (good, waitaof) in [
            ("redis_version:7.2.4\r\nvalkey_version:8.0.1", true),
            ("redis_version:7.2.4\r\nvalkey_version:7.2.0", true),
            ("redis_version:7.0.15", false),
            ("redis_version:7.2.0", true),
            ("redis_version:7.4.0", true),
            ("redis_version:8.0.0", true),
        ] {
            let server = server(good);
            assert_eq!((server.obstacle(Durability::Acknowledged), server.has_waitaof()), (None, waitaof), "{good}");
        }
        for old in ["redis_version:6.2.6", "redis_version:5.0.14", "redis_version:7.2.4\r\nvalkey_version:7.0.9"] {
            let told = server(old).obstacle(Durability::Acknowledged).unwrap().to_string();
            assert!(told.contains("a:1 runs") && told.contains("Upgrade") && !told.contains('\n'), "{told}");
        }
        assert_eq!(Server::read("a:1", "some_version:1", None), None);
    }

    #[test]
    fn what_cannot_keep_its_promise_is_an_obstacle() {
        let good = server("redis_version:7.0.15\r\nrole:master");
        let evicting = Server { policy: "allkeys-lru".to_owned(), ..good.clone() };
        let bare = Server { aof: false, ..good.clone() };
        let lazy = Server { appendfsync: Some("no".to_owned()), ..server("redis_version:7.2.0") };
        let followed = Server { replicas: 1, ..bare.clone() };
        for (server, durability, told) in [
            (&evicting, Durability::Acknowledged, "allkeys-lru"),
            (&server("redis_version:7.0.15\r\nrole:slave"), Durability::Acknowledged, "replica"),
            (&bare, Durability::Fsynced, "no append-only file"),
            (&good, Durability::Fsynced, "appendfsync is everysec"),
            (&lazy, Durability::Fsynced, "never syncs"),
            (&followed, Durability::Replicated(2), "2 replicas, but a:1 has 1"),
        ] {
            let obstacle = server.obstacle(durability).unwrap();
            assert!(obstacle.what.contains(told), "{obstacle}");
        }
        let always = Server { appendfsync: Some("always".to_owned()), ..good.clone() };
        let silent = Server { appendfsync: None, ..server("redis_version:7.2.0") };
        for (server, durability) in [
            (&good, Durability::Acknowledged),
            (&followed, Durability::Replicated(1)),
            (&always, Durability::Fsynced),
            (&silent, Durability::Fsynced),
            (&lazy, Durability::Acknowledged),
            (&server("redis_version:7.2.0"), Durability::Fsynced),
        ] {
            assert_eq!(server.obstacle(durability), None, "{server:?}");
        }
    }
}
