//! Tests the signup on a node whose clock skips.

use super::{TRIAL, run, sign_up, start};
use leasehold::steps::transact::sqlx::{self, SqlitePool};
use leasehold::testing::TestNode;

async fn plans(db: &SqlitePool) -> Vec<String> {
    sqlx::query_scalar("SELECT plan FROM accounts ORDER BY name").fetch_all(db).await.unwrap()
}

#[tokio::test]
async fn a_trial_lapses_unless_it_is_paid_in_time() {
    let (node, folder) = (TestNode::start().await, tempfile::tempdir().unwrap());
    let db = start(&node, &format!("sqlite://{}/accounts.db?mode=rwc", folder.path().display())).await.unwrap();
    let (ann, ben) = (sign_up(&node, "ann").await.unwrap(), sign_up(&node, "ben").await.unwrap());
    node.advance(TRIAL / 2).await;
    assert_eq!(plans(&db).await, ["trial", "trial"]);

    node.client().send(ann.id(), "paid", &"monthly").await.unwrap();
    assert_eq!(node.output(&ann).await.unwrap(), "monthly");
    assert_eq!(node.output(&ben).await.unwrap(), "lapsed");
    assert_eq!(plans(&db).await, ["monthly", "lapsed"]);
}

#[tokio::test]
async fn a_second_run_of_the_program_creates_no_second_account() {
    let folder = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        assert_eq!(run(folder.path(), "ann").await.unwrap(), "yearly");
    }
    let db = SqlitePool::connect(&format!("sqlite://{}/accounts.db", folder.path().display())).await.unwrap();
    assert_eq!(plans(&db).await, ["yearly"]);
}
