//! PostgreSQL servers.

use crate::stores::{Configured, PATIENCE, assert_found};
use leasehold_services::{Kind, Postgres, PostgresConfig};
use std::process::Command;
use tokio::io::{AsyncBufReadExt, BufReader};

const PASSWORD: &str = "s3cret";

/// A server that asks for a password, and is as durable as it comes.
struct Server {
    postgres: Postgres,
    programs: std::path::PathBuf,
}

impl Server {
    fn start() -> Self {
        let config = PostgresConfig { durable: true, password: Some(PASSWORD.to_owned()), ..PostgresConfig::default() };
        Self { postgres: Postgres::start(&config).unwrap(), programs: Kind::Postgres.programs().unwrap().folder }
    }

    fn output(&self, program: &str, args: &[&str]) -> String {
        let output = Command::new(self.programs.join(program)).args(args).output().unwrap();
        assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn sql(&self, database: &str, sql: &str) -> String {
        self.output("psql", &["-X", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-d", &self.url(database), "-c", sql])
    }

    fn url(&self, database: &str) -> String {
        self.postgres.url_of(database)
    }

    /// A database of its own and the configuration for it.
    fn database(&self, name: &str) -> Configured {
        self.sql("postgres", &format!("CREATE DATABASE {name}"));
        Configured::on("postgres", &[("STORE__POSTGRES__URL", &self.url(name))])
    }

    /// Everything in a database, and the settings of all of them.
    fn dump(&self, database: &str) -> String {
        let dump = self.output("pg_dump", &["-d", &self.url(database)]);
        let settings = self.sql("postgres", "SELECT * FROM pg_db_role_setting");
        // A dump is locked by a word that is another one each time.
        let lines = dump.lines().filter(|line| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict"));
        lines.collect::<Vec<_>>().join("\n") + &settings
    }
}

#[tokio::test]
async fn an_address_that_leads_nowhere_is_refused() {
    for (url, told) in [
        ("mysql://me:geheim@127.0.0.1/db", &["not a PostgreSQL URL", "postgres://role:password@host"][..]),
        ("postgres://me:geheim@127.0.0.1:port/db", &["cannot be read", "postgres://role:password@host"]),
        // Nobody listens on the port for reserved use.
        ("postgres://me:geheim@127.0.0.1:1/db", &["postgres://me@127.0.0.1:1/db", "the host, the port"]),
        ("postgres://me:geheim@no.such.host.invalid/db", &["no.such.host.invalid", "the host, the port"]),
    ] {
        let store = Configured::on("postgres", &[("STORE__POSTGRES__URL", url)]);
        store.refused(told).await;
        let (_, findings) = store.doctor(&[]).await;
        assert!(findings.iter().all(|found| !found.to_string().contains("geheim")), "{findings:?}");
    }
    let none = Configured::on("postgres", &[]);
    none.refused(&["store.postgres.url"]).await;
}

#[tokio::test]
async fn a_server_that_cannot_be_entered_is_refused_and_left_alone() {
    let server = Server::start();

    // A password that is wrong, a role and a database that do not exist.
    let store = server.database("guarded");
    let before = server.dump("guarded");
    let port = server.postgres.port();
    for (who, database, told) in [
        ("postgres:wrong", "guarded", "password authentication failed"),
        ("nobody:wrong", "guarded", "password authentication failed"),
        ("postgres:s3cret", "nowhere", "does not exist"),
    ] {
        let url = format!("postgres://{who}@127.0.0.1:{port}/{database}");
        store.with("STORE__POSTGRES__URL", &url).refused(&[told]).await;
    }
    assert_eq!(server.dump("guarded"), before);
}

#[tokio::test]
async fn a_server_that_will_not_do_is_refused_and_left_alone() {
    let server = Server::start();

    // A server that says it is older: whatever is asked for its settings is
    // asked of a function that stands before the server's own.
    let store = server.database("old");
    server.sql(
        "old",
        "CREATE SCHEMA pretence; \
         CREATE FUNCTION pretence.current_setting(text) RETURNS text LANGUAGE sql STABLE AS $$ \
            SELECT CASE $1 WHEN 'server_version_num' THEN '130014' WHEN 'server_version' THEN '13.14' \
                ELSE pg_catalog.current_setting($1) END $$; \
         ALTER DATABASE old SET search_path = pretence, pg_catalog",
    );
    let before = server.dump("old");
    store.refused(&["version 13.14", "14 or newer"]).await;
    assert_eq!(server.dump("old"), before);

    // A database that does not accept writes.
    let store = server.database("standing");
    server.sql("postgres", "ALTER DATABASE standing SET default_transaction_read_only = on");
    let before = server.dump("standing");
    store.refused(&["does not accept writes"]).await;
    assert_eq!(server.dump("standing"), before);
}

#[tokio::test]
async fn a_schema_that_cannot_be_used_is_refused_and_left_alone() {
    let server = Server::start();

    // A schema of another program.
    let store = server.database("foreign_tables");
    server.sql("foreign_tables", "CREATE SCHEMA leasehold; CREATE TABLE leasehold.executions (theirs int)");
    server.sql("foreign_tables", "INSERT INTO leasehold.executions VALUES (1)");
    let before = server.dump("foreign_tables");
    store.refused(&["schema leasehold", "another program"]).await;
    assert_eq!(server.dump("foreign_tables"), before);

    // Other partition counts, and a newer schema.
    let store = server.database("shop");
    store.done(&["migrate"]).await;
    let before = server.dump("shop");
    store.with("PARTITIONS__FLOW", "8").refused(&["4/32/32", "8/32/32"]).await;
    assert_eq!(server.dump("shop"), before);
    server.sql("shop", "INSERT INTO leasehold.migrations VALUES (99); DROP TABLE leasehold.inbox");
    let before = server.dump("shop");
    store.refused(&["schema version 99", "newer version"]).await;
    assert_eq!(server.dump("shop"), before);
}

#[tokio::test]
async fn a_schema_is_brought_up_to_date_once_and_told_beforehand() {
    let server = Server::start();
    let store = server.database("shop");
    let before = server.dump("shop");
    assert_eq!(store.steps(&["migrate", "--dry-run"]).await, [(None, 14, true)]);
    assert_eq!(server.dump("shop"), before, "it was only told");
    assert_eq!(store.steps(&["migrate"]).await, [(None, 14, true)]);
    let made = server.dump("shop");

    // As the second version left it.
    server.sql("shop", "DROP FUNCTION leasehold.refuse_older_program, leasehold.keep_heads CASCADE");
    server.sql("shop", "DROP TABLE leasehold.heads, leasehold.claims CASCADE");
    server.sql("shop", "DROP TABLE leasehold.leases, leasehold.settings; ALTER TABLE leasehold.nodes DROP program");
    server.sql("shop", "ALTER TABLE leasehold.migrations DROP oldest_program");
    server.sql("shop", "DROP INDEX leasehold.executions_waiting");
    server.sql("shop", "DROP INDEX leasehold.executions_ended; ALTER TABLE leasehold.nodes DROP COLUMN format");
    server.sql("shop", "DROP TABLE leasehold.kept; DELETE FROM leasehold.migrations WHERE version > 2");
    let before = server.dump("shop");
    assert_eq!(store.steps(&["migrate", "--dry-run"]).await, [(Some(2), 14, true)]);
    assert_found(&store.diagnosis("schema", &[]).await, "ok", "version 2, to be upgraded to 14");
    assert_eq!(server.dump("shop"), before, "it was only told");
    let told = store.done(&["migrate"]).await;
    assert!(told.contains("was upgraded from version 2 to 14"), "{told}");
    let tables = "SELECT count(*) FROM pg_tables WHERE schemaname = 'leasehold'";
    assert_eq!(server.sql("shop", tables).trim(), made.matches("CREATE TABLE leasehold.").count().to_string());
    assert_eq!(store.steps(&["migrate"]).await, [(Some(14), 14, false)]);
}

#[tokio::test]
async fn a_trigger_that_a_subscriber_lacks_stops_the_start_until_migrate_restores_it() {
    let server = Server::start();
    let store = server.database("shop");
    store.done(&["migrate"]).await;
    let older = "CREATE OR REPLACE FUNCTION leasehold.refuse_older_program() RETURNS trigger LANGUAGE plpgsql AS \
        $$ BEGIN RAISE check_violation USING MESSAGE = 'it was switched to format 5'; END $$";
    // A node of 0.3.0 that starts without the trigger leaves a row without heads.
    let lost = "DROP FUNCTION leasehold.keep_heads CASCADE; \
        INSERT INTO leasehold.nodes (node, expires_at, dead, fence, commit_seq, time, format, program) \
        VALUES (gen_random_uuid(), 0, true, 0, 0, 0, 3, 11)";
    let fenced = "SELECT count(*) FROM leasehold.heads WHERE committer < 4 AND fence = -1";
    for (damage, trigger) in [
        (lost, "keep_heads"),
        ("ALTER TABLE leasehold.nodes DISABLE TRIGGER keep_heads", "keep_heads"),
        (older, "this_store_needs_a_newer_program"),
    ] {
        server.sql("shop", damage);
        let before = server.dump("shop");
        let serve = store.run(&["serve"]).await;
        assert_eq!(serve.code, Some(1));
        assert!(serve.notes.contains(trigger) && serve.notes.contains("leasehold migrate"), "{}", serve.notes);
        assert_found(&store.diagnosis("schema", &[]).await, "failure", trigger);
        assert!(store.done(&["migrate", "--dry-run"]).await.contains(&format!("{trigger} would be restored")));
        assert_eq!(server.dump("shop"), before, "it was only told");
        assert!(store.done(&["migrate"]).await.contains(&format!("{trigger} was restored")));
        assert_found(&store.diagnosis("schema", &[]).await, "ok", "version 14");
        assert_eq!(server.sql("shop", fenced).trim(), "4");
    }
    let serving = store.serve().await;
    assert_found(&store.diagnosis("partitions", &[]).await, "ok", "all 69 are held by live nodes");
    drop(serving);
}

#[tokio::test]
async fn the_doctor_tells_how_a_server_stands_and_alters_nothing() {
    let server = Server::start();
    let store = server.database("shop");
    let before = server.dump("shop");
    assert_found(&store.diagnosis("schema", &[]).await, "ok", "leasehold does not exist and will be created");
    assert_eq!(server.dump("shop"), before);

    let serving = store.serve().await;
    for (check, part) in [
        ("store", "PostgreSQL "),
        ("durability", "fsync and full_page_writes are on, synchronous_commit is on"),
        ("schema", "version 14, 4 flow, 32 budget and 32 quota partitions, identity "),
        ("store clock", "within 2000 ms"),
        ("nodes", "1 live, 0 expired, 0 dead"),
        ("partitions", "all 69 are held by live nodes"),
    ] {
        assert_found(&store.diagnosis(check, &[]).await, "ok", part);
    }
    let pooled = store.with("STORE__POSTGRES__POOLER", "true");
    assert_found(&pooled.diagnosis("partitions", &[]).await, "ok", "all 69 are held by live nodes");
    drop(serving);

    let lapse = "UPDATE leasehold.leases SET expires_at = 0";
    server.sql("shop", lapse);
    let before = server.dump("shop");
    assert_found(&store.diagnosis("nodes", &[]).await, "warning", "0 live, 1 expired, 0 dead; no node is running");
    assert_found(&store.diagnosis("partitions", &[]).await, "warning", "0 of 69 are held by live nodes, 69 by expired");
    assert_eq!(server.dump("shop"), before);

    server.sql("postgres", "ALTER DATABASE shop SET synchronous_commit = off");
    assert_found(&store.diagnosis("durability", &[]).await, "warning", "synchronous_commit is off");
    server.postgres.configure(&[("fsync", "off"), ("full_page_writes", "off")]).unwrap();
    server.postgres.reload().unwrap();
    // The server takes its time to read its settings.
    while server.sql("shop", "SHOW full_page_writes").trim() != "off" {}
    assert_found(&store.diagnosis("durability", &[]).await, "failure", "fsync is off");
    assert_found(&store.diagnosis("durability", &[]).await, "warning", "full_page_writes is off");
}

#[tokio::test]
async fn serve_warns_of_settings_that_lose_commits() {
    let fleeting = Postgres::start(&PostgresConfig::default()).unwrap();
    let store = Configured::on("postgres", &[("STORE__POSTGRES__URL", &fleeting.url())]);
    let mut serving = store.command(&["serve"]).spawn().unwrap();
    let mut log = BufReader::new(serving.stderr.take().unwrap()).lines();
    for warning in ["fsync is off", "synchronous_commit is off"] {
        let logged = async { while !log.next_line().await.unwrap().expect(warning).contains(warning) {} };
        tokio::time::timeout(PATIENCE, logged).await.expect(warning);
    }
}

#[tokio::test]
async fn the_doctor_names_a_missing_index_and_its_remedy_creates_it() {
    let server = Server::start();
    let store = server.database("shop");
    store.done(&["migrate"]).await;
    let before = server.dump("shop");
    server.sql("shop", "DROP INDEX leasehold.executions_id, leasehold.executions_ready, leasehold.inbox_execution");

    let (_, findings) = store.doctor(&[]).await;
    let missing: Vec<_> = findings.iter().filter(|found| found["check"] == "indexes").collect();
    assert_eq!(missing.len(), 3, "{findings:#?}");
    for (found, name) in missing.into_iter().zip(["executions_id", "executions_ready", "inbox_execution"]) {
        assert!(found["verdict"] == "failure" && found["detail"].as_str().unwrap().contains(name), "{found}");
        for statement in found["remedy"].as_str().unwrap().split('`').skip(1).step_by(2) {
            server.sql("shop", statement);
        }
    }
    assert_eq!(store.diagnosis("indexes", &[]).await, []);
    assert_eq!(server.dump("shop"), before);
}
