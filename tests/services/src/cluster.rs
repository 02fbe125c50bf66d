//! A private Valkey Cluster: three primaries with a replica each.

use crate::error::{ServiceError, ServiceResult};
use crate::ports::BUS;
use crate::redis::{Flavour, Redis, RedisConfig, field_of};
use crate::resp::Reply;
use crate::wait::wait_for;
use std::collections::HashMap;
use std::fs;
use std::thread;
use std::time::Duration;

const PRIMARIES: usize = 3;
const NODES: usize = 2 * PRIMARIES;
const SLOTS: usize = 16_384;

/// Time limit for the nodes to agree.
const LIMIT: Duration = Duration::from_secs(60);

/// Six nodes; in the beginning the first three are primaries, and each of the others is the
/// replica of the one three places before it.
#[derive(Debug)]
pub struct ValkeyCluster {
    nodes: Vec<Redis>,
}

impl ValkeyCluster {
    /// Starts six nodes and makes them a cluster.
    ///
    /// # Errors
    ///
    /// When a node does not start, or they do not agree.
    pub fn start(config: &RedisConfig) -> ServiceResult<Self> {
        let config = RedisConfig { flavour: Flavour::Valkey, cluster: true, ..config.clone() };
        // Looked up once, so that six nodes do not fetch the programs side by side.
        crate::Kind::Valkey.programs()?;
        let nodes: ServiceResult<Vec<_>> = thread::scope(|scope| {
            let starting: Vec<_> = (0..NODES).map(|_| scope.spawn(|| Redis::start(&config))).collect();
            starting.into_iter().map(|node| node.join().unwrap_or_else(|_| Err(failed("a node panicked")))).collect()
        });
        let cluster = Self { nodes: nodes? };
        cluster.join()?;
        Ok(cluster)
    }

    /// All nodes, the primaries of the beginning first.
    pub fn nodes(&self) -> &[Redis] {
        &self.nodes
    }

    /// A node, to be killed, frozen or started again.
    pub fn node(&mut self, index: usize) -> &mut Redis {
        &mut self.nodes[index]
    }

