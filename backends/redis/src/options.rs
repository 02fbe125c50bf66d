//! Defines the options for opening a Valkey or Redis store.

use crate::address::Address;
use leasehold_backend::{Clock, Obstacle};
use redis::IntoConnectionInfo;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The failures that an acknowledged commit survives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// The commit is in the primary's memory, and in its append-only file as far as that is configured. With
    /// `appendfsync everysec` it usually survives a crash of the server's process. But while the disk is busy with the
    /// last sync, the server responds before it writes to the file. So a crash, a power failure or the loss of the
    /// primary can lose up to two seconds of commits.
    #[default]
    Acknowledged,
    /// The commit is on the primary's disk, so it survives a power failure. The server must sync its append-only file
    /// (`appendfsync` is not `no`). A failover to a replica that has not received the commit still loses it.
    Fsynced,
    /// This many replicas also have the commit in memory, so it survives if one of them is promoted. Servers promote
    /// the replica that has received the most, but cannot guarantee that during a network partition.
    Replicated(u32),
}

/// Options for opening a Valkey or Redis store.
///
/// All payloads in a partition are stored under one key. That matters when you resize an `ElastiCache` cluster, which
/// does not move a slot that has a key larger than 256 MB. `leasehold doctor --keys` estimates the largest key on each
/// primary, and warns at 192 MB.
///
/// A node runs at most two commits at a time on a primary, and the server runs them on one thread. For more throughput,
/// use Valkey Cluster and add primaries.
#[derive(Clone)]
pub struct RedisOptions {
    /// Addresses, as `redis://[user:password@]host:port`, or `rediss://` for TLS. They name the nodes of a Cluster,
    /// Sentinels, or a primary and its replicas. The login of the first is the default for the others, and each
    /// parameter applies to all of them. Parameters can name files and a command, so addresses must come from a trusted
    /// source. `docs/stores.md` describes changing passwords. The other parameters are:
    ///
    /// * `cacert` is a PEM file with a private CA, which replaces the system's CAs. Without it, a slim container image
    ///   needs `ca-certificates`.
    /// * `cert` and `key` are a client certificate and its unencrypted key, as PEM files.
    /// * `sentinel` is the primary's name. The hosts are then Sentinels, but the URL's login and database are still
    ///   those of the primary.
    /// * `sentinel_user` and `sentinel_password` are the login for the Sentinels. By default, the node first tries
    ///   without a login, and then with the primary's login.
    ///
    /// Parameters that only tune other clients, such as `socket_timeout`, are ignored. All others are refused.
    ///
    /// With TLS, certificates must cover the addresses that a Cluster or a Sentinel announces. Without the parameter
    /// `cacert`, the node trusts the system's CAs, and skips any CA file that it cannot read.
    ///
    /// If TLS connections keep failing, check `maxclients`. A server that has reached this limit closes new TLS
    /// connections without an error message.
    ///
    /// A node never reads data from a replica, and never promotes one. After a failover, it asks the Sentinels for the
    /// new primary, or looks among the hosts in the URL for a primary that has the same store.
    pub urls: Vec<String>,
    /// The prefix of every key, so that several stores can share a server. It must not contain braces, which
    /// a Cluster reads as a hash tag.
    pub prefix: String,
    /// The failures that an acknowledged commit survives.
    pub durability: Durability,
    /// Refuses to create a store on a server without an append-only file, which loses acknowledged work when it
    /// crashes. On by default. Turn it off for a service that keeps its data in another way, such as `MemoryDB`, or for
    /// work that you can afford to lose. An existing store opens either way.
    pub require_aof: bool,
    /// Number of reading connections per primary.
    pub readers: usize,
    /// Timeout for making a connection.
    pub connect_timeout: Duration,
    /// Timeout for an answer. A commit that exceeds it has an unknown outcome.
    pub response_timeout: Duration,
    /// Time that a commit waits for the disk or for replicas, in addition to [`Self::response_timeout`].
    pub durability_timeout: Duration,
    /// A clock to use instead of the server's, for tests and simulations. All nodes must have the same one.
    pub clock: Option<Arc<dyn Clock>>,
    /// True if the caller guarantees that no other node uses the store.
    pub exclusive: bool,
}

impl RedisOptions {
    /// The defaults for an address.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            urls: vec![url.into()],
            prefix: "leasehold".to_owned(),
            durability: Durability::default(),
            require_aof: true,
            readers: 2,
            connect_timeout: Duration::from_secs(2),
            response_timeout: Duration::from_secs(3),
            durability_timeout: Duration::from_secs(2),
            clock: None,
            exclusive: false,
        }
    }

    /// Returns the mistakes in these options that can be found without connecting.
    #[doc(hidden)]
    pub fn mistakes(&self) -> Vec<Obstacle> {
        Address::parse(&self.urls).err().into_iter().chain(self.check_prefix().err()).collect()
    }

    pub(crate) fn check_prefix(&self) -> Result<(), Obstacle> {
        if self.prefix.is_empty() || self.prefix.contains(['{', '}']) {
            return Err(Obstacle::new(
                format!("The key prefix {:?} is invalid", self.prefix),
                "It must not be empty or contain braces, which a Cluster treats as a hash tag",
            ));
        }
        Ok(())
    }
}

impl fmt::Debug for RedisOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls: Vec<String> = self.urls.iter().map(|url| without_password(url)).collect();
        f.debug_struct("RedisOptions")
            .field("urls", &urls)
            .field("prefix", &self.prefix)
            .field("durability", &self.durability)
            .field("require_aof", &self.require_aof)
            .field("readers", &self.readers)
            .field("connect_timeout", &self.connect_timeout)
            .field("response_timeout", &self.response_timeout)
            .field("durability_timeout", &self.durability_timeout)
            .field("clock", &self.clock.is_some())
            .field("exclusive", &self.exclusive)
            .finish()
    }
}

/// Returns only the host and port. Nothing is shown of an invalid address, because its password could be anywhere.
fn without_password(url: &str) -> String {
    match url.into_connection_info() {
        Ok(info) => info.addr().to_string(),
        Err(_) => "(an address that cannot be read)".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_shown() {
        for (url, expected) in [
            ("redis://user:secret@example:6379/0", "example:6379"),
            ("redis://user:s%40cret@example:6379/0?x=s@cret", "example:6379"),
            ("user:s?cret@example", "cannot be read"),
        ] {
            let shown = format!("{:?}", RedisOptions::new(url));
            assert!(shown.contains(expected) && !shown.contains("cret"), "{shown}");
        }
    }
}
