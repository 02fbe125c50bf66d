//! Joins an embedded node to the cluster on its store.
//!
//! ```no_run
//! # #[cfg(feature = "postgres")]
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use leasehold::{Node, PostgresOptions, cluster};
//! use std::time::Duration;
//!
//! let node = Node::builder()
//!     .postgres(PostgresOptions::new("postgres://leasehold@db/work"))
//!     .cluster(cluster::listen("0.0.0.0:7421".parse()?, None).await?)
//!     .open()
//!     .await?;
//! // At the end of the program:
//! node.shutdown_gracefully(Duration::from_secs(15)).await;
//! # Ok(())
//! # }
//! ```
//!
//! If a node has a zone (`cluster.zone`), its workers prefer tasks from nodes in the same zone. A task from another
//! zone goes first if it has a higher priority or has waited a second longer.
//!
//! A misconfigured node behaves as follows:
//!
//! * Without a cluster address, `serve` refuses to start. An embedded node becomes a standby, and the other nodes log a
//!   warning.
//! * With a different secret or different TLS settings, it does not get partitions or become ready. Both sides log the
//!   problem.
//! * If it advertises an unreachable address, the other nodes log that. It only forwards calls, and does not become
//!   ready unless its weight is 0. As a last resort, it still takes any partition that has had no owner for 2 s.
//!   Otherwise nobody would take over if the reachable nodes crashed.
//! * If it runs on a copy of the store, the original cluster rejects it and logs that. Once the node leases in the copy
//!   have expired, it runs the copy as a separate cluster.
//! * If its clock is more than 2 s off the store's, it logs the offset and uses the store's clock.
//!
//! Each connection between nodes is limited to 1,024 pending calls or 16 MiB. Calls to live actors and subscriptions
//! have their own limits. Additional calls fail with `resource_exhausted`.
//!
//! A node that joins a running cluster becomes ready only after another node has connected to it, unless its weight is
//! 0. Each node opens up to three connections to every other node. A rebalance moves up to 8 partitions at a time from
//! each node.
//!
//! Calls to a crashed node's partitions wait up to 2 s, or 20 s on a slow store, and then get a retryable error. The
//! embedded `Client` retries a submit for up to 30 s.

pub use leasehold_actors::cluster::{ClusterOptions, ClusterReport, LinkReport, LostNode};
pub use leasehold_link::{Network, Pipes, Tcp, Tls};

use leasehold_backend::{StoreError, StoreResult};
use leasehold_link::local_address_towards;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(6);
const HEARTBEAT: Duration = Duration::from_secs(2);

/// Listens for other nodes, and returns the settings for [`NodeBuilder::cluster`](crate::NodeBuilder::cluster).
///
/// The traffic is always encrypted. With `tls`, each node must also show a certificate.
///
/// Port 0 takes a free port. A node that listens on all interfaces advertises the local address of its route to
/// the store. Set [`ClusterOptions::address`] to advertise another one.
///
/// ```
/// # use leasehold::NodeBuilder;
/// # async fn example(builder: NodeBuilder) -> anyhow::Result<()> {
/// let node = builder.cluster(leasehold::cluster::listen("0.0.0.0:7421".parse()?, None).await?).open().await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// The address cannot be bound.
pub async fn listen(address: SocketAddr, tls: Option<Tls>) -> io::Result<ClusterOptions> {
    let tcp = Tcp::bind(address, tls).await?;
    let bound = tcp.local_addr()?;
    Ok(ClusterOptions::new(Arc::new(tcp), bound.to_string()))
}

/// Returns the lease and the heartbeat interval of a node in a cluster, given those that its user has set.
#[doc(hidden)]
pub fn lease_and_heartbeat(lease: Option<Duration>, heartbeat: Option<Duration>) -> (Duration, Duration) {
    let heartbeat = heartbeat.unwrap_or_else(|| HEARTBEAT.min(lease.unwrap_or(LEASE) / 3));
    (lease.unwrap_or_else(|| LEASE.max(heartbeat.saturating_mul(3))), heartbeat)
}

/// Replaces "all interfaces" in a node's addresses by a host that others can call.
pub(crate) async fn complete(mut options: ClusterOptions, store_url: Option<String>) -> StoreResult<ClusterOptions> {
    let anywhere = |text: &str| text.parse::<SocketAddr>().ok().filter(|address| address.ip().is_unspecified());
    if let Some(bound) = anywhere(&options.address) {
        let find = move || route_to(store_url.as_deref().and_then(host_of)?, bound);
        let Ok(Some(ip)) = tokio::task::spawn_blocking(find).await else {
            return Err(StoreError::refused(format!(
                "The node listens for other nodes on {bound}, but could not detect its own IP address. Set \
                 cluster.advertise to the address that other nodes should connect to."
            )));
        };
        let address = SocketAddr::new(ip, bound.port()).to_string();
        if ip.is_loopback() {
            tracing::warn!(
                address,
                "only nodes on this machine can reach this node, because it advertises a loopback address; set \
                 cluster.advertise to an address that other machines can reach"
            );
        }
        options.address = address;
    }

    if let Some((scheme, http)) = options.http_address.split_once("://")
        && let Some(http) = anywhere(http)
        && let Some((host, _)) = options.address.rsplit_once(':')
    {
        options.http_address = format!("{scheme}://{host}:{}", http.port());
    }
    Ok(options)
}

/// Returns the first host of a store's URL.
fn host_of(url: &str) -> Option<&str> {
    let hosts = url.split_once("://")?.1.split(['/', '?']).next()?.rsplit('@').next()?;
    let first = hosts.split(',').next()?;
    let host = first.strip_prefix('[').map_or_else(|| first.split(':').next(), |rest| rest.split(']').next());
    host.filter(|host| !host.is_empty())
}

/// Returns the local address of a route to `host` that the listener at `bound` covers.
fn route_to(host: &str, bound: SocketAddr) -> Option<IpAddr> {
    // The port plays no part in the route.
    let mut targets = (host, bound.port()).to_socket_addrs().ok()?.filter(|to| to.is_ipv4() || bound.is_ipv6());
    targets.find_map(|target| local_address_towards(&target.to_string()).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_found_in_every_form_of_url() {
        for (url, host) in [
            ("postgres://u:p@a:5432,b:5432/db?user=x@y", Some("a")),
            ("redis://:p@[::1]:6379", Some("::1")),
            ("rediss://db.internal?x=1", Some("db.internal")),
            ("postgres:///db?host=/run/postgresql", None),
        ] {
            assert_eq!(host_of(url), host);
        }
    }
}
