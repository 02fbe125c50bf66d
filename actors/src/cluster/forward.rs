//! Forwards commands and queries to the node that owns their partition. While a partition has no reachable owner,
//! callers wait for a limited time.
//!
//! A command is sent again only if it was certainly not decided. Otherwise its caller gets `outcome_unknown`.
//!
//! This lets any node accept any request. The owner is looked up in the cached
//! [`Directory`](super::directory::Directory), unless the router has a local route to the partition's actor.

use super::peer::{Peer, unanswered};
use super::timeouts::StoreTimeout;
use super::{Cluster, caused};
use crate::env::Env;
use crate::supervision::Role;
use crate::write::messages::Submit;
use crate::write::router::{Router, unserved};
use bytes::Bytes;
use futures::future::{join, join_all};
use leasehold_backend::Owner;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::Command;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use leasehold_core::wire::{Commands, Outcome};
use leasehold_link::{Channel, Failure};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::futures::Notified;

/// The longest that a caller waits for an owner. It covers the previous owner's last commits and the takeover.
const HOLD: StoreTimeout = StoreTimeout { min: Duration::from_secs(2), calls: 12 };
/// The most callers that wait at once.
const HELD_MAX: usize = 10_000;
/// A waiting caller tries again after this long, even if the directory has not changed.
const RETRY_EVERY: Duration = Duration::from_millis(100);
/// The encoded bytes after which a request takes no more commands.
const REQUEST_BYTES: usize = 8 << 20;
/// The difference that the clocks of two nodes may have. A forwarded deadline is extended by this much.
const TOLERANCE_MS: u64 = 1000;

/// One caller's wait for an owner. From the first wait until it is dropped, it counts toward [`HELD_MAX`].
pub(super) struct Holding<'a> {
    cluster: &'a Cluster,
    env: &'a Env,
    /// The monotonic end of the wait, once it has begun.
    until: Option<Duration>,
}

impl<'a> Holding<'a> {
    pub const fn new(cluster: &'a Cluster, env: &'a Env) -> Self {
        Self { cluster, env, until: None }
    }

    /// Waits until the directory changes or a retry is due. Returns false if the caller has waited too long, or too
    /// many are waiting.
    pub async fn wait(&mut self, changed: Notified<'_>, partition: Partition) -> bool {
        let now = self.env.clock.monotonic();
        let is_crowded = self.until.is_none() && self.cluster.held.fetch_add(1, Ordering::Relaxed) >= HELD_MAX;
        if now >= *self.until.get_or_insert_with(|| now + HOLD.current(self.env)) || is_crowded {
            return false;
        }
        tokio::select! {
            biased;
            () = changed => {}
            () = self.env.clock.sleep(RETRY_EVERY) => {
                // The recorded owner is reachable but did not serve the partition, so the directory may be stale.
                if self.cluster.reachable_owner(partition).is_some() {
                    self.cluster.refresh_owners();
                }
            }
        }
        true
    }
}

impl Drop for Holding<'_> {
    fn drop(&mut self) {
        self.cluster.held.fetch_sub(usize::from(self.until.is_some()), Ordering::Relaxed);
    }
}

/// Sends an error to the caller of each command.
fn fail(submits: Vec<Submit>, error: impl Fn(&Command) -> EngineError) {
    for submit in submits {
        drop(submit.port.send(Err(error(&submit.command))));
    }
}

/// Returns the number of leading commands that one request takes. It is at least one, and all have the same
/// [causing commit](caused), if any.
fn count_for_request(submits: &[Submit]) -> usize {
    let mut bytes = 0;
    let leaves_room = |submit: &&Submit| {
        // An encoding error is reported later, when `exchange` encodes the request.
        bytes +=
            leasehold_protocol::encode_commands(TimestampMs(0), &[&submit.command]).map_or(0, |encoded| encoded.len());
        bytes < REQUEST_BYTES
    };
    let of_one_cause = submits.iter().take_while(|submit| submit.cause == submits[0].cause).count();
    // The first command always goes. Each one that leaves room lets one more follow.
    1 + submits[..of_one_cause - 1].iter().take_while(leaves_room).count()
}

impl Router {
    /// Routes commands again that an actor has returned undecided, because it has stopped or is handing its partition
    /// over. Their permits belong to that actor, so they are released.
    pub(crate) fn pass_on(&self, mut submits: Vec<Submit>) {
        for submit in &mut submits {
            submit.permit = None;
        }
        let router = self.clone();
        self.env().tasks.spawn(Role::Request, async move { router.carry(submits).await });
    }

