//! Servers as hosted services run them: with TLS, failovers, restricted commands and changing passwords.

use super::fill;
use crate::support::{Engine, engine_with};
use leasehold_backend::prelude::*;
use leasehold_backend::{PartOutcome, StoreError, StoreResult};
use leasehold_backend_suite::TTL_MS;
use leasehold_core::partition::PartitionConfig;
use leasehold_redis::{Durability, RedisBackend, RedisOptions};
use leasehold_services::{Authority, Flavour, Redis, RedisConfig, Reply, SENTINEL_NAME, ValkeyCluster};
use std::fmt::Debug;
use std::fs;
use std::io::{Read, Write};
use std::time::Duration;

const FLAVOURS: [Flavour; 2] = [Flavour::Redis, Flavour::Valkey];

const PATIENCE: Duration = Duration::from_secs(30);

fn start(flavour: Flavour) -> Redis {
    Redis::start(&RedisConfig { flavour, ..RedisConfig::default() }).unwrap()
}

fn send(server: &Redis, line: &str) -> Reply {
    server.command(&line.split(' ').collect::<Vec<_>>()).unwrap()
}

fn options(urls: &str) -> RedisOptions {
    let urls = urls.split(',').map(str::to_owned).collect();
    RedisOptions { urls, connect_timeout: PATIENCE, response_timeout: PATIENCE, ..RedisOptions::new("") }
}

async fn engine(urls: &str) -> Engine {
    engine_with(options(urls), 1, &(0..8).collect::<Vec<_>>()).await
}

async fn prepare(options: RedisOptions) -> StoreResult<()> {
    RedisBackend::open(options).await?.prepare(&PartitionConfig::default()).await.map(drop)
}

async fn create(engine: &mut Engine) -> StoreResult<Vec<PartOutcome>> {
    let id = engine.id(1);
    let create = engine.create(id);
    let batch = engine.batch(vec![create]);
    engine.send(&batch).await
}

async fn begins_anew(engine: &Engine) -> bool {
    engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap().is_none()
}

#[track_caller]
fn assert_busy(result: StoreResult<impl Debug>, cause: &str) {
    assert!(matches!(&result, Err(StoreError::Busy { message, .. }) if message.contains(cause)), "{result:?}");
}

#[track_caller]
fn assert_refused(result: StoreResult<impl Debug>, cause: &str) {
    assert!(matches!(&result, Err(StoreError::Refused { message }) if message.contains(cause)), "{result:?}");
}

/// Promotes a replica once it has everything.
fn promote(replica: &Redis, primary: &Redis) {
    replica.follow(primary).unwrap();
    send(replica, "REPLICAOF NO ONE");
}

#[tokio::test]
async fn a_store_opens_on_a_server_that_refuses_to_grow() {
    for (setting, cause) in [("maxmemory 1", "OOM"), ("min-replicas-to-write 1", "NOREPLICAS")] {
        let (used, fresh) = (start(Flavour::Redis), start(Flavour::Valkey));
        prepare(options(&used.url())).await.unwrap();
        send(&used, &format!("CONFIG SET {setting}"));
        send(&fresh, &format!("CONFIG SET {setting}"));
        prepare(options(&used.url())).await.unwrap();
        assert_busy(prepare(options(&fresh.url())).await, cause);
    }
}

#[tokio::test]
async fn volatile_policies_are_accepted_and_evict_nothing() {
    for (flavour, policy) in FLAVOURS.into_iter().zip(["volatile-lru", "volatile-ttl"]) {
        let server = start(flavour);
        send(&server, &format!("CONFIG SET maxmemory-policy {policy}"));
        let mut engine = engine(&server.url()).await;
        let id = engine.created([1]).await[0];
        fill(&server);
        assert!(matches!(create(&mut engine).await, Err(StoreError::Full { .. })));
        assert!(engine.exists(id).await);
        assert_eq!(server.info("evicted_keys").unwrap().unwrap(), "0");
    }
}

#[tokio::test]
async fn a_forbidden_wait_is_refused_at_the_start() {
    let (server, replica) = (super::server(Flavour::Valkey, &[]), start(Flavour::Valkey));
    replica.follow(&server).unwrap();
    send(&server, "ACL SETUSER default -wait -waitaof");
    for (durability, cause) in [(Durability::Fsynced, "rejects WAITAOF,"), (Durability::Replicated(1), "rejects WAIT,")]
    {
        assert_refused(prepare(RedisOptions { durability, ..options(&server.url()) }).await, cause);
    }
    assert_eq!(send(&server, "DBSIZE"), Reply::Integer(0));
}

