//! Runs the shared store suite on PostgreSQL.

use crate::support::{Engine, TestSchema, insert_create};
use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, NodeRow};
use leasehold_backend_suite::{Older, START, SqlTestStore, TTL_MS};
use leasehold_core::command::CreateExecution;
use leasehold_core::partition::PartitionConfig;
use sqlx::{AssertSqlSafe, Executor};

/// Returns the statement with which a program of a format from 3 to 7 registers a node.
fn registration(format: u32, row: &NodeRow) -> AssertSqlSafe<String> {
    let program = match format {
        3 => 9,
        4 => 10,
        5 => 11,
        6 => 12,
        _ => 13,
    };
    AssertSqlSafe(format!(
        "WITH added AS (INSERT INTO nodes (node, expires_at, dead, commit_seq, fence, time, format, program) \
            VALUES ('{}', {}, false, 0, 0, 0, 3, {program}) RETURNING node, expires_at) \
        INSERT INTO leases (node, expires_at) SELECT node, expires_at FROM added",
        row.node, row.expires_at.0
    ))
}

impl Older for TestSchema {
    async fn of_format(format: u32) -> Self {
        let place = Self::fresh();
        let store = place.open(&ManualClock::new(START).into()).await.unwrap();
        store.prepare(&PartitionConfig::default()).await.unwrap();
        store.close().await;
        let back = "DROP FUNCTION refuse_older_program, keep_heads CASCADE; DROP TABLE heads, claims CASCADE; \
            DELETE FROM migrations WHERE version > 13";
        let rest = match format {
            3 => "DELETE FROM migrations WHERE version > 9",
            4 => concat!(
                "DELETE FROM migrations WHERE version > 10;",
                include_str!("../../migrations/0010_format_4.sql")
            ),
            5 => concat!(
                "DELETE FROM migrations WHERE version > 11;",
                include_str!("../../migrations/0011_format_5.sql")
            ),
            6 => concat!(
                "DELETE FROM migrations WHERE version > 12;",
                include_str!("../../migrations/0011_format_5.sql"),
                include_str!("../../migrations/0012_format_6.sql")
            ),
            _ => concat!(
                include_str!("../../migrations/0011_format_5.sql"),
                include_str!("../../migrations/0013_format_7.sql")
            ),
        };
        place.execute(back).await;
        place.execute(rest).await;
        place
    }

    async fn register_older(&self, format: u32, row: &NodeRow) -> bool {
        let refusal = self.raw().await.execute(registration(format, row)).await.err();
        refusal.inspect(|error| assert!(error.to_string().contains("needs_a_newer_program"), "{error}")).is_none()
    }
}

impl SqlTestStore for TestSchema {
    const DAMAGE_EXECUTIONS: &'static str = "UPDATE executions SET record = '\\x01ff'";
    const DAMAGE_KEPT: &'static [&'static str] = &[
        "UPDATE kept SET record = '\\x01ff' WHERE right(encode(name, 'hex'), 2) = 'ab'",
        "UPDATE kept SET record = (SELECT record FROM kept WHERE right(encode(name, 'hex'), 2) = '01') \
         WHERE right(encode(name, 'hex'), 2) = 'ab'",
    ];

    async fn execute(&self, statement: &'static str) {
        self.raw().await.execute(statement).await.unwrap();
    }

    async fn leave_in_inbox(&self, create: &CreateExecution) {
        insert_create(&mut self.raw().await, &self.schema, create).await;
    }
}

leasehold_backend_suite::every_store!(TestSchema);
leasehold_backend_suite::whole_batches!(TestSchema);
leasehold_backend_suite::with_sql!(TestSchema);
leasehold_backend_suite::with_membership!(TestSchema);

#[tokio::test]
async fn the_switch_does_not_wait_for_a_backup() {
    for format in [3, 4, 5, 6, 7] {
        let place = TestSchema::of_format(format).await;
        let (engine, mut backup) = (Engine::at(&place).await, place.raw().await);
        backup
            .execute("BEGIN; LOCK TABLE nodes, leases, migrations, executions, partitions IN ACCESS SHARE MODE")
            .await
            .unwrap();
        assert_eq!(engine.store.switch_format(&[]).await.unwrap(), []);
        assert_eq!(engine.store.prepare(&PartitionConfig::default()).await.unwrap().born_format, format);
    }
}

#[tokio::test]
async fn the_switch_lets_commits_pass_while_it_waits_for_a_registration_and_then_sees_it() {
    let place = TestSchema::of_format(6).await;
    let (mut engine, tool) = (Engine::at(&place).await, Engine::with(&place, 2, &[]).await);
    let row = NodeRow { node: uuid::Uuid::from_u128(1).into(), expires_at: START.plus(TTL_MS), dead: false };
    let mut older = place.raw().await;
    older.execute("BEGIN").await.unwrap();
    older.execute(registration(6, &row)).await.unwrap();
    let others = async {
        let waiting = "SELECT 1 FROM pg_locks WHERE relation = 'nodes'::regclass AND NOT granted";
        while older.fetch_optional(waiting).await.unwrap().is_none() {}
        engine.created([1]).await;
        while older.fetch_optional(waiting).await.unwrap().is_none() {}
        older.execute("COMMIT").await.unwrap();
    };
    assert_eq!(tokio::join!(tool.store.switch_format(&[]), others).0.unwrap(), [row]);
}