    /// Routes commands to their owners. On return, each has been answered or handed to a local actor.
    pub(crate) async fn carry(&self, mut undecided: Vec<Submit>) {
        let env = self.env();
        if let Some(cluster) = env.cluster.as_deref() {
            let mut holding = Holding::new(cluster, env);
            loop {
                // Subscribe first, so that a change of owner during the attempt is not missed.
                let changed = cluster.changed.notified();
                undecided = self.carry_once(cluster, undecided).await;
                let Some(first) = undecided.first() else { return };
                if !holding.wait(changed, self.partition_of(&first.command)).await {
                    break;
                }
            }
        }
        fail(undecided, |command| unserved(self.partition_of(command)));
    }

    /// Tries once to route each command. Returns those that were certainly not decided.
    async fn carry_once(&self, cluster: &Cluster, submits: Vec<Submit>) -> Vec<Submit> {
        let mut local = BTreeMap::<_, Vec<_>>::new();
        let mut remote = BTreeMap::new();
        let mut undecided = Vec::new();
        for submit in submits {
            let partition = self.partition_of(&submit.command);
            if self.routes().get(partition).is_some() {
                local.entry(partition).or_default().push(submit);
            } else if let Some(peer) = cluster.reachable_owner(partition) {
                remote.entry(peer.node).or_insert_with(|| (peer, Vec::new())).1.push(submit);
            } else {
                undecided.push(submit);
            }
        }

        let local = join_all(local.into_values().map(|submits| self.deliver(submits)));
        let remote = join_all(remote.into_values().map(|(peer, submits)| self.forward(cluster, peer, submits)));
        let (local, remote) = join(local, remote).await;
        undecided.extend(local.into_iter().chain(remote).flatten());
        undecided
    }

    /// Gives the commands of one partition to its actor on this node. Returns them if it has gone.
    async fn deliver(&self, mut submits: Vec<Submit>) -> Vec<Submit> {
        let commands: Vec<_> = submits.iter().map(|submit| &submit.command).collect();
        // `clear` admits the commands: it returns the partition's actor and one permit for all of them.
        match self.clear(commands[0], commands.into_iter()).await {
            Ok(Some((handle, permit))) => {
                submits[0].permit = permit;
                let mut returned = handle.hand(submits).err().unwrap_or_default();
                for submit in &mut returned {
                    submit.permit = None;
                }
                returned
            }
            Ok(None) => submits,
            Err(error) => {
                fail(submits, |_| error.clone());
                Vec::new()
            }
        }
    }

    /// Sends commands to a peer, in requests of bounded size. Returns those that it has not decided.
    async fn forward(&self, cluster: &Cluster, peer: Arc<Peer>, mut submits: Vec<Submit>) -> Vec<Submit> {
        let mut undecided = Vec::new();
        while !submits.is_empty() {
            let rest = submits.split_off(count_for_request(&submits));
            undecided.extend(self.exchange(cluster, &peer, std::mem::replace(&mut submits, rest)).await);
        }
        undecided
    }

    /// Sends one request and passes the outcomes to the callers. Returns the commands that are safe to send again.
    async fn exchange(&self, cluster: &Cluster, peer: &Peer, mut submits: Vec<Submit>) -> Vec<Submit> {
        let env = self.env();
        let sent = self.env().clock.monotonic();
        let op = submits[0].command.name();
        let time_left = submits[0].deadline.saturating_sub(sent);
        let commands: Vec<_> = submits.iter().map(|submit| &submit.command).collect();
        // Renewals use the control connection, so that large payloads on the data connection cannot delay them.
        let renews = commands.iter().all(|command| matches!(command, Command::RenewLease(_)));
        let deadline = env.time.now().plus(time_left.as_millis() as u64);
        let request = leasehold_protocol::encode_commands(deadline, &commands)
            .and_then(|body| caused::request(body, submits[0].cause.as_deref()));

        // Send the request, and wait for one outcome for each command.
        let answer = match request {
            Ok((route, body)) => tokio::select! {
                biased;
                answer = peer.link.call(if renews { Channel::Control } else { Channel::Data }, route, body) => answer,
                () = env.clock.sleep(time_left + Duration::from_millis(TOLERANCE_MS)) => {
                    Err(Failure::Broken("the forwarded request timed out".to_owned()))
                }
            },
            Err(error) => Err(Failure::Refused(error.to_string())),
        };
        let outcomes = answer.and_then(|answer| match leasehold_protocol::decode_outcomes(&answer) {
            Ok(outcomes) if outcomes.len() == submits.len() => Ok(outcomes),
            other => Err(Failure::Broken(format!("could not decode the other node's response: {:?}", other.err()))),
        });

        // Record the result in the metrics.
        let result = match &outcomes {
            Ok(outcomes) if outcomes.iter().all(|outcome| matches!(outcome, Outcome::Elsewhere(_))) => "moved",
            Ok(_) => "answered",
            Err(Failure::Broken(_)) => "unknown",
            Err(_) => "unsent",
        };
        cluster.meters.lock().forwarded(op, result, submits.len(), env.clock.monotonic().saturating_sub(sent));

        // Answer the callers. Only the commands that may be sent again remain in `submits`.
        match outcomes {
            Ok(outcomes) => {
                for (submit, outcome) in std::mem::take(&mut submits).into_iter().zip(outcomes) {
                    match outcome {
                        Outcome::Decided(reply) => drop(submit.port.send(Ok(reply))),
                        Outcome::Failed(error) => drop(submit.port.send(Err(error))),
                        // The peer does not serve the partition. It may name the current owner.
                        Outcome::Elsewhere(owner) => {
                            let partition = self.partition_of(&submit.command);
                            cluster.learn(owner.map(|(node, epoch)| Owner { partition, node, epoch }));
                            submits.push(submit);
                        }
                    }
                }
            }
            // The request never left this node, so all commands can be sent again.
            Err(Failure::Unsent(_)) => {}
            Err(Failure::Broken(cause)) => {
                tracing::debug!(node = %peer.node, cause, "forwarded commands got no answer");
                fail(std::mem::take(&mut submits), |command| EngineError::OutcomeUnknown { op: command.name() });
            }
            Err(failure) => fail(std::mem::take(&mut submits), |_| unanswered(failure.clone())),
        }
        submits
    }

