//! Counts the keys of a store by kind and describes their contents.
//!
//! This is `leasehold doctor --keys`. It walks each primary with `SCAN`, which never blocks the server for long, for at
//! most [`STEPS_MAX`] steps. Each key's length is read when the key is found, so the totals are not a snapshot. It also
//! reports stray keys, which have the store's prefix, but an unknown name or the wrong type.

use crate::RedisBackend;
use crate::connection::{Channel, Primary, error_of};
use crate::keys::{Keys, Kind};
use crate::server::{self, Server};
use crate::values::{self, Origin};
use leasehold_backend::StoreResult;
use redis::{Cmd, Value};
use std::collections::{BTreeMap, HashSet};

/// Maximum steps in the scan of one server.
const STEPS_MAX: usize = 1000;

/// Approximate number of keys that a server visits in one step.
const STEP_KEYS: usize = 1000;

/// Maximum number of stray keys reported by name.
const STRAYS_MAX: usize = 5;

/// The number of entries from which a server estimates a key's size.
const SAMPLES: usize = 64;

/// One kind of key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Meta,
    Nodes,
    /// The descriptions that nodes publish.
    Cards,
    Settings,
    /// A key of a partition.
    Of(Kind),
}

/// The kinds of key in the order they are shown in.
fn names() -> impl Iterator<Item = Name> {
    [Name::Meta, Name::Nodes, Name::Cards, Name::Settings].into_iter().chain(Kind::ALL.map(Name::Of))
}

impl Name {
    /// Returns the key's name after the prefix, with `N` in place of a partition number.
    fn shown(self) -> String {
        match self {
            Self::Meta => "{s}:meta".to_owned(),
            Self::Nodes => "{s}:leases8".to_owned(),
            Self::Cards => "{s}:cards".to_owned(),
            Self::Settings => "{s}:settings".to_owned(),
            Self::Of(kind) => format!("{{pN}}:{}", kind.as_str()),
        }
    }

    /// Returns the key's type, and the command that returns its length.
    const fn shape(self) -> (&'static str, &'static str) {
        match self {
            Self::Meta
            | Self::Nodes
            | Self::Cards
            | Self::Settings
            | Self::Of(
                Kind::Head | Kind::Execution | Kind::Blob | Kind::Attempt | Kind::Idempotency | Kind::Lane | Kind::Kept,
            ) => ("hash", "HLEN"),
            Self::Of(
                Kind::Ids | Kind::Index | Kind::Attempts | Kind::Lanes | Kind::Listed | Kind::Ended | Kind::Blanked,
            ) => ("sorted set", "ZCARD"),
            Self::Of(Kind::Event) => ("stream", "XLEN"),
        }
    }

    /// Describes one entry of such a key.
    const fn content(self) -> &'static str {
        match self {
            Self::Meta => "schema, identity and partition counts",
            Self::Nodes => "node to lease expiry",
            Self::Cards => "node to its address and versions",
            Self::Settings => "name to value that all nodes share",
            Self::Of(Kind::Head) => "owner, epoch, nonce, seq and time of a partition",
            Self::Of(Kind::Execution) => "uuid to execution",
            Self::Of(Kind::Ids) => "uuids of all executions",
            Self::Of(Kind::Index) => "ready, active or due executions",
            Self::Of(Kind::Blob) => "uuid and kind to payload or result",
            Self::Of(Kind::Event) => "events of one commit",
            Self::Of(Kind::Blanked) => "events of one commit, after an erasure",
            Self::Of(Kind::Attempt) => "uuid and index to earlier attempt",
            Self::Of(Kind::Attempts) => "uuids and indexes of earlier attempts",
            Self::Of(Kind::Idempotency) => "namespace and idempotency key to execution",
            Self::Of(Kind::Lane) => "name to lane",
            Self::Of(Kind::Lanes) => "names of lanes",
            Self::Of(Kind::Kept) => "kind and name to record of a suspension or a flow",
            Self::Of(Kind::Ended) => "time and uuid of a finished execution",
            Self::Of(Kind::Listed) => "kinds and names of listable records",
        }
    }

    /// Recognises a key by what follows its prefix.
    fn read(rest: &[u8]) -> Option<Self> {
        let rest = std::str::from_utf8(rest).ok()?;
        let (tag, end) = rest.strip_prefix('{')?.split_once("}:")?;
        if tag == "s" {
            return [Self::Meta, Self::Nodes, Self::Cards, Self::Settings]
                .into_iter()
                .find(|name| name.shown() == rest);
        }
        // The letters stand for the partitions of executions, budgets, quotas and the system.
        let number = tag.strip_prefix(['p', 'b', 'q', 's'])?;
        // The store never writes leading zeros.
        number.parse::<u16>().ok().filter(|parsed| parsed.to_string() == number)?;
        Kind::ALL.into_iter().find(|kind| kind.as_str() == end).map(Self::Of)
    }
}

