//! Defines the options for opening a Valkey or Redis store.

use leasehold_backend::Clock;
use redis::IntoConnectionInfo;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The failures that an acknowledged commit survives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// It is in the memory of the primary, and in its append-only file as
    /// that file is configured. With `appendfsync everysec` it survives the
    /// end of the server's process as a rule, but a server whose disk is still
    /// busy with the last synchronisation answers before it writes to the
    /// file, for up to two seconds: so much may be gone with the process, and
    /// after a loss of power or of the primary.
    #[default]
    Acknowledged,
    /// It is on the primary's disk, for which the server has to sync its
    /// append-only file (`appendfsync` not `no`): it survives a loss of power, and the loss
    /// of the primary once that one comes back. A failover to a replica that
    /// had not received it loses it.
    Fsynced,
    /// So many replicas have it in memory too: it survives the loss of the
    /// primary when one of them is promoted. Servers promote the replica that
    /// has received most, without a guarantee in a divided network.
    Replicated(u32),
}

/// Options for opening a Valkey or Redis store.
///
/// All payloads in a partition are stored under one key. That matters when you resize an `ElastiCache` cluster, which
/// does not move a slot that has a key larger than 256 MB. `leasehold doctor --keys` estimates the largest key on each
/// primary, and warns at 192 MB.
#[derive(Clone)]
pub struct RedisOptions {
    /// Addresses, `redis://[user:password@]host:port`, or `rediss://` for TLS.
    /// They name nodes of a Cluster, Sentinels, or a primary and its replicas.
    /// User and password of the first are used for every node.
    /// `docs/stores.md` describes the parameters. They can name files and a
    /// command, so addresses must come from a trusted source.
    ///
    /// With TLS, certificates must cover the addresses that a Cluster or a Sentinel announces. Without the parameter
    /// `cacert`, the node trusts the system's CAs, and skips any CA file that it cannot read.
    ///
    /// If TLS connections keep failing, check `maxclients`. A server that has reached this limit closes new TLS
    /// connections without an error message.
    ///
    /// A node never reads data from a replica. After a failover, it asks the Sentinels for the new primary, or looks
    /// among the hosts in the URL for a primary that has the same store.
    pub urls: Vec<String>,
    /// The prefix of every key, so that several stores can share a server. It must not contain braces, which
    /// a Cluster reads as a hash tag.
    pub prefix: String,
    /// The failures that an acknowledged commit survives.
    pub durability: Durability,
    /// Number of reading connections per primary.
    pub readers: usize,
    /// Timeout for making a connection.
    pub connect_timeout: Duration,
    /// Timeout for an answer. A commit that exceeds it has an unknown outcome.
    pub response_timeout: Duration,
    /// Time that a commit waits for the disk or for replicas, in addition to [`Self::response_timeout`].
    pub durability_timeout: Duration,
    /// The store's clock instead of the server's own. Tests and simulations
    /// only: all nodes must be given the same one.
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
            readers: 2,
            connect_timeout: Duration::from_secs(2),
            response_timeout: Duration::from_secs(3),
            durability_timeout: Duration::from_secs(2),
            clock: None,
            exclusive: false,
        }
    }
}

impl fmt::Debug for RedisOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls: Vec<String> = self.urls.iter().map(|url| without_password(url)).collect();
        f.debug_struct("RedisOptions")
            .field("urls", &urls)
            .field("prefix", &self.prefix)
            .field("durability", &self.durability)
            .field("readers", &self.readers)
            .field("connect_timeout", &self.connect_timeout)
            .field("response_timeout", &self.response_timeout)
            .field("durability_timeout", &self.durability_timeout)
            .field("clock", &self.clock.is_some())
            .field("exclusive", &self.exclusive)
            .finish()
    }
}

/// Host and port of an address. Nothing else of it is shown: where a password
/// begins and ends is only known of an address that can be read.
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
