//! Servers as hosted services run them: with standbys, TLS, publications and changing passwords.

use super::{by_hand, clock, prepare, refusal};
use crate::support::{Engine, TestSchema};
use leasehold_backend::prelude::*;
use leasehold_backend::{PartOutcome, StoreError, StoreResult};
use leasehold_postgres::inspect::inspect;
use leasehold_services::{Authority, Pooler, Postgres, PostgresConfig, ServiceError, StartupSettings, wait_for};
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Ends the store's sessions and waits for their end.
const CUT: &str = "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'leasehold'";

fn at(url: impl Into<String>) -> TestSchema {
    TestSchema { url: url.into(), schema: "leasehold".to_owned() }
}

/// Returns the configuration of a server that can replicate and waits for no disk.
fn replicating() -> PostgresConfig {
    PostgresConfig {
        durable: true,
        settings: vec![("fsync".to_owned(), "off".to_owned())],
        ..PostgresConfig::default()
    }
}

fn busy<T: std::fmt::Debug>(result: StoreResult<T>) -> String {
    match result {
        Err(StoreError::Busy { message, .. }) => message,
        other => panic!("{other:?}"),
    }
}

async fn create(engine: &mut Engine) -> StoreResult<Vec<PartOutcome>> {
    let create = engine.create(engine.id(1));
    let batch = engine.batch(vec![create]);
    engine.send(&batch).await
}

#[tokio::test]
async fn a_list_of_hosts_follows_the_primary_and_never_reads_from_a_standby() {
    let mut primary = Postgres::start(&replicating()).unwrap();
    let standby = Postgres::start(&PostgresConfig { standby_of: Some(primary.url()), ..replicating() }).unwrap();
    assert!(busy(prepare_at(standby.url()).await).contains("standby"));
    assert!(inspect(at(standby.url()).options(&clock())).await.unwrap().server.read_only);

    let list = format!("postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres", standby.port(), primary.port());
    let mut engine = Engine::at(&at(list)).await;
    let id = engine.created([1]).await[0];
    let replayed =
        format!("SELECT pg_last_wal_replay_lsn() >= '{}'", primary.sql("SELECT pg_current_wal_flush_lsn()").unwrap());
    wait_for(PATIENCE, || Ok::<_, ServiceError>((standby.sql(&replayed)? == "t").then_some(()))).unwrap().unwrap();
    primary.stop().unwrap();
    assert!(busy(engine.store.nodes().await).contains("standby"));

    standby.sql("SELECT pg_promote()").unwrap();
    let writable = || Ok::<_, ServiceError>((standby.sql("SHOW transaction_read_only")? == "off").then_some(()));
    wait_for(PATIENCE, writable).unwrap().unwrap();
    assert!(engine.exists(id).await);
    engine.created([1]).await;
    assert_eq!(engine.store.heartbeat_node(engine.node, 10_000).await.unwrap(), None, "the node begins anew");
}

async fn prepare_at(url: String) -> StoreResult<()> {
    let place = at(url);
    place.open(&clock()).await?;
    prepare(&place).await.map(drop)
}

#[tokio::test]
async fn a_standby_that_appears_behind_a_pooler_is_not_read() {
    let mut server = Postgres::start(&replicating()).unwrap();
    let pooler = Pooler::start(server.port(), StartupSettings::Refused).unwrap();
    let engine = Engine::at(&at(pooler.url())).await;
    engine.store.nodes().await.unwrap();
    fs::write(server.data().join("standby.signal"), "").unwrap();
    server.restart().unwrap();
    // The pooler has kept the store's connections open.
    busy(engine.store.nodes().await);
    busy(engine.store.now().await);
}

#[tokio::test]
async fn a_read_only_database_is_full_serves_reads_and_recovers() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    let mut engine = Engine::at(&at(server.url())).await;
    let id = engine.created([1]).await[0];
    server.sql("ALTER DATABASE postgres SET default_transaction_read_only = on").unwrap();
    server.sql(CUT).unwrap();
    let errors =
        [engine.store.heartbeat_node(engine.node, 10_000).await.unwrap_err(), create(&mut engine).await.unwrap_err()];
    for error in errors {
        assert!(matches!(&error, StoreError::Full { message } if message.contains("read only")), "{error:?}");
    }
    assert!(engine.store.is_full() && engine.exists(id).await);
    server.sql("SET transaction_read_only = off; ALTER DATABASE postgres RESET ALL").unwrap();
    engine.created([1]).await;
    assert!(!engine.store.is_full());
}

#[tokio::test]
async fn published_tables_take_updates_and_deletes() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    let mut engine = Engine::at(&at(server.url())).await;
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES").unwrap();
    let ids = engine.created([1, 2]).await;
    let claim = engine.claim(ids[0]);
    engine.commit(vec![claim]).await;
    let complete = engine.complete(ids[0]);
    engine.commit(vec![complete]).await;
    for table in server.sql("SELECT tablename FROM pg_publication_tables").unwrap().lines() {
        server.sql(&format!("DELETE FROM leasehold.{table} WHERE false")).unwrap();
    }

    server.sql("ALTER TABLE leasehold.executions REPLICA IDENTITY NOTHING").unwrap();
    let claim = engine.claim(ids[1]);
    let batch = engine.batch(vec![claim]);
    let error = engine.send(&batch).await.unwrap_err();
    assert!(matches!(&error, StoreError::Permanent { message } if message.contains("replica identity")), "{error:?}");
}