    /// Decides the commands of a peer whose partitions are here, and encodes the outcomes.
    pub(super) async fn decide_forwarded(&self, cluster: &Cluster, request: Commands) -> EngineResult<Bytes> {
        let env = self.env();
        let time_left = Duration::from_millis(request.deadline.plus(TOLERANCE_MS).since(env.time.now()));

        // `None` keeps the position of a command that is decided here. Its reply is filled in below.
        let mut outcomes = Vec::with_capacity(request.commands.len());
        let mut local = Vec::new();
        for command in request.commands {
            let partition = self.partition_of(&command);
            outcomes.push(if time_left.is_zero() {
                // The sender's deadline has passed.
                Some(Outcome::Failed(unserved(partition)))
            } else if self.routes().get(partition).is_none() {
                Some(Outcome::Elsewhere(cluster.directory().owners.get(&partition).map(|at| (at.node, at.epoch))))
            } else {
                // `false` means that the command's ids may already exist, because a retry may have overtaken it.
                local.push((command, false));
                None
            });
        }

        let deadline = env.clock.monotonic() + time_left.min(env.options.command_deadline);
        let replies = self.submit_bulk_by(local, Some(deadline)).await;
        let mut replies = replies.into_iter().map(|reply| reply.map_or_else(Outcome::Failed, Outcome::Decided));
        leasehold_protocol::encode_outcomes(
            &outcomes.into_iter().filter_map(|one| one.or_else(|| replies.next())).collect::<Vec<_>>(),
        )
    }

    /// Runs a repeatable request at the owner of a partition, and again at the next owner after a move.
    ///
    /// `ask` gets the owning peer, or `None` for this node. Without a cluster it runs once, here.
    pub(crate) async fn at_owner<T, F: Future<Output = EngineResult<T>>>(
        &self,
        partition: Partition,
        ask: impl Fn(Option<Arc<Peer>>) -> F,
    ) -> EngineResult<T> {
        let env = self.env();
        let Some(cluster) = env.cluster.as_deref().filter(|_| env.options.partitions.contains(partition)) else {
            return ask(None).await;
        };

        let mut holding = Holding::new(cluster, env);
        loop {
            let changed = cluster.changed.notified();
            let began = env.clock.monotonic();
            // `Some(None)` is this node, and `None` means that no owner is reachable.
            let target =
                self.routes().get(partition).map(|_| None).or_else(|| cluster.reachable_owner(partition).map(Some));
            if let Some(peer) = target {
                match ask(peer).await {
                    Err(error) if Peer::is_routing_error(&error) => {}
                    answer => return answer,
                }
            }

            if env.clock.monotonic() > began + HOLD.current(env) {
                // A long-running request, such as a watch, was served until now. It gets a new time limit.
                holding = Holding::new(cluster, env);
            } else if let Some(until) = &mut holding.until {
                // Time spent in the request does not count as waiting for an owner.
                *until += env.clock.monotonic().saturating_sub(began);
            }
            if !holding.wait(changed, partition).await {
                return Err(unserved(partition));
            }
        }
    }

    /// Returns the peer that serves a partition, if this node does not.
    pub(crate) fn peer_of(&self, partition: Partition) -> Option<Arc<Peer>> {
        self.env().cluster.as_ref().filter(|_| self.routes().get(partition).is_none())?.reachable_owner(partition)
    }
}
