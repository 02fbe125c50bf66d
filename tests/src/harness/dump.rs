//! Searches all that a logical dump of a store would hold, without the engine's own readers.

use super::Harness;
use super::server::{Space, client};
use super::target::Store;
use redis::Value;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, PgConnection, SqliteConnection};
use std::collections::BTreeSet;
use std::path::Path;

impl Harness {
    /// Returns the tables or the keys that hold a text. A store in memory has no dump, and gives `None`.
    ///
    /// # Panics
    ///
    /// Fails if the store cannot be read.
    pub async fn holders_of(&self, text: &str) -> Option<BTreeSet<String>> {
        const READ: &str = "the store can be read";
        match &self.store {
            Store::Memory(_) | Store::Shared(_) => None,
            Store::Sqlite(folder) => Some(in_sqlite(&folder.path().join("leasehold.db"), text).await.expect(READ)),
            Store::Server(Space::Postgres { url, schema, .. }) => {
                Some(in_postgres(url, schema, text).await.expect(READ))
            }
            Store::Server(Space::Redis { urls, prefix }) => Some(in_redis(urls, prefix, text).await.expect(READ)),
        }
    }
}

async fn in_sqlite(file: &Path, text: &str) -> sqlx::Result<BTreeSet<String>> {
    const COLUMNS: &str =
        "SELECT t.name, c.name FROM sqlite_schema AS t, pragma_table_info(t.name) AS c WHERE t.type = 'table'";
    let mut connection = SqliteConnection::connect_with(&SqliteConnectOptions::new().filename(file)).await?;
    let mut found = BTreeSet::new();
    for (table, column) in sqlx::query_as::<_, (String, String)>(COLUMNS).fetch_all(&mut connection).await? {
        let sql = format!(r#"SELECT EXISTS (SELECT 1 FROM "{table}" WHERE instr(CAST("{column}" AS BLOB), ?))"#);
        if sqlx::query_scalar(AssertSqlSafe(sql)).bind(text.as_bytes()).fetch_one(&mut connection).await? {
            found.insert(table);
        }
    }
    connection.close().await.map(|()| found)
}

async fn in_postgres(url: &str, schema: &str, text: &str) -> sqlx::Result<BTreeSet<String>> {
    const TABLES: &str = "SELECT tablename::text FROM pg_tables WHERE schemaname = $1";
    let mut connection = PgConnection::connect(url).await?;
    let mut found = BTreeSet::new();
    for table in sqlx::query_scalar::<_, String>(TABLES).bind(schema).fetch_all(&mut connection).await? {
        // The text of a row has its bytes in hexadecimal.
        let sql = format!(
            "SELECT EXISTS (SELECT FROM {schema}.{table} AS t \
            WHERE strpos(t::text, $1) > 0 OR strpos(t::text, encode(convert_to($1, 'UTF8'), 'hex')) > 0)"
        );
        if sqlx::query_scalar(AssertSqlSafe(sql)).bind(text).fetch_one(&mut connection).await? {
            found.insert(table);
        }
    }
    connection.close().await.map(|()| found)
}

async fn in_redis(urls: &[String], prefix: &str, text: &str) -> redis::RedisResult<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for url in urls {
        let config = redis::AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
        let mut connection = client(url)?.get_multiplexed_async_connection_with_config(&config).await?;
        let keys: Vec<String> = redis::cmd("KEYS").arg(format!("{prefix}:*")).query_async(&mut connection).await?;
        for key in keys {
            let shape: String = redis::cmd("TYPE").arg(&key).query_async(&mut connection).await?;
            let (command, range): (_, &[&str]) = match shape.as_str() {
                "hash" => ("HGETALL", &[]),
                "stream" => ("XRANGE", &["-", "+"]),
                _ => ("ZRANGE", &["0", "-1"]),
            };
            if holds(&redis::cmd(command).arg(&key).arg(range).query_async(&mut connection).await?, text) {
                found.insert(key.rsplit(':').next().unwrap_or_default().to_owned());
            }
        }
    }
    Ok(found)
}

fn holds(value: &Value, text: &str) -> bool {
    match value {
        Value::BulkString(bytes) => bytes.windows(text.len()).any(|part| part == text.as_bytes()),
        Value::Array(values) => values.iter().any(|value| holds(value, text)),
        other => panic!("{other:?} is neither bytes nor a list"),
    }
}
