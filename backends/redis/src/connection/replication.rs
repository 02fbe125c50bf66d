//! Waits until the replicas of a Cluster's primary have what that primary has now.
//!
//! A *round* reads the primary's replication offset, and polls each replica until it has reached that offset. All who
//! wait when a round starts share its result. Rounds have their own connections, so they delay no commit or read.
//! They ask the replicas directly, because the primary learns their offsets only once a second.
//!
//! One shard can lose its latest writes in a failover while the others keep theirs. So a node waits until a change is
//! replicated before it passes the effects on to another partition. This applies to children with the `spread` option,
//! messages between actors, and released quota slots. Submits and workers' reports do not wait. The node waits for
//! every replica that the Cluster has not marked as failed.

use super::link::{Link, Role};
use super::replicas::{LAG_MAX, Position, Progress, Replica, Replicas, Round};
use super::runs::Run;
use super::shard::Shard;
use super::{Answer, Connections, Primary, error_of};
use crate::errors;
use crate::values::text;
use leasehold_backend::{Backoff, Clock, Replication, StoreError, StoreResult};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// The pauses between the polls of a round.
const POLL_PAUSES: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(100));

impl Connections {
    /// Waits for the replicas of the primary that serves a slot.
    pub(crate) async fn wait_for_replicas(&self, slot: u16) -> StoreResult<Replication> {
        let primary = self.topology().of(slot).cloned().ok_or_else(|| StoreError::busy("no server has the slot"))?;
        let result = self.shared_round(&primary).await.and_then(|(replication, slots)| {
            let has_slot = slots.iter().any(|range| range.contains(&slot));
            has_slot.then_some(replication).ok_or_else(|| StoreError::busy("the slot has moved to another server"))
        });
        if result.is_err() {
            Box::pin(self.rediscover()).await;
        }

        // A promoted server's replicas say nothing about the commits of its predecessor.
        if self.runs().have_changed() {
            return Err(StoreError::busy("a server of the Cluster was replaced, and may have lost commits"));
        }
        result
    }

    /// Returns the result of a round that started after this call.
    async fn shared_round(&self, primary: &Primary) -> Round {
        let watch = &primary.replicas;
        let earliest = watch.next_round.load(SeqCst);
        let mut state = watch.state.lock().await;
        if let Some((_, round)) = state.last.as_ref().filter(|(number, _)| *number >= earliest) {
            return round.clone();
        }

        let number = watch.next_round.fetch_add(1, SeqCst);
        let round = Box::pin(self.round(primary, &mut state.replicas)).await;
        state.last = Some((number, round.clone()));
        round
    }

    /// Runs one round: polls the replicas until each has the offset that the primary had at the start, or has been
    /// behind for so long that it is given up.
    async fn round(&self, primary: &Primary, replicas: &mut Replicas) -> Round {
        let clock = &primary.replicas.clock;
        let mut first_offset = None;
        let mut backoff = POLL_PAUSES;
        loop {
            // Each poll reads the primary's replicas and slots (its *shard*) again, because the Cluster may have marked
            // a replica as failed.
            let (current, shard) = match self.read_shard(primary).await? {
                Ok(found) => found,
                // The server does not reveal its slots either, so this result holds for all of them.
                Err(reason) => return Ok((Replication::Unconfirmed(reason), std::iter::once(0..=u16::MAX).collect())),
            };
            // The target is the offset of the round's first poll, so that later commits do not prolong the wait. The id
            // of the replication stream is the current one, because it changes when the first replica attaches, while
            // the offsets continue.
            let wanted =
                Position { offset: current.offset.min(*first_offset.get_or_insert(current.offset)), ..current };
            replicas.retain(|address, _| shard.replicas.contains(address));

            let mut replication = Replication::Confirmed;
            let mut must_wait = false;
            for (host, port) in &shard.replicas {
                let replica =
                    replicas.entry((host.clone(), *port)).or_insert_with(|| self.replica(primary, host, *port));
                match replica.progress(&wanted, clock.monotonic()).await {
                    Progress::CaughtUp => {}
                    Progress::Behind => must_wait = true,
                    Progress::Overdue => {
                        let seconds = LAG_MAX.as_secs();
                        let reason =
                            format!("The replica {host}:{port} has been behind or unreachable for over {seconds} s");
                        replication = Replication::Unconfirmed(reason);
                    }
                }
            }
            if !must_wait {
                return Ok((replication, shard.slots));
            }

            clock.sleep(backoff.next_pause()).await;
        }
    }

    /// Reads a primary's position and shard. The inner error says why a working server does not reveal them.
    async fn read_shard(&self, primary: &Primary) -> StoreResult<Result<(Position, Shard), String>> {
        let address = &primary.address;
        let mut commands = redis::pipe();
        commands.cmd("INFO").arg("server").cmd("INFO").arg("replication").cmd("CLUSTER").arg("NODES");
        let values = primary.replicas.link.send(&commands).await.map_err(|error| StoreError::busy(error.text()))?;
        if let Some(error) = values.iter().filter_map(error_of).find(|error| matches!(error.code(), "NOPERM" | "ERR")) {
            return Ok(Err(format!("The server {address} does not list its replicas: {}", errors::text(error))));
        }

        let values = Answer::Values(values).read()?;
        let [server, replication, nodes] = [0, 1, 2].map(|at| values.get(at).and_then(text).unwrap_or_default());
        if let Some(run) = Run::read(&server, &replication) {
            self.runs().meet(address, run);
        }
        let found = Position::parse(&replication).zip(Shard::parse(&nodes, address));
        Ok(found.ok_or_else(|| format!("The server {address} does not report its replicas or its replication offset")))
    }

    /// Creates the link to one replica, with the primary's login.
    fn replica(&self, primary: &Primary, host: &str, port: u16) -> Replica {
        let endpoint = primary.endpoint.at(host.to_owned(), port);
        // The restart of a replica loses nothing, so it must not count as a changed server.
        let runs = Arc::default();
        let heartbeats = Arc::clone(&self.topology_builder.heartbeats);
        let link = Link::new(
            endpoint,
            Role::Any,
            self.topology_builder.timeouts.reads,
            Arc::clone(&self.counters),
            runs,
            heartbeats,
        );
        Replica::new(link)
    }
}