#[tokio::test]
async fn a_demoted_primary_is_not_read_and_its_return_ends_the_nodes_life() {
    for flavour in FLAVOURS {
        let (first, second) = (start(flavour), start(flavour));
        let mut engine = engine(&first.url()).await;
        let id = engine.created([1]).await[0];
        promote(&second, &first);
        first.follow(&second).unwrap();
        assert_busy(create(&mut engine).await, "is a replica");
        assert_busy(engine.store.nodes().await, "is a replica");
        assert_busy(prepare(options(&first.url())).await, "is a replica");
        promote(&first, &second);
        assert!(engine.exists(id).await && begins_anew(&engine).await);
    }
}

#[tokio::test]
async fn a_list_follows_the_primary_and_skips_a_server_without_the_store() {
    let [first, second, empty] = [Flavour::Valkey; 3].map(start);
    second.follow(&first).unwrap();
    let mut engine = engine(&[second.url(), first.url(), empty.url()].join(",")).await;
    let id = engine.created([1]).await[0];
    second.follow(&first).unwrap();
    send(&first, &format!("REPLICAOF 127.0.0.1 {}", second.port()));
    assert_busy(create(&mut engine).await, "is a replica");
    send(&second, "REPLICAOF NO ONE");
    // The call that fails finds the new primary.
    assert_busy(engine.store.ping().await, "is a replica");
    engine.created([1]).await;
    assert!(engine.exists(id).await && begins_anew(&engine).await);
    assert_eq!(send(&empty, "DBSIZE"), Reply::Integer(0));
}

#[tokio::test]
async fn sentinels_are_followed_while_the_former_primary_still_takes_writes() {
    for flavour in FLAVOURS {
        let (first, second) = (start(flavour), start(flavour));
        let watching = RedisConfig { flavour, sentinel_of: Some(first.port()), ..RedisConfig::default() };
        let (mut lost, sentinel) = (Redis::start(&watching).unwrap(), Redis::start(&watching).unwrap());
        assert_refused(prepare(options(&sentinel.url())).await, "?sentinel=");
        assert_refused(
            prepare(options(&format!("{}?sentinel=other", sentinel.url()))).await,
            "could not find the primary \"other\"",
        );
        assert_refused(prepare(options(&format!("{}?sentinel=main", first.url()))).await, "not a Sentinel");

        let mut engine =
            engine(&format!("{},127.0.0.1:{}/2?sentinel={SENTINEL_NAME}", lost.url(), sentinel.port())).await;
        let id = engine.created([1]).await[0];
        lost.kill().unwrap();
        assert!(!begins_anew(&engine).await);
        send(&sentinel, &format!("SENTINEL REMOVE {SENTINEL_NAME}"));
        promote(&second, &first);
        send(&sentinel, &format!("SENTINEL MONITOR {SENTINEL_NAME} 127.0.0.1 {} 1", second.port()));
        assert!(begins_anew(&engine).await);
        send(&first, "FLUSHALL");
        assert!(engine.exists(id).await);
    }
}

#[tokio::test]
async fn a_sentinel_takes_no_password_its_own_or_that_of_the_primary() {
    let primary = start(Flavour::Valkey);
    let sentinel = Redis::start(&RedisConfig { sentinel_of: Some(primary.port()), ..RedisConfig::default() }).unwrap();
    send(&primary, "ACL SETUSER default >shared >data");
    let open = |password, more| {
        prepare(options(&format!("redis://:{password}@127.0.0.1:{}?sentinel={SENTINEL_NAME}{more}", sentinel.port())))
    };
    open("data", "").await.unwrap();
    send(&sentinel, "ACL SETUSER default >shared >own");
    open("shared", "").await.unwrap();
    open("data", "&sentinel_password=own").await.unwrap();
    assert_refused(open("data", "").await, "sentinel_password");
}

#[tokio::test]
async fn a_changed_password_is_read_from_its_file_or_command() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (flavour, source) in FLAVOURS.into_iter().zip(["password_file=", "password_command=cat "]) {
        let server = start(flavour);
        send(&server, "ACL SETUSER app on >first ~* +@all");
        fs::write(&file, "first\n").unwrap();
        let url = format!("redis://app@127.0.0.1:{}?{source}{}", server.port(), file.path().display());
        let store = RedisBackend::open(RedisOptions { readers: 1, ..options(&url) }).await.unwrap();
        send(&server, "ACL SETUSER app resetpass >second");
        // The first call needs a new connection; the second has an old one.
        assert_refused(store.prepare(&PartitionConfig::default()).await, "rejected the credentials");
        assert_busy(store.ping().await, "rejected the credentials");
        fs::write(&file, "second\r\n").unwrap();
        store.ping().await.unwrap();
        store.prepare(&PartitionConfig::default()).await.unwrap();
    }
}