/// The counts for one kind of key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyCount {
    /// Their name, with `N` for the number of a partition.
    pub name: String,
    /// Their type.
    pub shape: &'static str,
    /// A description of one entry.
    pub content: &'static str,
    /// Number of keys.
    pub keys: u64,
    /// Total entries in these keys.
    pub entries: u64,
}

/// The keys of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyspace {
    /// Every kind of key, whether there are any or not.
    pub counts: Vec<KeyCount>,
    /// Number of keys with the store's prefix that belong to no known kind.
    pub strays: u64,
    /// Names of a few of them.
    pub stray_names: Vec<String>,
    /// True if every key was seen, false if the scan reached its limit.
    pub complete: bool,
}

/// The totals for one kind of key.
struct Totals {
    keys: u64,
    entries: u64,
}

const NONE: Totals = Totals { keys: 0, entries: 0 };

/// The results of the scan so far.
struct Walk {
    /// The keys found so far, because `SCAN` can return a key twice.
    seen: HashSet<Vec<u8>>,
    found: BTreeMap<Name, Totals>,
    /// Name and bytes of the largest key of the current server.
    largest: Option<(String, u64)>,
    strays: u64,
    stray_names: Vec<String>,
    complete: bool,
}

/// Counts the keys of a store, and records the largest one of each server.
pub(crate) async fn count(store: &RedisBackend, servers: &mut [Server]) -> StoreResult<Keyspace> {
    let prefix = &store.options.prefix;
    let mut walk = Walk {
        seen: HashSet::new(),
        found: BTreeMap::new(),
        largest: None,
        strays: 0,
        stray_names: Vec::new(),
        complete: true,
    };

    for primary in &store.connections.topology().primaries {
        walk.over(primary, prefix).await?;
        let largest = walk.largest.take();
        if let Some(server) = servers.iter_mut().find(|server| server.address == primary.address) {
            server.largest_key = largest;
        }
    }

    let counts = names().map(|name| {
        let (shape, _) = name.shape();
        let &Totals { keys, entries } = walk.found.get(&name).unwrap_or(&NONE);
        KeyCount { name: format!("{prefix}:{}", name.shown()), shape, content: name.content(), keys, entries }
    });
    let counts = counts.collect();
    Ok(Keyspace { counts, strays: walk.strays, stray_names: walk.stray_names, complete: walk.complete })
}

impl Walk {
    /// Scans one primary.
    async fn over(&mut self, primary: &Primary, prefix: &str) -> StoreResult<()> {
        let pattern = format!("{}:*", escaped(prefix));
        let mut cursor = "0".to_owned();
        for _ in 0..STEPS_MAX {
            let scan = redis::cmd("SCAN").arg(&cursor).arg("MATCH").arg(&pattern).arg("COUNT").arg(STEP_KEYS).clone();
            let origin = Origin::new("SCAN", &primary.address);
            let page = origin.list(send_reads(primary, &[scan]).await?.pop().unwrap_or(Value::Nil))?;
            let [next, keys] = <[Value; 2]>::try_from(page)
                .map_err(|page| origin.corrupt("answer", format!("{} parts", page.len())))?;
            self.count_page(primary, prefix, origin.bytes_list(keys)?).await?;
            cursor = values::text(&next).ok_or_else(|| origin.unexpected(&next))?;
            if cursor == "0" {
                return Ok(());
            }
        }
        self.complete = false;
        Ok(())
    }

