//! A second embedded node on a store, where `.cluster(..)` was forgotten.

use leasehold::{Node, PostgresOptions};
use leasehold_services::{Postgres, PostgresConfig};
use std::sync::Arc;

#[tokio::test]
async fn a_standby_names_the_missing_option_in_its_log_and_its_error() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(Arc::new(log.reopen().unwrap())).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    let warnings = || std::fs::read_to_string(log.path()).unwrap().matches("add `.cluster(..)`").count();
    let open = || Node::builder().postgres(PostgresOptions::new(postgres.url())).open();

    let active = open().await.unwrap();
    assert_eq!(warnings(), 0);
    let standby = open().await.unwrap();
    assert_eq!(warnings(), 1);

    let error = standby.client().submit("mail", "").await.unwrap_err();
    assert_eq!(error.code(), "partition_unavailable");
    assert!(error.to_string().contains("all nodes on its store have `.cluster(..)`"), "{error}");
    tokio::join!(active.shutdown(), standby.shutdown());
}
