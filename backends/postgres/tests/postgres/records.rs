//! Tests the columns that operators read.

use crate::support::{TestSchema, engine};
use leasehold_backend::Clock;

#[tokio::test]
async fn operators_find_their_columns_filled() {
    let place = TestSchema::fresh();
    let mut engine = engine(&place).await;
    let id = engine.created([1]).await[0];
    let claim = engine.claim(id);
    engine.commit(vec![claim]).await;
    let mut raw = place.raw().await;
    let row: (String, String, String, String, String, i64, String) = sqlx::query_as(
        "SELECT namespace, kind, lane, lifecycle_phase, public_state, lease_expires_at, worker_instance FROM executions",
    )
    .fetch_one(&mut raw)
    .await
    .unwrap();
    let expires_at = engine.clock.now().plus(30_000).0;
    let expected = ("tests", "send_mail", "default", "active", "active", expires_at, "worker-1/0001");
    assert_eq!((&*row.0, &*row.1, &*row.2, &*row.3, &*row.4, row.5, &*row.6), expected);
}
