//! Inspects the servers and the store on them.
//!
//! `prepare` uses these checks to decide whether a node may start, and [`inspect`] combines them into a [`Report`] for
//! operators. They only read, and call no Lua function, so they never load the library.
//!
//! They also find a store that `leasehold migrate --to` has marked to keep nodes away, and one that needs an upgrade.
//! Formats 1 and 2 need their records converted, while the switch from a later format only locks out older releases.

use crate::connection::{Call, Channel, Primary, Role, SendOptions, error_of};
use crate::keys::{Kind, SYSTEM_TAG, tag_of};
use crate::keyspace::{self, Keyspace};
use crate::options::Durability;
use crate::server::Server;
use crate::values::{self, Origin};
use crate::{RedisBackend, RedisOptions, library, nodes, server};
use leasehold_backend::transfer::{Mark, Transfer as _};
use leasehold_backend::upgrade::{FORMAT_BEFORE_SWITCH, Remaining};
use leasehold_backend::{
    Clock as _, ClockReading, Holdings, Lifecycle as _, Obstacle, StoreError, StoreResult, SystemClock,
};
use leasehold_core::partition::PartitionConfig;
use redis::Value;
use uuid::Uuid;

/// The version of the key layout.
pub const SCHEMA_VERSION: u32 = 8;

/// The fields of `{s}:meta`, the store's metadata.
pub(crate) const FIELDS: [&str; 5] = ["schema", "store_id", "flow_partitions", "budget_partitions", "quota_partitions"];

/// The metadata field with the oldest format that a release must support to use this store. If the field is missing, a
/// release must support the store's own version.
const OLDEST_PROGRAM: &str = "oldest_program";

/// The state of this program's function library on a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Own {
    /// It has not been loaded yet, or was flushed.
    Missing,
    /// It is loaded.
    Loaded,
    /// A library with the same name has different code.
    Altered,
}

/// The function libraries of the engine on one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Functions {
    /// The server.
    pub address: String,
    /// The library of this program.
    pub own: Own,
    /// The versions of other releases' libraries, which are left alone.
    pub others: Vec<u32>,
    /// The version of this program's library.
    pub known_version: u32,
}

impl Functions {
    /// Returns the reason why the engine must not run on this server, if there is one.
    pub fn obstacle(&self) -> Option<Obstacle> {
        let name = library::name();
        (self.own == Own::Altered).then(|| {
            Obstacle::new(
                format!(
                    "{} has a function library {name} that differs from Leasehold's: another program uses the name, \
                     or the library was edited",
                    self.address
                ),
                format!("Remove it with `FUNCTION DELETE {name}` when nothing else uses it"),
            )
        })
    }
}

/// The contents found under the prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// Nothing.
    Empty,
    /// Keys of another program, with the evidence for that.
    Foreign(String),
    /// A store of a newer version that does not admit this program.
    Newer(u32),
    /// A store.
    Store {
        /// The version of the key layout.
        version: u32,
        /// The store's identity.
        store_id: Uuid,
        /// The partition counts that the store was created with.
        partitions: PartitionConfig,
    },
}

impl Contents {
    /// Returns the reason why the engine must not use these keys with these partition counts, if there is one.
    pub fn obstacle(&self, prefix: &str, config: &PartitionConfig) -> Option<Obstacle> {
        let origin = format!("The store under `{prefix}:`");
        match self {
            Self::Foreign(why) => Some(Obstacle::new(
                format!("The keys that begin with `{prefix}:` belong to another program ({why})"),
                "Give Leasehold its own key prefix with the store option `prefix`",
            )),
            Self::Newer(version) => Some(Obstacle::newer_schema(origin, *version, SCHEMA_VERSION)),
            Self::Store { partitions, .. } if partitions != config => {
                Some(Obstacle::other_partitions(origin, *partitions, *config, "prefix"))
            }
            Self::Empty | Self::Store { .. } => None,
        }
    }
}

