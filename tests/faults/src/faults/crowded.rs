//! Two nodes that both believe they own the partitions.
//!
//! The first one is frozen and declared dead in the store, so the second takes everything. The first then wakes up
//! with calls to answer, and with a lease that holds by its own clock.

use super::account::Account;
use super::play::Play;
use super::server::Server;
use super::spec::{NODE_LEASE, PARTITIONS};
use super::{Case, Scene, nothing};
use crate::Fallible;
use crate::rig::site::Class;
use leasehold_services::Flavour;
use rustix::process::Signal;
use std::time::Duration;

/// All of them.
pub const CASES: &[Case] = &[
    Case {
        fault: "two owners",
        target: "postgres",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Crowded { server: Server::postgres(None)? })),
    },
    Case {
        fault: "two owners",
        target: "valkey",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Crowded { server: Server::redis(Flavour::Valkey, "everysec", Class::Acknowledged)? })),
    },
];

const PROMISE: &str = "one owner at a time gets its commits through: nothing acknowledged is lost";

/// The lease of the first node. No heartbeat is due within a round, so only a refused commit reveals its burial.
const LONG_LEASE: Duration = Duration::from_mins(5);

struct Crowded {
    server: Server,
}

impl Scene for Crowded {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.server.store();
        let mut play = Play::new(seed)?.with_nodes(&store, &[LONG_LEASE, NODE_LEASE])?;
        let backend = play.runtime.block_on(store.prepared(PARTITIONS))?;
        play.signal(0, Signal::STOP)?;
        play.runtime.block_on(async move {
            for row in backend.nodes().await? {
                backend.bury_node(row.node, true).await?;
            }
            backend.close().await;
            Fallible::Ok(())
        })?;
        play.start_node(1)?;
        play.served_again()?;
        play.signal(0, Signal::CONT)?;
        // Both have calls, and only one can commit.
        let both = play.draw(500, 2_500);
        play.pass(both)?;
        play.served_again()?;
        play.end_node(0)?;
        // The node logs this sum at its end. Without it, it has never acted as an owner after its burial.
        play.logged("partitions lost")?;
        play.settle(&store)
    }
}
