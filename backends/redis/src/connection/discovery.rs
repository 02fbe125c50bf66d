//! Finds the primaries at startup, and again after a failover. One such search is called a *survey*.
//!
//! | servers | source |
//! |---|---|
//! | a Cluster | `CLUSTER SLOTS` of any node |
//! | Sentinels | their answer, queried with every heartbeat |
//! | a list | the first primary that holds this store |
//! | one address | a new connection to it |
//!
//! A survey starts from the [servers that the store's URLs name](crate::address). It returns the primaries, and the
//! hash slots that each of them serves.

use super::{Channel, Connections, PipelineError, Primary, Topology};
use crate::values;
use futures::future::join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use uuid::Uuid;

impl Connections {
    /// Finds the primaries for the first time.
    pub(crate) async fn discover(&self) -> Result<(), PipelineError> {
        if self.sentinels.is_some() {
            return self.refresh().await;
        }
        let mut failure = PipelineError::Unreached("no address is configured".to_owned());
        let info = redis::cmd("INFO").arg("cluster").clone();
        for seed in self.topology_builder.seeds() {
            match seed.send(Channel::Reads, [&info]).await {
                Ok(values) => {
                    let clustered =
                        values.first().and_then(values::text).is_some_and(|text| text.contains("cluster_enabled:1"));
                    let seed_only = single(seed);
                    self.put(if clustered { self.slots(&seed_only).await? } else { seed_only });
                    return Ok(());
                }
                Err(error) => failure = failure.or(error),
            }
        }
        Err(failure)
    }

    /// Records the store's identity and the key that holds it, by which a survey recognises the primary that has this
    /// store.
    pub(crate) fn set_identity(&self, key: Vec<u8>, store_id: Uuid) {
        self.identity.get_or_init(|| (key, store_id.to_string()));
    }

    /// Returns the key and the id that [`Self::set_identity`] has recorded.
    pub(crate) fn identity(&self) -> Option<&(Vec<u8>, String)> {
        self.identity.get()
    }

    /// Looks for the primaries again. Keeps the known ones if it finds none.
    pub(super) async fn rediscover(&self) {
        let is_one_address = self.topology_builder.address.seeds.len() == 1 && self.sentinels.is_none();
        // A single server has no successor to find. Its links simply reconnect.
        if is_one_address && !self.topology().clustered {
            return;
        }
        let found = self.refresh().await;
        // Log only the first of consecutive failures.
        if let (false, Err(error)) = (self.survey_fails.swap(found.is_err(), Relaxed), found) {
            tracing::warn!(
                error = error.text(),
                "could not discover the store's current primary; the node will use the last known primary and keep \
                 trying"
            );
        }
    }

    /// Returns true if a primary can be replaced while heartbeats still succeed, as with Sentinels or in a Cluster.
    pub(crate) fn changes_silently(&self) -> bool {
        self.sentinels.is_some() || self.topology().clustered
    }

    /// Detects a primary that was restarted or replaced although no call has failed.
    pub(crate) async fn check_primaries(&self) {
        let topology = self.topology();
        if topology.clustered {
            // A ping reopens a connection that has closed, and a new connection notices that its server has restarted.
            let ping = redis::cmd("PING");
            let pings =
                join_all(topology.primaries.iter().map(|primary| primary.send(Channel::Ownership, [&ping]))).await;
            if pings.iter().any(Result::is_err) {
                self.rediscover().await;
            }
        } else if self.sentinels.is_some() {
            // A replaced primary still accepts writes until a Sentinel demotes it, so only the Sentinels reveal the
            // change.
            let survey_in_time =
                tokio::time::timeout(self.topology_builder.timeouts.reads.connect, self.rediscover()).await;
            if survey_in_time.is_err() && !self.survey_fails.swap(true, Relaxed) {
                tracing::warn!("no Sentinel responded in time; the node uses the last known primary and keeps trying");
            }
        }
    }

    /// Tries a new connection to each primary if the last login was refused. The open connections still work, so a
    /// health check would otherwise miss the problem.
    pub(crate) async fn check_login(&self) -> Result<(), PipelineError> {
        if !self.topology_builder.address.credentials.are_refused() {
            return Ok(());
        }
        for primary in &self.topology().primaries {
            self.topology_builder
                .primary(&primary.endpoint, &Topology::default())
                .send(Channel::Reads, [&redis::cmd("PING")])
                .await?;
        }
        Ok(())
    }

    /// Replaces the known topology.
    fn put(&self, topology: Topology) {
        *self.topology.write() = Arc::new(topology);
    }

    /// Runs a survey. A caller that had to wait for another one shares its result instead.
    async fn refresh(&self) -> Result<(), PipelineError> {
        let seen = self.surveys.load(Relaxed);
        let mut outcome = self.survey.lock().await;
        if seen != self.surveys.load(Relaxed) || self.closed.load(Relaxed) {
            return outcome.clone();
        }

        let before = self.topology();
        let found = match &self.sentinels {
            Some(sentinels) => sentinels.primary(&self.topology_builder, &before).await.map(single),
            None if before.clustered => self.slots(&before).await,
            None => self.listed_primary(&before).await.map(single),
        };

        *outcome = found.map(|topology| {
            if topology.replaces_a_primary_of(&before) {
                // The new primary may lack recent commits, so the node must reload its partitions.
                self.topology_builder.runs.replaced();
            }
            self.put(topology);
        });
        self.surveys.fetch_add(1, Relaxed);
        outcome.clone()
    }

    /// Reads a Cluster's topology from the first known primary or seed that responds.
    async fn slots(&self, before: &Topology) -> Result<Topology, PipelineError> {
        let slots = redis::cmd("CLUSTER").arg("SLOTS").clone();
        let mut failure = PipelineError::Unreached("no node of the Cluster lists its slots".to_owned());
        let seeds = self.topology_builder.seeds();
        for server in before.primaries.iter().chain(&seeds) {
            match server.send(Channel::Reads, [&slots]).await {
                Ok(values) => {
                    if let Some(topology) =
                        values.first().and_then(|value| self.topology_builder.cluster(value, server, before))
                    {
                        return Ok(topology);
                    }
                }
                Err(error) => failure = failure.or(error),
            }
        }
        Err(failure)
    }

    /// Finds the primary among the configured servers. Skips one without this store, such as one that restarted empty.
    async fn listed_primary(&self, before: &Topology) -> Result<Arc<Primary>, PipelineError> {
        let mut failure = PipelineError::Unreached("no listed primary holds the store".to_owned());
        let Some((key, store_id)) = self.identity.get() else { return Err(failure) };
        let get = redis::cmd("HGET").arg(key).arg("store_id").clone();
        let seeds = self.topology_builder.seeds();
        for server in before.primaries.iter().chain(&seeds) {
            match server.send(Channel::Reads, [&get]).await {
                Ok(values) if values.first().and_then(values::text).as_ref() == Some(store_id) => {
                    return Ok(Arc::clone(server));
                }
                Ok(_) => {}
                Err(error) => failure = failure.or(error),
            }
        }
        Err(failure)
    }
}

/// Returns the topology of a store that is not a Cluster.
fn single(primary: Arc<Primary>) -> Topology {
    Topology { primaries: vec![primary], ..Topology::default() }
}