#[tokio::test]
async fn tls_verifies_the_authority_and_the_name() {
    let (authority, stranger) = (Authority::for_names(&["127.0.0.1"]).unwrap(), Authority::new().unwrap());
    for flavour in FLAVOURS {
        let config = RedisConfig { flavour, tls: Some(authority.clone()), ..RedisConfig::default() };
        let server = Redis::start(&config).unwrap();
        let url = server.url();
        engine(&url).await.created([1]).await;
        let sentinel = Redis::start(&RedisConfig { sentinel_of: Some(server.port()), ..config }).unwrap();
        prepare(options(&format!("{}&sentinel={SENTINEL_NAME}", sentinel.url()))).await.unwrap();

        let foreign = url.replace(authority.certificate().to_str().unwrap(), stranger.certificate().to_str().unwrap());
        assert_refused(prepare(options(&foreign)).await, "invalid peer certificate");
        assert_refused(prepare(options(&url.replace("client.key", "missing.key"))).await, "missing.key cannot be read");
        // The server may close the connection before its reason arrives.
        let anonymous = prepare(options(url.split("&cert").next().unwrap())).await.unwrap_err();
        assert!(anonymous.to_string().contains("client certificate"), "{anonymous}");
        assert_busy(prepare(options(&format!("redis://127.0.0.1:{}", server.port()))).await, "rediss://");
    }
    let tls = Some(Authority::for_names(&["other.invalid"]).unwrap());
    let misnamed = Redis::start(&RedisConfig { tls, ..RedisConfig::default() }).unwrap();
    assert_refused(prepare(options(&misnamed.url())).await, "not valid for name");
}

/// Starts a cluster that takes no stall of the machine for a failure.
fn patient_cluster(config: &RedisConfig) -> ValkeyCluster {
    let cluster = ValkeyCluster::start(config).unwrap();
    for node in cluster.nodes() {
        send(node, "CONFIG SET cluster-node-timeout 30000");
    }
    cluster
}

#[tokio::test]
async fn all_nodes_of_a_cluster_are_reached_with_tls_although_they_announce_no_host() {
    let settings = vec![("cluster-preferred-endpoint-type".to_owned(), "hostname".to_owned())];
    let config = RedisConfig { tls: Some(Authority::new().unwrap()), settings, ..RedisConfig::default() };
    let cluster = patient_cluster(&config);
    let replica = cluster.urls().pop().unwrap();
    engine(&replica).await.created(0..8).await;
}

#[tokio::test]
async fn heartbeats_pass_a_frozen_primary_and_later_notice_its_restart() {
    let mut cluster = patient_cluster(&RedisConfig { durable: true, ..RedisConfig::default() });
    let engine = engine(&cluster.primary_urls().join(",")).await;
    let slot = leasehold_core::partition::crc16(b"s") % 16384;
    let has_no_nodes = |node: &Redis| send(node, &format!("CLUSTER COUNTKEYSINSLOT {slot}")) == Reply::Integer(0);
    let other = cluster.nodes()[..3].iter().position(has_no_nodes).unwrap();
    cluster.node(other).pause().unwrap();
    // A wait for the frozen primary would last a sixth of this lease, or its response timeout.
    for _ in 0..3 {
        let beat = engine.store.heartbeat_node(engine.node, 100 * TTL_MS);
        assert!(tokio::time::timeout(PATIENCE / 3, beat).await.unwrap().unwrap().is_some());
    }
    cluster.node(other).resume().unwrap();
    cluster.node(other).restart().unwrap();
    let ended = async { while !matches!(engine.store.heartbeat_node(engine.node, TTL_MS).await, Ok(None)) {} };
    tokio::time::timeout(PATIENCE, ended).await.unwrap();
}

#[tokio::test]
async fn a_heartbeat_without_a_login_borrows_a_connection() {
    let server = start(Flavour::Valkey);
    let engine = engine(&server.url()).await;
    send(&server, "CONFIG SET maxclients 1");
    assert!(!begins_anew(&engine).await);
}

#[tokio::test]
async fn a_heartbeat_counts_an_answer_after_a_third_of_the_lease() {
    let server = start(Flavour::Valkey);
    let engine = engine(&server.url()).await;
    send(&server, "CLIENT PAUSE 2200");
    assert!(engine.store.heartbeat_node(engine.node, 6000).await.unwrap().is_some());
}