/// The result of inspecting the servers and the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The addresses the store was looked for at, without passwords.
    pub addresses: Vec<String>,
    /// The prefix of every key.
    pub prefix: String,
    /// True for a Cluster.
    pub clustered: bool,
    /// The required durability of an acknowledged commit.
    pub durability: Durability,
    /// The reason not to create a store on these servers. It is `None` if the prefix is not empty.
    pub creation_obstacle: Option<Obstacle>,
    /// The servers that take writes.
    pub servers: Vec<Server>,
    /// The function libraries of each server that is new enough to support functions.
    pub functions: Vec<Functions>,
    /// The contents found under the prefix.
    pub contents: Contents,
    /// The time of the server that stores the nodes, compared with this machine's.
    pub clock: ClockReading,
    /// The nodes and their partitions, or `None` if there is no store.
    pub holdings: Option<Holdings>,
    /// The mark of a store that takes part in a move.
    pub mark: Option<Mark>,
    /// The remaining work, if the store has an older format.
    pub upgrade: Option<Remaining>,
    /// The key counts, if they were requested.
    pub keys: Option<Keyspace>,
}

impl Report {
    /// Returns the first reason why the engine must not run here with these partition counts, if there is one.
    pub fn obstacle(&self, config: &PartitionConfig) -> Option<Obstacle> {
        let of_servers = self.servers.iter().find_map(|server| server.obstacle(self.durability));
        of_servers
            .or_else(|| self.functions.iter().find_map(Functions::obstacle))
            .or_else(|| self.contents.obstacle(&self.prefix, config))
            .or_else(|| self.creation_obstacle.clone())
            .or_else(|| self.mark.as_ref().map(Mark::obstacle))
    }

    /// Returns true if the store needs no conversion, and only the switch of its format remains.
    pub fn awaits_switch(&self) -> bool {
        self.pending_switch().is_some()
    }

    /// Returns the present format and the remaining work of a store that [awaits its switch](Self::awaits_switch).
    pub fn pending_switch(&self) -> Option<(u32, &Remaining)> {
        let Contents::Store { version: version @ FORMAT_BEFORE_SWITCH.., .. } = self.contents else { return None };
        Some((version, self.upgrade.as_ref().filter(|upgrade| upgrade.partitions == 0)?))
    }
}

/// Inspects the servers and the store, without changing anything. With `count_keys`, it also counts the store's keys.
///
/// # Errors
///
/// Those of [`RedisBackend::open`].
pub async fn inspect(options: RedisOptions, config: &PartitionConfig, count_keys: bool) -> StoreResult<Report> {
    // A single address is described even if it is a replica. From a list, the primary is chosen.
    let role = if options.urls.len() == 1 { Role::Any } else { Role::Primary };
    let store = RedisBackend::open_as(role, options).await?;
    let report = report(&store, config, count_keys).await;
    store.close().await;
    report
}

