//! Settings that would lose or expose work are refused before the store changes.

use crate::stores::fixtures::terminate;
use crate::stores::{Configured, TAKING};
use leasehold::embed::EngineOptions;
use leasehold::{Node, RedisOptions, cluster};
use leasehold_services::{Redis, RedisConfig, Reply};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

/// Returns the example file of 0.6.0, which sets `store.kind` and `store.redis.durability`, with these variables.
fn released_file(keys: &[(&str, &str)]) -> Configured {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/cluster-0.6.0.toml");
    let plain = Configured { variables: Vec::new() }.with("CONFIG", file).with("HTTP__LISTEN", "127.0.0.1:0");
    keys.iter().fold(plain, |configured, (key, value)| configured.with(key, value))
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

#[tokio::test]
async fn a_store_url_that_the_kind_does_not_use_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("work.db");
    for kind in ["postgres", "redis"] {
        let (key, url) = (format!("STORE__{}__URL", kind.to_uppercase()), format!("{kind}://unused.invalid"));
        let store = released_file(&[("STORE__PATH", path.to_str().unwrap()), (&key, &url)]);
        store.refused(&[&format!("store.{kind}.url is set but not used"), "migrate --to"]).await;
    }
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[tokio::test]
async fn only_a_new_store_needs_an_append_only_file() {
    let settings = vec![("appendonly".to_owned(), "no".to_owned())];
    let server = Redis::start(&RedisConfig { settings, ..RedisConfig::default() }).unwrap();
    let store = released_file(&[("STORE__KIND", "redis"), ("STORE__REDIS__URL", &server.url())]);

    store.refused(&["no append-only file", "require_aof"]).await;
    let embedded = Node::builder().redis(RedisOptions::new(server.url())).open().await.unwrap_err();
    assert!(embedded.to_string().contains("require_aof"), "{embedded}");
    for listing in [["KEYS", "*"], ["FUNCTION", "LIST"]] {
        assert_eq!(server.command(&listing).unwrap(), Reply::List(Vec::new()));
    }

    store.with("STORE__REDIS__REQUIRE_AOF", "false").done(&["migrate"]).await;
    store.done(&["migrate", "--dry-run"]).await;
    terminate(&mut store.serve().await).await;
}

#[tokio::test]
async fn every_refused_setting_is_reported_at_once() {
    let server = Redis::start(&RedisConfig::default()).unwrap();
    let url = format!("{}?db=2&ssl=true", server.url());
    let store = released_file(&[
        ("STORE__KIND", "redis"),
        ("STORE__REDIS__URL", &url),
        ("STORE__REDIS__PREFIX", "{a}"),
        ("STORE__POSTGRES__URL", "postgres://unused.invalid"),
    ]);
    for args in TAKING {
        let ended = store.run(args).await;
        assert_eq!((ended.code, ended.notes.lines().count()), (Some(1), 3), "{args:?}: {}", ended.notes);
        for part in ["store.postgres.url", "`db`", "`ssl`", "prefix"] {
            assert!(ended.notes.contains(part), "{args:?}, {part}: {}", ended.notes);
        }
    }

    let embedded = Node::builder().redis(RedisOptions::new(url)).open().await.unwrap_err();
    assert!(embedded.to_string().contains("`db`"), "{embedded}");
    assert_eq!(server.command(&["KEYS", "*"]).unwrap(), Reply::List(Vec::new()));
}

#[tokio::test]
async fn a_new_sqlite_store_is_private_and_an_existing_one_keeps_its_permissions() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["work.db", "work.db-wal", "work.db-shm"].map(|name| folder.path().join(name));
    let node = Node::builder().sqlite(&files[0]).open().await.unwrap();
    assert_eq!(files.each_ref().map(|file| mode(file)), [0o600; 3]);
    node.shutdown().await;

    std::fs::set_permissions(&files[0], PermissionsExt::from_mode(0o660)).unwrap();
    let node = Node::builder().sqlite(&files[0]).open().await.unwrap();
    assert_eq!(mode(&files[0]), 0o660);
    node.shutdown().await;
}

#[tokio::test]
async fn an_embedded_node_in_a_cluster_has_a_short_lease_unless_it_sets_one() {
    let server = Redis::start(&RedisConfig::default()).unwrap();
    let chosen = EngineOptions { node_lease: Duration::from_secs(20), ..EngineOptions::default() };
    for (options, lease) in [(EngineOptions::default(), 6), (chosen, 20)] {
        let member = cluster::listen("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
        let builder = Node::builder().redis(RedisOptions::new(server.url())).cluster(member).options(options);
        let node = builder.open().await.unwrap();
        let used = &node.engine().env().options;
        assert_eq!((used.node_lease.as_secs(), used.heartbeat_every.as_secs()), (lease, 2));
        node.shutdown().await;
    }
}