#[tokio::test]
async fn a_heartbeat_ends_with_the_lease_and_replaces_its_connection() {
    let server = start(Flavour::Valkey);
    let engine = engine(&server.url()).await;
    assert!(!begins_anew(&engine).await);
    server.pause().unwrap();
    let error = engine.store.heartbeat_node(engine.node, 300).await.unwrap_err();
    assert!(error.to_string().contains("within 300 ms"), "{error}");
    let connections = engine.store.stats().connections;
    server.resume().unwrap();
    assert!(!begins_anew(&engine).await);
    assert_eq!(engine.store.stats().connections, connections + 1);
}

#[tokio::test]
async fn a_partition_waits_while_its_slot_moves_and_loses_nothing() {
    let cluster = patient_cluster(&RedisConfig::default());
    let mut engine = engine(&cluster.primary_urls().join(",")).await;
    let id = engine.created([1]).await[0];
    let slot = leasehold_core::partition::crc16(b"p1") % 16384;
    let keys_of = |node: &Redis| match send(node, &format!("CLUSTER GETKEYSINSLOT {slot} 100")) {
        Reply::List(keys) => keys,
        other => panic!("{other:?}"),
    };
    let text = |reply| if let Reply::Text(text) = reply { text } else { panic!("{reply:?}") };
    let primaries = &cluster.nodes()[..3];
    let at = primaries.iter().position(|node| !keys_of(node).is_empty()).unwrap();
    let (from, to) = (&primaries[at], &primaries[(at + 1) % 3]);
    let set_slot = |node, state, other| {
        send(node, &format!("CLUSTER SETSLOT {slot} {state} {} TIMEOUT 9000", text(send(other, "CLUSTER MYID"))))
    };
    set_slot(to, "IMPORTING", from);
    set_slot(from, "MIGRATING", to);
    for key in keys_of(from) {
        send(from, &format!("MIGRATE 127.0.0.1 {} {} 0 10000", to.port(), text(key)));
    }
    assert_busy(create(&mut engine).await, "ASK");
    engine.created([2]).await;
    for node in [to, from, &primaries[(at + 2) % 3]] {
        set_slot(node, "NODE", to);
    }
    // The nodes agree on the slot's new owner by gossip.
    let agreed = async { while matches!(engine.store.stored_index(id).await, Err(StoreError::Busy { .. })) {} };
    tokio::time::timeout(PATIENCE, agreed).await.unwrap();
    assert!(engine.exists(id).await);
    engine.created([1]).await;
    assert!(!begins_anew(&engine).await, "a moved slot is no failover");
}

#[tokio::test]
async fn a_server_that_loads_its_file_is_waited_for_and_not_judged() {
    for flavour in FLAVOURS {
        let server = super::server(flavour, &[("enable-debug-command", "yes")]);
        server.command(&["EVAL", "for _ = 1, 200000 do redis.call('INCR', 'n') end", "0"]).unwrap();
        // The load lasts until the delay is lifted, or else for 200 rounds of answers.
        send(&server, "CONFIG SET key-load-delay 100");
        let mut loader = std::net::TcpStream::connect(("127.0.0.1", server.port())).unwrap();
        loader.write_all(b"DEBUG LOADAOF\r\n").unwrap();
        while server.info("loading").unwrap().unwrap() != "1" {}
        let of = |durability| prepare(RedisOptions { durability, ..options(&server.url()) });
        let (fsynced, replicated) = tokio::join!(of(Durability::Fsynced), of(Durability::Replicated(1)));
        assert_busy(fsynced, "is loading");
        assert_busy(replicated, "is loading");
        send(&server, "CONFIG SET key-load-delay 0");
        loader.read_exact(&mut [0]).unwrap();
        assert_refused(of(Durability::Replicated(1)).await, "waits for 1 replicas");
    }
}

#[tokio::test]
async fn a_server_at_maxclients_is_quoted() {
    for (flavour, login) in FLAVOURS.into_iter().zip(["", "me:secret@"]) {
        let server = start(flavour);
        let mut only = std::net::TcpStream::connect(("127.0.0.1", server.port())).unwrap();
        only.write_all(b"CONFIG SET maxclients 1\r\n").unwrap();
        only.read_exact(&mut [0]).unwrap();
        let refused = prepare(options(&format!("redis://{login}127.0.0.1:{}", server.port()))).await;
        assert_busy(refused, "max number of clients reached. Raise its maxclients");
    }
}