/// Gathers the report: first the servers, then the clock, then the contents under the prefix.
async fn report(store: &RedisBackend, config: &PartitionConfig, count_keys: bool) -> StoreResult<Report> {
    let mut servers = Vec::new();
    let mut libraries = Vec::new();
    for primary in &store.connections.topology().primaries {
        let server = server::ask(primary).await?;
        // A server that is too old has no functions to list.
        if !server.is_too_old() {
            libraries.push(functions(primary).await?);
        }
        if server.obstacle(store.options.durability).is_none() {
            server::try_wait(primary, &server, store.options.durability).await?;
        }
        servers.push(server);
    }

    let clock = SystemClock::default();
    let before = clock.now();
    let store_time = store.now().await?;
    let clock = ClockReading { before, store: store_time, after: clock.now() };

    let mut contents = contents(store, config).await?;
    let mut holdings = None;
    let mut upgrade = None;
    if let Contents::Store { mut version, partitions, .. } = contents {
        let mut found = nodes::holdings(store, version, partitions).await;
        // A concurrent upgrade moves the nodes to another key, which fails the read. Retry with the newer version.
        while found.is_err() {
            contents = read_metadata(store).await?;
            match contents {
                Contents::Store { version: newer, .. } if newer > version => version = newer,
                _ => break,
            }
            found = nodes::holdings(store, version, partitions).await;
        }

        // An upgrade must wait for the live nodes of older releases. A node of this release also registers for the
        // newest format, which tells it apart.
        let mut nodes = holdings.insert(found?).nodes.clone();
        nodes.retain(|row| version < SCHEMA_VERSION && row.lives_at(store_time));
        if (FORMAT_BEFORE_SWITCH..SCHEMA_VERSION).contains(&version) {
            let newer = nodes::of_format(store, SCHEMA_VERSION).await?;
            nodes.retain(|row| newer.iter().all(|other| other.node != row.node));
        }
        let partitions = crate::upgrade::unconverted(store, &partitions).await?.len();
        upgrade = (version < SCHEMA_VERSION || partitions > 0).then_some(Remaining { partitions, nodes });
    }

    let mark = if matches!(contents, Contents::Store { .. }) { store.mark().await? } else { None };
    let keys = if count_keys { Some(keyspace::count(store, &mut servers).await?) } else { None };
    let require_aof = store.options.require_aof && contents == Contents::Empty;
    Ok(Report {
        addresses: store.connections.addresses(),
        prefix: store.options.prefix.clone(),
        clustered: store.is_cluster(),
        durability: store.options.durability,
        creation_obstacle: servers.iter().find_map(|server| server.creation_obstacle(require_aof)),
        servers,
        functions: libraries,
        contents,
        clock,
        holdings,
        mark,
        upgrade,
        keys,
    })
}

/// Lists Leasehold's function libraries on a server, and compares this program's with the loaded one.
pub(crate) async fn functions(primary: &Primary) -> StoreResult<Functions> {
    let pattern = format!("{}*", library::STEM);
    let list = redis::cmd("FUNCTION").arg("LIST").arg("LIBRARYNAME").arg(pattern).arg("WITHCODE").clone();
    let answers = primary.send(Channel::Ownership, [&list]).await.map_err(|error| server::of_pipeline_error(&error))?;
    if let Some(error) = answers.iter().find_map(error_of) {
        return Err(server::refusal(&primary.address, error));
    }

    let mut functions = Functions {
        address: primary.address.clone(),
        own: Own::Missing,
        others: Vec::new(),
        known_version: library::VERSION,
    };
    let Some(Value::Array(found)) = answers.into_iter().next() else { return Ok(functions) };
    for one in &found {
        match (field_of(one, "library_name"), field_of(one, "library_code")) {
            (Some(name), Some(code)) if name == library::name() => {
                functions.own = if code == library::code() { Own::Loaded } else { Own::Altered };
            }
            (Some(name), _) => {
                functions.others.extend(name.strip_prefix(library::STEM).and_then(|rest| rest.parse::<u32>().ok()));
            }
            _ => {}
        }
    }
    functions.others.sort_unstable();
    Ok(functions)
}

/// Returns a field of a library from `FUNCTION LIST`, whose reply alternates names and values.
fn field_of(library: &Value, name: &str) -> Option<String> {
    let Value::Array(pairs) = library else { return None };
    let pair = pairs.chunks(2).find(|pair| values::text(&pair[0]).as_deref() == Some(name))?;
    values::text(pair.get(1)?)
}

/// Inspects the contents under the prefix.
pub(crate) async fn contents(store: &RedisBackend, config: &PartitionConfig) -> StoreResult<Contents> {
    let found = read_metadata(store).await?;
    if found != Contents::Empty {
        return Ok(found);
    }
    let Some(key) = find_key_without_store(store, config).await? else { return Ok(Contents::Empty) };
    // Another node may have set the store up meanwhile.
    Ok(match read_metadata(store).await? {
        Contents::Empty => Contents::Foreign(format!("{key} exists, but Leasehold's metadata key does not")),
        found => found,
    })
}