#[tokio::test]
async fn a_stale_statement_is_prepared_again_in_its_session() {
    let place = TestSchema::fresh();
    let mut engine = Engine::at(&place).await;
    engine.created([1]).await;
    let lanes = engine.store.list_lanes(None, 10).await.unwrap();
    by_hand(&place, "ALTER TABLE lanes ALTER lane TYPE varchar COLLATE \"C\"").await;
    let connects = engine.store.stats().connects;
    assert_eq!(engine.store.list_lanes(None, 10).await.unwrap(), lanes);
    assert_eq!(engine.store.stats().connects, connects);

    // A trigger takes the session's statements away, as a pooler's reset does.
    let reset = "CREATE FUNCTION forget() RETURNS trigger LANGUAGE plpgsql AS \
        $$ BEGIN EXECUTE 'DEALLOCATE ALL'; RETURN NULL; END $$; \
        CREATE TRIGGER forget AFTER UPDATE ON heads EXECUTE FUNCTION forget()";
    by_hand(&place, reset).await;
    for _ in 0..3 {
        engine.created([1]).await;
    }
}

#[tokio::test]
async fn a_changed_password_is_read_from_its_file_or_command() {
    let server =
        Postgres::start(&PostgresConfig { password: Some("root".to_owned()), ..PostgresConfig::default() }).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    for (role, source) in [("one", "password_file="), ("two", "password_command=cat ")] {
        server.sql(&format!("CREATE ROLE {role} SUPERUSER LOGIN PASSWORD 'first-secret'")).unwrap();
        fs::write(&file, "first-secret\n").unwrap();
        let url = format!("postgres://{role}@127.0.0.1:{}/postgres?{source}{}", server.port(), file.path().display());
        let store = at(url).open(&clock()).await.unwrap();
        store.ping().await.unwrap();
        server.sql(&format!("ALTER ROLE {role} PASSWORD 'second-secret'")).unwrap();
        // The first call needs a new connection; the second has an old one.
        for message in [busy(store.now().await), busy(store.ping().await)] {
            assert!(message.contains("password authentication failed") && !message.contains("-secret"), "{message}");
        }
        fs::write(&file, "\u{feff}second-secret\r\n").unwrap();
        store.ping().await.unwrap();
        store.now().await.unwrap();
    }
}

#[tokio::test]
async fn a_server_that_is_down_may_come_and_a_missing_database_does_not() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    assert!(refusal(prepare_at(server.url_of("nowhere")).await).contains("Create the database"));
    server.sql("CREATE ROLE crowded LOGIN CONNECTION LIMIT 0").unwrap();
    assert!(busy(prepare_at(server.url().replace("//postgres", "//crowded")).await).contains("connection limit"));

    // A socket that is bound and does not listen refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let message = busy(prepare_at(format!("postgres://me:geheim@{}/db", closed.local_addr().unwrap())).await);
    assert!(message.contains("the port") && !message.contains("geheim"), "{message}");
}

#[tokio::test]
async fn tls_verifies_the_authority_and_the_name() {
    let (authority, stranger) = (Authority::for_names(&["127.0.0.1"]).unwrap(), Authority::new().unwrap());
    let server =
        Postgres::start(&PostgresConfig { tls: Some(authority.clone()), ..PostgresConfig::default() }).unwrap();
    let url = server.url();
    Engine::at(&at(&url)).await.created([1]).await;
    for mode in ["verify-ca", "allow"] {
        prepare_at(url.replace("verify-full", mode)).await.unwrap();
    }
    let foreign = url.replace(authority.certificate().to_str().unwrap(), stranger.certificate().to_str().unwrap());
    for (url, cause) in [
        (foreign.replace("verify-full", "require"), "invalid peer certificate"),
        (foreign, "invalid peer certificate"),
        (url.replace("127.0.0.1", "localhost"), "not valid for name"),
        (url.replace("authority.crt", "missing.crt"), "missing.crt cannot be read"),
        (url.replace("verify-full", "disable"), "no encryption"),
        (url.split("&sslcert").next().unwrap().to_owned(), "client certificate"),
    ] {
        let message = refusal(prepare_at(url).await);
        assert!(message.contains(cause), "{cause}: {message}");
    }
}

#[tokio::test]
async fn a_socket_is_reached_without_a_host() {
    let settings = vec![("unix_socket_directories".to_owned(), "'.'".to_owned())];
    let server = Postgres::start(&PostgresConfig { settings, ..PostgresConfig::default() }).unwrap();
    let url = format!("postgres://postgres:p@/postgres?host={}&port={}", server.data().display(), server.port());
    let _store = at(url).open(&clock()).await.unwrap();
    assert_eq!(
        server.sql("SELECT client_port FROM pg_stat_activity WHERE application_name = 'leasehold'").unwrap(),
        "-1"
    );
}

#[tokio::test]
async fn a_server_that_ends_idle_sessions_leaves_those_of_the_store_open() {
    use sqlx::ConnectOptions;

    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    server.sql("ALTER DATABASE postgres SET idle_session_timeout = '1h'").unwrap();
    let options = leasehold_postgres::PostgresOptions::new(server.url()).connect_options().unwrap();
    let mut session = options.connect().await.unwrap();
    let timeout: String = sqlx::query_scalar("SHOW idle_session_timeout").fetch_one(&mut session).await.unwrap();
    assert_eq!(timeout, "0");
}