    /// The URLs of all nodes.
    pub fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(Redis::url).collect()
    }

    /// The URLs of the primaries of the beginning.
    pub fn primary_urls(&self) -> Vec<String> {
        self.nodes[..PRIMARIES].iter().map(Redis::url).collect()
    }

    /// Which nodes call themselves primaries now; one that does not answer is none.
    pub fn primaries(&self) -> Vec<usize> {
        let is_primary = |node: &Redis| matches!(node.info("role"), Ok(Some(role)) if role == "master");
        (0..NODES).filter(|index| is_primary(&self.nodes[*index])).collect()
    }

    /// Waits until every node that runs finds all slots served.
    ///
    /// # Errors
    ///
    /// When they do not in time.
    pub fn wait_until_whole(&self) -> ServiceResult {
        let whole = wait_for(LIMIT, || {
            let all = self.nodes.iter().filter(|node| node.is_alive()).all(is_whole);
            Ok::<_, ServiceError>(all.then_some(()))
        })?;
        whole.ok_or_else(|| failed("its nodes do not find all slots served"))
    }

    /// Gives slots to the primaries, makes all nodes meet, and attaches the replicas.
    fn join(&self) -> ServiceResult {
        for (index, node) in self.nodes.iter().enumerate() {
            // Refused once a node has heard of another.
            node.command(&["CLUSTER", "SET-CONFIG-EPOCH", &(index + 1).to_string()])?;
        }
        for (index, node) in self.nodes[..PRIMARIES].iter().enumerate() {
            let (first, past) = (index * SLOTS / PRIMARIES, (index + 1) * SLOTS / PRIMARIES);
            node.command(&["CLUSTER", "ADDSLOTSRANGE", &first.to_string(), &(past - 1).to_string()])?;
        }
        wait_for(LIMIT, || self.meet().map(|met| met.then_some(())))?.ok_or_else(|| failed("its nodes do not meet"))?;
        for (replica, primary) in self.nodes[PRIMARIES..].iter().zip(&self.nodes) {
            attach(replica, primary)?;
        }
        self.wait_until_whole()?;
        let follows = wait_for(LIMIT, || {
            let links = self.nodes[PRIMARIES..].iter().map(|replica| replica.info("master_link_status"));
            let up =
                links.map(|link| link.map(|link| link.as_deref() == Some("up"))).collect::<ServiceResult<Vec<_>>>();
            let shown = self.shows_all_replicas()?;
            Ok::<_, ServiceError>((shown && up?.into_iter().all(|up| up)).then_some(()))
        })?;
        follows.ok_or_else(|| failed("its replicas do not follow"))?;
        let settled = wait_for(LIMIT, || self.can_be_restarted().map(|settled| settled.then_some(())))?;
        settled.ok_or_else(|| failed("its nodes do not agree on shards"))
    }

    /// Introduces each node to those that it lacks. Returns true once all know each other.
    ///
    /// A node drops a handshake that takes too long, as on a busy machine, and never repeats it.
    fn meet(&self) -> ServiceResult<bool> {
        let mut met = true;
        for node in &self.nodes {
            let Reply::Text(known) = node.command(&["CLUSTER", "NODES"])? else {
                return Err(failed("a node has no list of nodes"));
            };
            met &= !known.contains("handshake");
            for other in self.nodes.iter().filter(|other| !known.contains(&format!("@{}", other.port() + BUS))) {
                node.command(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()])?;
                met = false;
            }
        }
        Ok(met)
    }

    /// Returns true if every node has saved each replica under the shard of its primary. A node killed before that
    /// rejects its own file as corrupt on restart.
    fn can_be_restarted(&self) -> ServiceResult<bool> {
        for node in &self.nodes {
            node.command(&["CLUSTER", "SAVECONFIG"])?;
            let path = node.data().join("nodes.conf");
            let written = fs::read_to_string(&path).map_err(|error| failed(&format!("{}: {error}", path.display())))?;
            if !replicas_share_shards(&written) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns true if every node lists a replica for each primary to clients.
    fn shows_all_replicas(&self) -> ServiceResult<bool> {
        for node in &self.nodes {
            let Reply::List(ranges) = node.command(&["CLUSTER", "SLOTS"])? else {
                return Ok(false);
            };
            // A range is its first and last slot, its primary, and the replicas.
            let complete = |range: &Reply| matches!(range, Reply::List(parts) if parts.len() == 4);
            if ranges.len() != PRIMARIES || !ranges.iter().all(complete) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Closes the pipes to the guards; the nodes are ended beside whatever happens here.
    pub(crate) fn release(&mut self) {
        self.nodes.iter_mut().for_each(Redis::release);
    }
}

impl Drop for ValkeyCluster {
    fn drop(&mut self) {
        // All at once, so that the ends overlap.
        self.release();
    }
}

/// Makes a node a replica as soon as it has met its primary.
fn attach(replica: &Redis, primary: &Redis) -> ServiceResult {
    let Reply::Text(id) = primary.command(&["CLUSTER", "MYID"])? else {
        return Err(failed("a node has no id"));
    };
    let attached = wait_for(LIMIT, || match replica.command(&["CLUSTER", "REPLICATE", &id]) {
        Ok(_) => Ok(Some(())),
        Err(ServiceError::Command { reason, .. }) if reason.contains("Unknown node") => Ok(None),
        Err(error) => Err(error),
    })?;
    attached.ok_or_else(|| failed("its nodes do not meet"))
}

fn is_whole(node: &Redis) -> bool {
    let Ok(Reply::Text(info)) = node.command(&["CLUSTER", "INFO"]) else {
        return false;
    };
    field_of(&info, "cluster_state") == Some("ok")
        && field_of(&info, "cluster_slots_ok") == Some("16384")
        && field_of(&info, "cluster_known_nodes") == Some("6")
}

/// Returns true if each replica in a node's file has the shard of its primary. A line holds a node's id, its address
/// with `shard-id=...` among other things, its flags, the id of its primary, and at least four more fields.
fn replicas_share_shards(written: &str) -> bool {
    let fields = written.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let nodes: Vec<_> = fields.filter(|fields| fields.len() >= 8).collect();
    let shard = |node: &[&str]| node[1].split(',').find_map(|part| part.strip_prefix("shard-id=")).map(str::to_owned);
    let shards: HashMap<&str, _> = nodes.iter().map(|node| (node[0], shard(node))).collect();
    nodes.iter().filter(|node| node[3] != "-").all(|node| shards.get(node[3]) == Some(&shard(node)))
}

fn failed(reason: &str) -> ServiceError {
    ServiceError::Start { what: "the Valkey Cluster", reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_under_another_shard_than_its_primary_is_seen() {
        let file = |shard: &str| {
            format!(
                "a 127.0.0.1:1@2,,tls-port=0,shard-id=one myself,master - 0 0 1 connected 0-5460\n\
                 b 127.0.0.1:3@4,,tls-port=0,shard-id={shard} slave a 0 0 1 connected\n\
                 vars currentEpoch 6 lastVoteEpoch 0\n"
            )
        };
        assert!(replicas_share_shards(&file("one")));
        assert!(!replicas_share_shards(&file("two")));
    }
}