    /// Counts the keys of one page of the scan.
    async fn count_page(&mut self, primary: &Primary, prefix: &str, keys: Vec<Vec<u8>>) -> StoreResult<()> {
        let mut known = Vec::new();
        for key in keys {
            if !self.seen.insert(key.clone()) {
                continue;
            }
            // Skip the prefix and its colon.
            match key.get(prefix.len() + 1..).and_then(Name::read) {
                Some(name) => known.push((name, key)),
                // It lists the nodes of an older format, or is the placeholder that locks them out.
                None if Keys::new(prefix).older_nodes().contains(&key) => {}
                None => self.stray(&key),
            }
        }

        let lengths: Vec<Cmd> = known.iter().map(|(name, key)| redis::cmd(name.shape().1).arg(key).clone()).collect();
        let answers = if lengths.is_empty() { Vec::new() } else { send_reads(primary, &lengths).await? };
        for ((name, key), answer) in known.iter().zip(answers) {
            match answer {
                Value::Int(length) => {
                    let Totals { keys, entries } = self.found.entry(*name).or_insert(NONE);
                    *keys += 1;
                    *entries += length.unsigned_abs();
                }
                // A key of another type under one of our names.
                _ => self.stray(key),
            }
        }
        self.measure(primary, &known).await
    }

    /// Updates the largest key. The size stays unknown if the server refuses `MEMORY USAGE`.
    async fn measure(&mut self, primary: &Primary, keys: &[(Name, Vec<u8>)]) -> StoreResult<()> {
        let usage =
            |(_, key): &(Name, Vec<u8>)| redis::cmd("MEMORY").arg("USAGE").arg(key).arg("SAMPLES").arg(SAMPLES).clone();
        let commands: Vec<Cmd> = keys.iter().map(usage).collect();
        let sizes = primary.send(Channel::Reads, &commands).await.map_err(|error| server::of_pipeline_error(&error))?;
        for ((_, key), size) in keys.iter().zip(sizes) {
            if let Value::Int(bytes) = size
                && self.largest.as_ref().is_none_or(|(_, most)| bytes.unsigned_abs() > *most)
            {
                self.largest = Some((String::from_utf8_lossy(key).into_owned(), bytes.unsigned_abs()));
            }
        }
        Ok(())
    }

    fn stray(&mut self, key: &[u8]) {
        self.strays += 1;
        if self.stray_names.len() < STRAYS_MAX {
            self.stray_names.push(String::from_utf8_lossy(key).into_owned());
        }
    }
}

/// Sends reads. Any error reply fails the call, except `WRONGTYPE`, which is returned as a value.
async fn send_reads(primary: &Primary, commands: &[Cmd]) -> StoreResult<Vec<Value>> {
    let answers = primary.send(Channel::Reads, commands).await.map_err(|error| server::of_pipeline_error(&error))?;
    let refused = answers.iter().filter_map(error_of).find(|error| error.code() != "WRONGTYPE");
    match refused {
        Some(error) => Err(server::refusal(&primary.address, error)),
        None => Ok(answers),
    }
}

/// Escapes text for a glob pattern.
fn escaped(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut pattern, character| {
        if matches!(character, '*' | '?' | '[' | ']' | '\\' | '^') {
            pattern.push('\\');
        }
        pattern.push(character);
        pattern
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::Keys;
    use leasehold_core::partition::Partition;

    #[test]
    fn every_key_is_known_by_its_name() {
        let keys = Keys::new("some:thing");
        let rest = |key: Vec<u8>| key["some:thing:".len()..].to_vec();
        assert_eq!(Name::read(&rest(keys.meta())), Some(Name::Meta));
        assert_eq!(Name::read(&rest(keys.nodes())), Some(Name::Nodes));
        assert_eq!(Name::read(&rest(keys.cards())), Some(Name::Cards));
        assert_eq!(Name::read(&rest(keys.settings())), Some(Name::Settings));
        for kind in Kind::ALL {
            assert_eq!(Name::read(&rest(keys.of(Partition::flow(255), kind))), Some(Name::Of(kind)));
        }
        for stray in ["{s}:head", "{p01}:head", "{p65536}:head", "{p1}:heads", "p1:head", "", "{s}meta"] {
            assert_eq!(Name::read(stray.as_bytes()), None, "{stray}");
        }
    }

    #[test]
    fn a_prefix_is_matched_literally() {
        assert_eq!(escaped("a*b[c]\\"), "a\\*b\\[c\\]\\\\");
    }
}
