//! Tests the *switch*, which upgrades a store from one of the formats 3 to 7 to the newest, 8, while nodes are running.
//!
//! The switch locks older releases out, so it must wait until their nodes have stopped. `switch_format` gets the rows
//! of the nodes that its caller believes to be gone. It returns the older nodes that it still has to wait for, or an
//! empty list once it has switched. To *bury* a node is to mark it as dead.
//!
//! Each [`Engine`] stands in for a node of this release, and `register_older` adds a node of an older one.

use crate::ownership::other_node;
use crate::{Engine, Older, START, TTL_MS, engine_node};
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, NodeRow, upgrade};
use leasehold_core::partition::PartitionConfig;

const OLDER_FORMATS: [u32; 5] = [3, 4, 5, 6, 7];

/// Returns the row of an older release's node, whose lease expires in half the usual time.
fn older_row() -> NodeRow {
    NodeRow { node: other_node(), expires_at: START.plus(TTL_MS / 2), dead: false }
}

pub async fn preparing_a_store_of_format_7_leaves_it_open_to_older_programs<P: Older>() {
    let test_store = P::of_format(7).await;
    let mut engine = Engine::at(&test_store).await;
    engine.created([1]).await;
    engine.store.prepare(&PartitionConfig::default()).await.unwrap();
    assert_eq!(engine.store.format().await.unwrap(), 7);
    assert!(test_store.register_older(7, &older_row()).await);
    assert!(engine.store.nodes().await.unwrap().contains(&older_row()));
}

pub async fn an_older_node_holds_the_switch_back_until_it_is_buried<P: Older>() {
    for format in OLDER_FORMATS {
        let test_store = P::of_format(format).await;
        let engine = Engine::at(&test_store).await;
        let (store, older) = (&engine.store, older_row());
        assert!(test_store.register_older(format, &older).await);
        // The switch waits both if the caller lists no node as gone, and if it lists the node with an outdated expiry,
        // because the node has then renewed its lease since.
        let earlier = NodeRow { expires_at: START, ..older_row() };
        for gone in [&[][..], &[earlier]] {
            assert_eq!(store.switch_format(gone).await.unwrap(), [older_row()]);
            assert_eq!(store.format().await.unwrap(), format);
        }

        assert!(store.bury_node(older.node, true).await.unwrap());
        assert_eq!(store.switch_format(&[]).await.unwrap(), []);
        assert_eq!(store.format().await.unwrap(), 8);
    }
}

pub async fn the_switch_buries_a_lapsed_older_node_and_spares_the_new_ones<P: Older>() {
    for format in OLDER_FORMATS {
        let test_store = P::of_format(format).await;
        let mut engine = Engine::at(&test_store).await;
        let store = engine.store.clone();
        let ids = if format < 6 { Vec::new() } else { engine.created([1]).await };

        // Besides the engine, the store gets a buried node of this release, and an older node whose lease expires.
        let (calls, buried) = (store.membership().unwrap(), engine.neighbour(2, &[]).await.node);
        assert!(store.bury_node(buried, true).await.unwrap());
        assert!(test_store.register_older(format, &older_row()).await);
        for node in [engine.node, other_node()] {
            calls.publish_card(node, b"card").await.unwrap();
        }
        engine.clock.advance(TTL_MS / 2);
        let (mut roster, owners) = (calls.roster().await.unwrap(), calls.owners().await.unwrap());

        // Switch through a separate backend that registers no node, as the command line does.
        let tool = test_store.open(&engine.clock).await;
        tool.prepare(&PartitionConfig::default()).await.unwrap();
        upgrade::switch(&*tool, &*engine.clock).await.unwrap();

        // The older node is now buried. The engine keeps its lease, its card and its partitions.
        assert_eq!(store.format().await.unwrap(), 8);
        roster.members.retain(|member| member.row.node == engine.node);
        assert_eq!((calls.roster().await.unwrap(), calls.owners().await.unwrap()), (roster, owners));
        assert!(store.nodes().await.unwrap().contains(&NodeRow { dead: true, ..older_row() }));
        assert_eq!(store.heartbeat_node(buried, TTL_MS).await.unwrap(), None);
        assert_eq!(store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), Some(engine.clock.now()));

        // The data is still there, and both the engine and a new node can commit.
        for id in ids {
            assert!(engine.exists(id).await);
        }
        engine.created([1]).await;
        engine.neighbour(3, &[9]).await.created([9]).await;

        // No older release can register any more.
        for program in OLDER_FORMATS {
            assert!(!test_store.register_older(program, &NodeRow { node: engine_node(78), ..older_row() }).await);
        }
    }
}

pub async fn an_older_node_that_races_with_the_switch_is_seen_or_refused<P: Older>() {
    for format in OLDER_FORMATS {
        for round in 0..8 {
            let test_store = P::of_format(format).await;
            let store = Engine::at(&test_store).await.store;
            // The switch takes several round trips, so each round starts the registration later.
            let register = async {
                for _ in 0..round {
                    store.ping().await.unwrap();
                }
                test_store.register_older(format, &older_row()).await
            };
            let (is_registered, waits_for) = futures::join!(register, store.switch_format(&[]));
            let expected = if is_registered { (vec![older_row()], format) } else { (Vec::new(), 8) };
            assert_eq!((waits_for.unwrap(), store.format().await.unwrap()), expected);
        }
    }
}

pub async fn switches_may_run_at_once_and_be_repeated<P: Older>() {
    for format in OLDER_FORMATS {
        let test_store = P::of_format(format).await;
        let (first, mut second) = (Engine::at(&test_store).await, Engine::with(&test_store, 2, &[9]).await);
        for _ in 0..2 {
            let (one, two) = futures::join!(first.store.switch_format(&[]), second.store.switch_format(&[]));
            assert_eq!((one.unwrap(), two.unwrap()), (Vec::new(), Vec::new()));
            assert_eq!(first.store.format().await.unwrap(), 8);
            second.created([9]).await;
        }
    }
}
