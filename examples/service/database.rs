//! The application's own tables. A service that needs only one database would use its sqlx pool directly.

use sqlx::{PgPool, SqlitePool};

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS payments (reference TEXT PRIMARY KEY, cents BIGINT NOT NULL, status TEXT NOT NULL);
    CREATE TABLE IF NOT EXISTS views (product TEXT PRIMARY KEY, total BIGINT NOT NULL, fence BIGINT NOT NULL)";

#[derive(Clone)]
pub enum Database {
    Sqlite(SqlitePool),
    Postgres(PgPool),
}

/// Compiles one query for both kinds of pool.
macro_rules! with_pool {
    ($database:expr, |$pool:ident| $query:expr) => {
        match $database {
            Database::Sqlite($pool) => $query,
            Database::Postgres($pool) => $query,
        }
    };
}

impl Database {
    pub async fn connect(postgres_url: Option<&str>) -> sqlx::Result<Self> {
        let Some(url) = postgres_url else {
            let pool = SqlitePool::connect("sqlite://shop.db?mode=rwc").await?;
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

    /// Ignores a reference that was already charged or refunded, as a payment provider would.
    pub async fn charge(&self, reference: &str, cents: i64) -> sqlx::Result<()> {
        let sql = "INSERT INTO payments VALUES ($1, $2, 'paid') ON CONFLICT DO NOTHING";
        with_pool!(self, |pool| sqlx::query(sql).bind(reference).bind(cents).execute(pool).await.map(drop))
    }

    /// Refunds a charge, or blocks it if it has not arrived yet.
    pub async fn refund(&self, reference: &str) -> sqlx::Result<()> {
        let sql = "INSERT INTO payments VALUES ($1, 0, 'refunded')
                   ON CONFLICT (reference) DO UPDATE SET status = 'refunded'";
        with_pool!(self, |pool| sqlx::query(sql).bind(reference).execute(pool).await.map(drop))
    }

    /// Returns the total, and locks out actors with a lower fence. Fails if an actor with a higher one has started.
    pub async fn load_views(&self, product: &str, fence: i64) -> sqlx::Result<i64> {
        let sql = "INSERT INTO views VALUES ($1, 0, $2)
                   ON CONFLICT (product) DO UPDATE SET fence = $2 WHERE views.fence <= $2 RETURNING total";
        with_pool!(self, |pool| sqlx::query_scalar(sql).bind(product).bind(fence).fetch_one(pool).await)
    }

    /// Returns false, and changes nothing, if an actor with a higher fence has started.
    pub async fn save_views(&self, product: &str, fence: i64, total: i64) -> sqlx::Result<bool> {
        let sql = "UPDATE views SET total = $3 WHERE product = $1 AND fence = $2";
        let changed = with_pool!(self, |pool| {
            sqlx::query(sql).bind(product).bind(fence).bind(total).execute(pool).await?.rows_affected()
        });
        Ok(changed == 1)
    }
}
