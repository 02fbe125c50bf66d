//! Damages each store behind the engine's back, and mends it with `doctor --deep`.

use crate::stores::PATIENCE;
use crate::stores::fixtures::{Site, terminate};
use serde_json::Value;
use sqlx::{ConnectOptions, Connection, Executor};
use tokio::io::{AsyncBufReadExt, BufReader};

const FIXTURE: &str = "format-2";

async fn write(site: &Site, text: &'static str) {
    match site {
        Site::Sqlite(_) => {
            let mut raw = sqlx::sqlite::SqliteConnectOptions::new().filename(site.address()).connect().await.unwrap();
            raw.execute(text).await.unwrap();
            raw.close().await.unwrap();
        }
        Site::Postgres(server) => drop(server.sql(&format!("SET search_path = leasehold; {text}")).unwrap()),
        Site::Redis(server) | Site::Cluster(server, _) => drop(server.command(&["EVAL", text, "0"]).unwrap()),
    }
}

/// Returns the findings by check.
async fn doctor(site: &Site, url: &str, args: &[&str]) -> Value {
    let ended = site.configured().run(&[&["doctor", "--json", "--url", url], args].concat()).await;
    let told: Value = serde_json::from_str(&ended.data).expect(&ended.notes);
    let findings = told["findings"].as_array().unwrap().iter();
    findings.map(|found| (found["check"].as_str().unwrap(), found.clone())).collect()
}

/// Serves the fixture until its tag index is built, because that would change the flaws between two counts.
///
/// The first node on a store that lay unused for a day also holds removal back, and the doctor would tell that instead.
async fn settle(site: &Site) {
    let mut server = site.configured().command(&["serve"]).spawn().unwrap();
    let mut log = BufReader::new(server.stderr.take().unwrap()).lines();
    while !log.next_line().await.unwrap().unwrap().contains("the tag index is complete") {}
    terminate(&mut server).await;
}

/// `damage` hides the waiting work, leaves orphans and adds one unreadable execution, which `repair` deletes.
async fn damage_is_mended(site: Site, damage: &'static str, repair: &'static str) {
    site.restore(FIXTURE);
    settle(&site).await;
    write(&site, damage).await;
    let (server, url) = site.serve().await;
    let found = doctor(&site, &url, &["--deep"]).await;
    assert!(found["retention"]["remedy"].as_str().unwrap().contains("retention set --max-age"), "{found:#}");
    assert!(found["indexes"]["remedy"].as_str().unwrap().contains("--mend"), "{found:#}");
    let counts = |found: &Value| found["indexes"]["detail"].as_str().unwrap().split_once(", ").unwrap().1.to_owned();
    let wrong: u32 = counts(&found).strip_suffix(" wrong, 1 unreadable").unwrap().parse().unwrap();
    assert!(wrong > 32, "{found:#}");
    let found = doctor(&site, &url, &["--deep", "--mend"]).await;
    assert_eq!(counts(&found), format!("{wrong} wrong, {wrong} repaired, 1 unreadable"));
    assert_eq!(found["indexes"]["verdict"], "failure");
    write(&site, repair).await;
    // A partition that could not load is taken again with the next heartbeat.
    let served = async { while doctor(&site, &url, &[]).await["ownership"]["verdict"] != "ok" {} };
    tokio::time::timeout(PATIENCE, served).await.unwrap();
    let found = doctor(&site, &url, &["--deep"]).await;
    assert!(
        ["indexes", "flows", "budgets", "quotas", "timers"].iter().all(|check| found[check]["verdict"] == "ok"),
        "{found:#}"
    );
    site.check(FIXTURE, (server, url)).await;
}

#[tokio::test]
async fn sqlite_is_mended_and_its_hidden_work_runs() {
    let damage = "UPDATE executions SET queue = 'lost', due_at = NULL, requirements = 'gpu', score = 'text';
        INSERT INTO blobs VALUES (zeroblob(16), 0, 'payload', x'00');
        INSERT INTO attempts VALUES (zeroblob(16), 0, 0, x'00');
        INSERT INTO executions VALUES (9, zeroblob(16), '', '', '', 0, '', 0, '', '', '', 0, NULL, 0, '', 0, x'01')";
    damage_is_mended(Site::sqlite(), damage, "DELETE FROM executions WHERE kind = ''").await;
}

#[tokio::test]
async fn postgres_is_mended_and_its_hidden_work_runs() {
    let damage = "UPDATE executions SET rank = NULL, due_at = NULL, requirements = 'gpu';
        UPDATE executions_done SET score = 0;
        INSERT INTO blobs VALUES (gen_random_uuid(), 0, 'payload', '');
        INSERT INTO attempts VALUES (gen_random_uuid(), 0, 0, '');
        INSERT INTO executions_done VALUES (9, gen_random_uuid(), '', '', '', 0, '', 0, '', 0, 0, 'damaged')";
    damage_is_mended(Site::postgres(), damage, "DELETE FROM executions_done WHERE kind = ''").await;
}

#[tokio::test]
async fn valkey_is_mended_even_where_a_partition_cannot_load() {
    let damage = "local p, id = 'leasehold:{p9}:', '0123456789abcdef'
        local known = redis.call('HKEYS', p .. 'execution')[1]
        for _, set in ipairs({ 'ids', 'index', 'ended', 'listed', 'lanes' }) do
            redis.call('DEL', unpack(redis.call('KEYS', '*:' .. set)))
        end
        redis.call('ZADD', p .. 'index', 0, 'a' .. id, 0, 'a' .. known, 0, 'junk')
        redis.call('HSET', p .. 'blob', id .. 'p', '')
        return redis.call('HSET', p .. 'execution', 'fedcba9876543210', 'damaged')";
    damage_is_mended(
        Site::valkey(),
        damage,
        "return redis.call('HDEL', 'leasehold:{p9}:execution', 'fedcba9876543210')",
    )
    .await;
}
