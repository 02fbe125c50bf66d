//! Runs the shared store suite on SQLite.

use crate::support;
use leasehold_backend::ManualClock;
use leasehold_backend_suite::{SqlTestStore, TestStore};
use leasehold_core::command::CreateExecution;
use leasehold_sqlite::SqliteBackend;
use sqlx::{ConnectOptions, Executor, SqliteConnection};
use std::sync::Arc;
use tempfile::{TempDir, tempdir};

/// A folder that goes with its store.
struct Folder(TempDir);

impl TestStore for Folder {
    type Store = SqliteBackend;

    fn fresh() -> Self {
        Self(tempdir().unwrap())
    }

    async fn open(&self, clock: &Arc<ManualClock>) -> Arc<SqliteBackend> {
        Arc::new(support::open(support::options(&self.0), clock).await.unwrap())
    }
}

impl Folder {
    async fn raw(&self) -> SqliteConnection {
        support::raw_options(&support::options(&self.0).path).connect().await.unwrap()
    }
}

impl SqlTestStore for Folder {
    const DAMAGE_EXECUTIONS: &'static str = "UPDATE executions SET record = x'01ff'";
    const DAMAGE_KEPT: &'static [&'static str] = &[
        "UPDATE kept SET record = x'01ff' WHERE substr(name, -1) = x'ab'",
        "UPDATE kept SET record = (SELECT min(record) FROM kept WHERE substr(name, -1) = x'01') \
         WHERE substr(name, -1) = x'ab'",
        "UPDATE kept SET record = 'text' WHERE substr(name, -1) = x'ab'",
    ];

    async fn execute(&self, statement: &'static str) {
        self.raw().await.execute(statement).await.unwrap();
    }

    async fn leave_in_inbox(&self, create: &CreateExecution) {
        crate::inbox::insert_create(&mut self.raw().await, create).await;
    }
}

leasehold_backend_suite::every_store!(Folder);
leasehold_backend_suite::whole_batches!(Folder);
leasehold_backend_suite::with_sql!(Folder);
