//! A Valkey Cluster of which one primary takes no writes.

use crate::stores::node::{create, id, soon, start};
use futures::future::try_join_all;
use leasehold_backend::SystemClock;
use leasehold_backend::prelude::*;
use leasehold_core::partition::Partition;
use leasehold_redis::{RedisBackend, RedisOptions};
use leasehold_services::{RedisConfig, ValkeyCluster};
use std::sync::Arc;

#[tokio::test]
async fn while_one_primary_is_held_the_others_commit() {
    let cluster = ValkeyCluster::start(&RedisConfig::default()).unwrap();
    let backend = Arc::new(RedisBackend::open(RedisOptions::new(cluster.nodes()[0].url())).await.unwrap());
    let mut shares = [const { Vec::new() }; 3];
    for partition in 0..256 {
        shares[backend.committers_of(Partition::flow(partition)).start / 2].push(partition);
    }
    assert!(shares.iter().all(|share| (68..=102).contains(&share.len())), "{shares:?}");
    let clock = Arc::new(SystemClock::default());
    let engine = start(backend, clock, |options| options.partitions.num_flow_partitions = 32).await;
    let creates = |partitions: &[u16]| {
        let (engine, ids): (_, Vec<_>) = (engine.clone(), partitions.iter().copied().map(id).collect());
        tokio::spawn(async move { try_join_all(ids.into_iter().map(|id| create(&engine, id, vec![1]))).await })
    };
    for primary in &cluster.nodes()[..3] {
        let is_served = |partition: &u16| primary.command(&["EXISTS", &format!("{{p{partition}}}")]).is_ok();
        let (own, others): (Vec<_>, Vec<_>) = (0..32).partition(is_served);
        primary.command(&["CLIENT", "PAUSE", "60000", "WRITE"]).unwrap();
        // More commits wait for it than the node has committers.
        let mut held = Vec::new();
        for partition in &own[..7] {
            held.push(creates(&[*partition]));
            soon(creates(&others)).await.unwrap().unwrap();
        }
        assert!(held.iter().all(|create| !create.is_finished()));
        primary.command(&["CLIENT", "UNPAUSE"]).unwrap();
        for create in held {
            soon(create).await.unwrap().unwrap();
        }
    }
}
