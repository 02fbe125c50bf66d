//! Joins and leaves the cluster for `leasehold serve`.

use crate::config::Cluster;
use crate::options::cluster_tls;
use leasehold::Node;
use leasehold::cluster::{ClusterOptions, Tcp};
use leasehold_actors::cluster::NodeInfo;
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::output::printable;
use std::sync::Arc;
use std::time::Duration;

/// The time that the node has to hand its partitions over.
pub const HANDOVER: Duration = Duration::from_secs(10);

/// The mean life of an HTTP connection. Clients of a load balancer would otherwise stay on the oldest nodes.
pub const CONNECTION_AGE: Duration = Duration::from_secs(600);

/// Listens for other nodes. Returns `None` without a cluster.
pub async fn listen(config: &Cluster, http_url: String) -> Result<Option<ClusterOptions>, String> {
    let Some(listen) = config.listen else { return Ok(None) };
    let cannot_listen = |error| format!("cluster.listen: {listen}: {error}");
    let tcp = Tcp::bind(listen, cluster_tls(config)?).await.map_err(cannot_listen)?;
    let bound = tcp.local_addr().map_err(cannot_listen)?;
    let address = config.advertised(bound.port())?.unwrap_or_else(|| bound.to_string());
    let mut options = ClusterOptions::new(Arc::new(tcp), address);
    if let Some(label) = Some(config.label.clone()).filter(|label| !label.is_empty()).or_else(host_name) {
        options.label = label;
    }
    options.http_address = http_url;
    options.zone.clone_from(&config.zone);
    options.weight = config.weight;
    options.settle = Duration::from_millis(config.settle_ms.into());
    options.secret = Some(config.secret.0.clone().into_bytes()).filter(|secret| !secret.is_empty());
    Ok(Some(options))
}

fn host_name() -> Option<String> {
    let printed = || String::from_utf8(std::process::Command::new("hostname").output().ok()?.stdout).ok();
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok().or_else(printed)?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Fails if this node has no cluster address, but a cluster is serving its store.
///
/// If a node of that cluster crashed, this node would take all free partitions, and no other node could reach them.
pub async fn refuse_outsider(node: &Node) -> Result<(), String> {
    let backend = &node.engine().env().backend;
    let Some(store) = backend.membership().filter(|_| node.cluster_address().is_none() && !backend.exclusive()) else {
        return Ok(());
    };
    let roster = store.roster().await.map_err(|error| {
        format!(
            "store: cannot check whether a cluster is using this store: {error}. Start again once the \
             store responds"
        )
    })?;
    let mut live = roster.members.iter().filter(|member| member.row.lives_at(roster.now));
    let Some(info) = live.find_map(|member| NodeInfo::decode(member.card.as_deref()?)) else { return Ok(()) };
    Err(format!(
        "cluster.listen: not set, but a cluster serves this store (it has a node at {}). Its nodes could not reach \
         the partitions that this one takes. Set cluster.listen, for example to 0.0.0.0:7421, or stop the \
         cluster first",
        printable(&info.address)
    ))
}

/// Hands the partitions over, and lets requests be forwarded until load balancers have noticed.
pub async fn leave(node: &Node, config: &Cluster) {
    let linger = SystemClock::default().sleep(Duration::from_millis(config.linger_ms.into()));
    let handover = async {
        match node.engine().leave_cluster(HANDOVER).await {
            Ok(()) => tracing::info!(kept = node.engine().cluster_report().map(|it| it.served), "left the cluster"),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "some partitions were not handed over; other nodes will take over those partitions after this \
                     node stops, so their executions may be delayed"
                );
            }
        }
    };
    tokio::join!(handover, linger);
}

#[cfg(all(test, feature = "memory"))]
mod tests {
    use super::*;
    use leasehold_memory::{CallFault, MemoryBackend, MemoryStore};

    #[tokio::test]
    async fn a_node_that_cannot_read_the_roster_does_not_start() {
        let backend = Arc::new(MemoryBackend::new(MemoryStore::new(), Arc::new(SystemClock::default())));
        let node = Node::builder().backend(backend.clone()).open().await.unwrap();
        assert_eq!(refuse_outsider(&node).await, Ok(()));
        backend.faults().next_ownership(CallFault::Busy);
        assert!(refuse_outsider(&node).await.unwrap_err().contains("cannot check whether a cluster"));
    }
}
