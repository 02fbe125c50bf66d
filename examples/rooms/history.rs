//! The chat's own tables. An application that needs only one database would use its sqlx pool directly.

use serde::{Deserialize, Serialize};
use sqlx::{PgPool, SqlitePool};

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS rooms (name TEXT PRIMARY KEY, last_number BIGINT NOT NULL, fence BIGINT NOT NULL);
    CREATE TABLE IF NOT EXISTS lines (
        room TEXT NOT NULL, number BIGINT NOT NULL, id TEXT NOT NULL, name TEXT NOT NULL, text TEXT NOT NULL,
        PRIMARY KEY (room, number), UNIQUE (room, id)
    )";

#[derive(Serialize, Deserialize)]
pub struct NewLine {
    /// The browser chooses it, so that it can send the line again.
    pub id: String,
    pub name: String,
    pub text: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Line {
    pub number: i64,
    id: String,
    name: String,
    text: String,
}

#[derive(Clone)]
pub enum History {
    Sqlite(SqlitePool),
    Postgres(PgPool),
}

/// Compiles the same queries for both kinds of pool.
macro_rules! with_pool {
    ($history:expr, |$pool:ident| $queries:expr) => {
        match $history {
            History::Sqlite($pool) => $queries,
            History::Postgres($pool) => $queries,
        }
    };
}

impl History {
    pub async fn connect(postgres_url: Option<&str>) -> sqlx::Result<Self> {
        let Some(url) = postgres_url else {
            let pool = SqlitePool::connect("sqlite://rooms.db?mode=rwc").await?;
            sqlx::raw_sql(TABLES).execute(&pool).await?;
            return Ok(Self::Sqlite(pool));
        };

        let pool = PgPool::connect(url).await?;
        let mut transaction = pool.begin().await?;
        // Copies that start together would otherwise race to create the tables.
        sqlx::raw_sql("SELECT pg_advisory_xact_lock(1)").execute(&mut *transaction).await?;
        sqlx::raw_sql(TABLES).execute(&mut *transaction).await?;
        transaction.commit().await?;
        Ok(Self::Postgres(pool))
    }

    /// Locks out the room's actors with a lower fence. Fails if one with a higher fence has started.
    pub async fn claim(&self, room: &str, fence: i64) -> sqlx::Result<()> {
        let sql = "INSERT INTO rooms VALUES ($1, 0, $2)
                   ON CONFLICT (name) DO UPDATE SET fence = $2 WHERE rooms.fence <= $2 RETURNING fence";
        with_pool!(self, |pool| sqlx::query(sql).bind(room).bind(fence).fetch_one(pool).await.map(drop))
    }

    /// Numbers and stores a line. Returns `None` for a duplicate, and fails if an actor with a higher fence has started.
    pub async fn append(&self, room: &str, fence: i64, line: NewLine) -> sqlx::Result<Option<Line>> {
        let NewLine { id, name, text } = line;
        let next =
            "UPDATE rooms SET last_number = last_number + 1 WHERE name = $1 AND fence = $2 RETURNING last_number";
        let insert = "INSERT INTO lines VALUES ($1, $2, $3, $4, $5) ON CONFLICT (room, id) DO NOTHING";
        with_pool!(self, |pool| {
            let mut transaction = pool.begin().await?;
            let number = sqlx::query_scalar(next).bind(room).bind(fence).fetch_one(&mut *transaction).await?;
            let insert = sqlx::query(insert).bind(room).bind(number).bind(&id).bind(&name).bind(&text);
            if insert.execute(&mut *transaction).await?.rows_affected() == 0 {
                transaction.rollback().await?;
                return Ok(None);
            }
            transaction.commit().await?;
            Ok(Some(Line { number, id, name, text }))
        })
    }

    /// Returns the next page of a room's lines.
    pub async fn lines_after(&self, room: &str, number: i64) -> sqlx::Result<Vec<Line>> {
        let sql = "SELECT number, id, name, text FROM lines WHERE room = $1 AND number > $2 ORDER BY number LIMIT 500";
        let rows = with_pool!(self, |pool| sqlx::query_as(sql).bind(room).bind(number).fetch_all(pool).await?);
        Ok(rows.into_iter().map(|(number, id, name, text)| Line { number, id, name, text }).collect())
    }
}