/// Reads `{s}:meta`, and determines from it whether the prefix holds a store.
async fn read_metadata(store: &RedisBackend) -> StoreResult<Contents> {
    let key = store.keys.meta();
    let get = redis::cmd("HMGET").arg(&key).arg(&FIELDS).arg(OLDEST_PROGRAM).clone();
    let exists = redis::cmd("EXISTS").arg(&key).clone();
    let values = match store.connections.call(&SendOptions::READ, Call::new(SYSTEM_TAG, vec![get, exists])).await.read()
    {
        Ok(values) => values,
        // The key has another type.
        Err(StoreError::Corrupt(error)) => return Ok(Contents::Foreign(error.to_string())),
        Err(other) => return Err(other),
    };

    let origin = Origin::new("meta", &store.options.prefix);
    let [values, exists] = <[Value; 2]>::try_from(values)
        .map_err(|values| origin.corrupt("meta", format!("expected 2 replies, but got {}", values.len())))?;
    let [schema, store_id, flow, budget, quota, oldest] = <[Value; 6]>::try_from(origin.list(values)?)
        .map_err(|values| origin.corrupt("meta", format!("expected 6 fields, but got {}", values.len())))?;

    let Some(version) = origin.maybe_number::<u32>("schema", &schema)? else {
        return Ok(match origin.int(&exists)? {
            0 => Contents::Empty,
            _ => Contents::Foreign(format!("{} does not contain Leasehold's metadata", String::from_utf8_lossy(&key))),
        });
    };
    // A newer store can still be used if it declares that it admits this release's format.
    if version > SCHEMA_VERSION && origin.maybe_number(OLDEST_PROGRAM, &oldest)?.unwrap_or(version) > SCHEMA_VERSION {
        return Ok(Contents::Newer(version));
    }

    let count =
        |field, value| origin.maybe_number::<u16>(field, value)?.ok_or_else(|| origin.corrupt(field, "it is missing"));
    Ok(Contents::Store {
        version,
        store_id: origin
            .maybe_number::<Uuid>("store_id", &store_id)?
            .ok_or_else(|| origin.corrupt("store_id", "it is missing"))?,
        partitions: PartitionConfig {
            num_flow_partitions: count("flow_partitions", &flow)?,
            num_budget_partitions: count("budget_partitions", &budget)?,
            num_quota_partitions: count("quota_partitions", &quota)?,
        },
    })
}

/// Returns an existing key that a new store would use, and so overwrite.
async fn find_key_without_store(store: &RedisBackend, config: &PartitionConfig) -> StoreResult<Option<String>> {
    let nodes = (
        SYSTEM_TAG.to_owned(),
        [store.keys.nodes(), store.keys.cards(), store.keys.settings()]
            .into_iter()
            .chain(store.keys.older_nodes())
            .collect(),
    );
    let partitions = config.all().map(|partition| {
        let names = Kind::ALL.iter().map(|kind| store.keys.of(partition, *kind)).collect();
        (tag_of(partition), names)
    });
    let keys_by_tag: Vec<(String, Vec<Vec<u8>>)> = std::iter::once(nodes).chain(partitions).collect();

    let calls = keys_by_tag.iter().map(|(tag, names)| {
        let commands = names.iter().map(|name| redis::cmd("EXISTS").arg(name).clone()).collect();
        Call::new(tag, commands)
    });
    let answers = store.connections.calls(&SendOptions::READ, calls.collect()).await;
    for ((_, names), answer) in keys_by_tag.iter().zip(answers) {
        for (name, found) in names.iter().zip(answer.read()?) {
            if Origin::new("key", &store.options.prefix).int(&found)? != 0 {
                return Ok(Some(String::from_utf8_lossy(name).into_owned()));
            }
        }
    }
    Ok(None)
}
