//! Runs the shared store suite on each server.

/// The suite under prefixes of their own on a server.
macro_rules! suite_on {
    ($module:ident: $server:ident) => {
        mod $module {
            use crate::support::{self, Raw, Server};
            use leasehold_backend::{Lifecycle as _, ManualClock, NodeRow};
            use leasehold_backend_suite::{Older, START, TestStore};
            use leasehold_core::partition::PartitionConfig;
            use leasehold_redis::{RedisBackend, RedisOptions};
            use std::sync::Arc;

            struct Prefix(RedisOptions);

            impl TestStore for Prefix {
                type Store = RedisBackend;

                fn fresh() -> Self {
                    Self(support::options(Server::$server))
                }

                async fn open(&self, clock: &Arc<ManualClock>) -> Arc<RedisBackend> {
                    Arc::new(support::open(self.0.clone(), clock).await.unwrap())
                }
            }

            impl Older for Prefix {
                async fn of_format(format: u32) -> Self {
                    let place = Self::fresh();
                    let store = place.open(&ManualClock::new(START).into()).await;
                    store.prepare(&PartitionConfig::default()).await.unwrap();
                    let mut raw = Raw::to(&place.0, "s").await;
                    raw.run::<()>(redis::cmd("HSET").arg(raw.system_key("meta")).arg("schema").arg(format)).await;
                    place
                }

                async fn register_older(&self, format: u32, row: &NodeRow) -> bool {
                    let mut raw = Raw::to(&self.0, "s").await;
                    let mut put = redis::cmd("HSET");
                    put.arg(raw.system_key(match format {
                        3 => "members",
                        4 => "leases",
                        5 => "leases5",
                        6 => "leases6",
                        _ => "leases7",
                    }));
                    put.arg(row.node.to_string()).arg(format!("{} 0", row.expires_at.0));
                    raw.refusal(&put).await.inspect(|error| assert_eq!(error.code(), Some("WRONGTYPE"))).is_none()
                }
            }

            leasehold_backend_suite::every_store!(Prefix);
            leasehold_backend_suite::with_membership!(Prefix);
        }
    };
}

suite_on!(redis7: Redis);
suite_on!(valkey: Valkey);
suite_on!(valkey_cluster: ValkeyCluster);
