//! The stored state of a live actor moves with its store, and its fence admits the next instance there.

use super::move_to;
use crate::cli::live_actors::{ADD, Player, register};
use crate::stores::fixtures::Site;
use leasehold::{LiveActor, Node, PostgresOptions, RedisOptions};

/// Starts a node, adds a point, and returns the sum.
async fn add_point(site: &Site) -> i64 {
    let builder = match site {
        Site::Sqlite(_) => Node::builder().sqlite(site.address()),
        Site::Postgres(_) => Node::builder().postgres(PostgresOptions::new(site.address())),
        Site::Redis(_) | Site::Cluster(..) => Node::builder().redis(RedisOptions::new(site.address())),
    };
    let node = builder.open().await.unwrap();
    register(&node);
    let sum = node.client().live(Player::at("ann")).ask(ADD, 1).await.unwrap();
    node.shutdown().await;
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_actor_continues_after_a_move_through_all_stores() {
    let sites = [Site::sqlite(), Site::postgres(), Site::valkey()];
    // Each start raises the fence, which a new store must not lower again.
    for sum in 1..=3 {
        assert_eq!(add_point(&sites[0]).await, sum);
    }
    for (sum, [source, target]) in (4..).zip(sites.array_windows()) {
        move_to(source, target).await;
        assert_eq!(add_point(target).await, sum);
    }
}
