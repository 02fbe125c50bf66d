//! Reads a primary's slots and replicas from its response to `CLUSTER NODES`.
//!
//! A node needs the list of a Cluster primary's replicas to wait until they have a commit. `CLUSTER SLOTS` would not
//! do: it leaves out a replica until gossip has brought that replica's offset.

use std::ops::RangeInclusive;

/// A primary's own view of its shard.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shard {
    /// Empty if the server has become a replica.
    pub slots: Vec<RangeInclusive<u16>>,
    /// The host and port of each replica that is not marked as failed.
    pub replicas: Vec<(String, u16)>,
}

/// One line: `id ip:port@bus,hostname flags primary ping pong epoch link slots...`.
struct Node<'a> {
    id: &'a str,
    ip: &'a str,
    port: u16,
    hostname: Option<&'a str>,
    flags: Vec<&'a str>,
    /// The id of the primary that this node replicates.
    primary: &'a str,
    slots: Vec<RangeInclusive<u16>>,
}

impl<'a> Node<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.split_whitespace();
        let id = fields.next()?;
        let (address, names) = fields.next()?.split_once('@')?;
        let (ip, port) = address.rsplit_once(':')?;
        let hostname = names.split(',').nth(1).filter(|name| !name.is_empty());
        let flags = fields.next()?.split(',').collect();
        let primary = fields.next()?;

        // The entries of migrating slots are in brackets, and are skipped.
        let slots = fields.skip(4).filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(first.parse().ok()?..=last.parse().ok()?)
        });
        Some(Self { id, ip, port: port.parse().ok()?, hostname, flags, primary, slots: slots.collect() })
    }
}

impl Shard {
    /// Parses the response of the server at `address`.
    pub fn parse(text: &str, address: &str) -> Option<Self> {
        let nodes: Vec<_> = text.lines().map(Node::parse).collect::<Option<_>>()?;
        let myself = nodes.iter().find(|node| node.flags.contains(&"myself"))?;

        // Address the replicas like the primary, so that their certificates match too.
        let uses_hostnames = myself.hostname == Some(address.rsplit_once(':')?.0);
        let replicas = nodes
            .iter()
            .filter(|node| {
                node.primary == myself.id && !node.flags.iter().any(|flag| matches!(*flag, "fail" | "noaddr"))
            })
            .map(|node| (node.hostname.filter(|_| uses_hostnames).unwrap_or(node.ip).to_owned(), node.port));
        Some(Self { slots: myself.slots.clone(), replicas: replicas.collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspected_replica_counts_and_a_failed_or_foreign_one_does_not() {
        let text = "a 10.0.0.1:1@9,one myself,master - 0 0 1 connected 0-5 7 [7->-e]\n\
                    b 10.0.0.2:2@9,two slave,fail? a 0 0 1 connected\n\
                    c 10.0.0.3:3@9 slave,fail a 0 0 1 disconnected\n\
                    d 10.0.0.4:4@9 slave e 0 0 2 connected\n\
                    e 10.0.0.5:5@9 master - 0 0 2 connected 8-9\n";
        for (address, host) in [("10.0.0.1:1", "10.0.0.2"), ("one:1", "two")] {
            let shard = Shard { slots: vec![0..=5, 7..=7], replicas: vec![(host.to_owned(), 2)] };
            assert_eq!(Shard::parse(text, address), Some(shard));
        }
    }
}
