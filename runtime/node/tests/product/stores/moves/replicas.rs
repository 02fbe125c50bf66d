//! Stalls a replica during a move, which must then not take its next step.

use super::{at_full_size, fails, move_to, open, run, url};
use crate::stores::PATIENCE;
use crate::stores::fixtures::Site;
use futures::FutureExt as _;
use leasehold::store_move::Progress;
use leasehold_backend::transfer::Stage;
use leasehold_services::{Kind, Postgres, PostgresConfig};

#[tokio::test(flavor = "multi_thread")]
async fn a_move_waits_for_replicas() {
    at_full_size(vec![
        a_stalled_replica_stops_the_move_until_it_is_run_again().boxed_local(),
        a_standby_with_unknown_progress_is_rejected_at_the_start().boxed_local(),
        a_disconnected_standby_is_known_by_its_slot().boxed_local(),
    ])
    .await;
}

/// Returns a primary and its standby.
async fn postgres() -> [Site; 2] {
    let settings = [("fsync", "off"), ("synchronous_commit", "off"), ("wal_level", "logical")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let config = PostgresConfig { durable: true, settings, ..PostgresConfig::default() };
    let primary = Postgres::start(&config).unwrap();
    let standby = Postgres::start(&PostgresConfig { standby_of: Some(primary.url()), ..config }).unwrap();

    let connected = async {
        while !primary.sql("SELECT state FROM pg_stat_replication").unwrap().contains("streaming") {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, connected).await.unwrap();
    [primary, standby].map(|server| Site::Postgres(server.into()))
}

/// Returns a primary and its replica.
fn valkey() -> [Site; 2] {
    let sites = [Site::valkey(), Site::valkey()];
    let [Site::Redis(primary), Site::Redis(replica)] = &sites else { unreachable!() };
    primary.command(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]).unwrap();
    replica.follow(primary).unwrap();
    sites
}

async fn a_stalled_replica_stops_the_move_until_it_is_run_again() {
    let mut cases = Vec::new();
    for from in [Progress::Checked, Progress::Created, Progress::Verified] {
        cases.extend([postgres().await, valkey()].map(|servers| stall(servers, from)));
    }
    // Each case waits for the same time limit.
    futures::future::join_all(cases).await;
}

/// Stalls the replica from a point on. Its primary is the store that the move writes next.
async fn stall([primary, replica]: [Site; 2], from: Progress) {
    let file = Site::sqlite();
    let (sites, expected) = match from {
        Progress::Checked => ([&primary, &file], [None, None]),
        Progress::Created => ([&file, &primary], [Some(Stage::Frozen), Some(Stage::Unfinished)]),
        _ => ([&primary, &file], [Some(Stage::Retired), Some(Stage::Unfinished)]),
    };
    sites[0].configured().done(&["migrate"]).await;
    let stores = [open(sites[0]).await, open(sites[1]).await];

    let pause = |at| match &replica {
        Site::Postgres(server) if at == from => server.pause().unwrap(),
        Site::Redis(server) if at == from => server.pause().unwrap(),
        _ => {}
    };
    let error = run(&*stores[0], &*stores[1], pause).await.unwrap_err();
    assert!(error.to_string().contains("has made no progress"), "{from:?}: {error}");
    for (store, stage) in stores.into_iter().zip(expected) {
        assert_eq!(store.mark().await.unwrap().map(|mark| mark.stage), stage, "{from:?}");
        store.close().await;
    }

    match &replica {
        Site::Postgres(server) => server.resume().unwrap(),
        Site::Redis(server) => server.resume().unwrap(),
        _ => unreachable!(),
    }
    assert!(move_to(sites[0], sites[1]).await.starts_with("moved "));
    if from != Progress::Created {
        fails(&promote(replica).await.configured(), &["serve"], "is retired").await;
    }
}

async fn promote(replica: Site) -> Site {
    let promotion = tokio::task::spawn_blocking(|| {
        match &replica {
            Site::Postgres(server) => drop(server.sql("SELECT pg_promote()").unwrap()),
            Site::Redis(server) => drop(server.command(&["REPLICAOF", "NO", "ONE"]).unwrap()),
            _ => unreachable!(),
        }
        replica
    });
    promotion.await.unwrap()
}

async fn a_standby_with_unknown_progress_is_rejected_at_the_start() {
    let [target, _standby] = postgres().await;
    let Site::Postgres(server) = &target else { unreachable!() };
    server.sql("CREATE ROLE shop LOGIN; GRANT CREATE ON DATABASE postgres TO shop").unwrap();
    let source = Site::sqlite();
    source.configured().done(&["migrate"]).await;

    let args = ["migrate", "--to", &url(&target).replace("postgres@", "shop@")];
    fails(&source.configured(), &args, "Grant pg_read_all_stats").await;
    source.configured().done(&["migrate"]).await;

    server.sql("GRANT pg_read_all_stats TO shop").unwrap();
    let ended = source.configured().with("LOG__FILTER", "info").run(&args).await;
    assert!(ended.code == Some(0) && !ended.notes.contains("drop cascades"), "{ended:?}");
}

async fn a_disconnected_standby_is_known_by_its_slot() {
    let [site, _standby] = postgres().await;
    let Site::Postgres(server) = &site else { unreachable!() };
    server.sql("SELECT pg_create_physical_replication_slot('away', true)").unwrap();
    server.sql("SELECT pg_create_physical_replication_slot('unused')").unwrap();
    server.sql("SELECT pg_create_logical_replication_slot('subscriber', 'pgoutput')").unwrap();

    let mut replicas = open(&site).await.replicas().await.unwrap();
    replicas.sort_by(|one, other| one.name.cmp(&other.name));
    let names: Vec<_> = replicas.iter().map(|replica| replica.name.as_str()).collect();
    assert_eq!(names, ["walreceiver at 127.0.0.1", "with the slot away"]);
    assert!(replicas[1].position < replicas[1].primary_position);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wal_archiver_needs_the_grant_before_the_freeze_and_then_delays_nothing() {
    let config = PostgresConfig { durable: true, ..PostgresConfig::default() };
    let target = Site::Postgres(Postgres::start(&config).unwrap().into());
    let Site::Postgres(server) = &target else { unreachable!() };
    server.sql("CREATE ROLE shop LOGIN; GRANT CREATE ON DATABASE postgres TO shop").unwrap();
    server.sql("SELECT pg_create_physical_replication_slot('archive', true)").unwrap();

    let folder = tempfile::tempdir().unwrap();
    let mut archiver = tokio::process::Command::new(Kind::Postgres.programs().unwrap().folder.join("pg_receivewal"));
    archiver.args(["--slot=archive", "--status-interval=1", "-d", &server.url(), "-D"]).arg(folder.path());
    let _archiver = archiver.kill_on_drop(true).spawn().unwrap();
    let connected = async {
        while server.sql("SELECT count(write_lsn) FROM pg_stat_replication").unwrap().trim() == "0" {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, connected).await.unwrap();

    let source = Site::sqlite();
    source.configured().done(&["migrate"]).await;
    let args = ["migrate", "--to", &url(&target).replace("postgres@", "shop@")];
    fails(&source.configured(), &args, "Grant pg_read_all_stats").await;
    source.configured().done(&["migrate"]).await;

    server.sql("GRANT pg_read_all_stats TO shop").unwrap();
    source.configured().done(&args).await;
}
