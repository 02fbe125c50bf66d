//! Finds the primary through Sentinels.
//!
//! Redis Sentinels monitor a primary and promote a replica when it fails, so the primary's address can change. The
//! Sentinel that last named a working primary is queried first. A Sentinel's answer may be out of date, so a server is
//! accepted only if it also reports that it is a primary.

use super::link::{Link, Role};
use super::topology::{Channel, Primary, Topology, TopologyBuilder};
use super::{PipelineError, error_of};
use crate::{errors, values};
use redis::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The configured Sentinels.
pub(super) struct Sentinels {
    /// The primary's name.
    name: String,
    /// One link for each Sentinel and each login that it may accept.
    links: Vec<Vec<Link>>,
    /// The Sentinel to ask first.
    next: AtomicUsize,
    /// The login that was accepted last.
    login: AtomicUsize,
}

impl Sentinels {
    /// Returns the Sentinels of the store's address, or `None` if it names none.
    pub(super) fn of(topology_builder: &TopologyBuilder) -> Option<Self> {
        let sentinel = topology_builder.address.sentinel.as_ref()?;
        let link = |endpoint| topology_builder.link(endpoint, Role::Sentinel, topology_builder.timeouts.reads);
        let links =
            topology_builder.address.seeds.iter().map(|seed| sentinel.logins(seed).into_iter().map(link).collect());
        Some(Self { name: sentinel.name.clone(), links: links.collect(), next: 0.into(), login: 0.into() })
    }

    /// Asks each Sentinel in turn, and returns the first working primary. If `before` has that server, its open
    /// connections are reused.
    pub(super) async fn primary(
        &self,
        topology_builder: &TopologyBuilder,
        before: &Topology,
    ) -> Result<Arc<Primary>, PipelineError> {
        let mut failure = PipelineError::Unreached("no Sentinel responded".to_owned());
        for _ in &self.links {
            // Advances first, so that a caller that gives up does not begin with a silent Sentinel again.
            let at = self.next.fetch_add(1, Relaxed) % self.links.len();
            let found = async {
                let (host, port) = self.query(&self.links[at]).await?;
                let primary = topology_builder.primary(&topology_builder.address.seeds[0].at(host, port), before);
                // A new connection fails if the server is a replica.
                primary.send(Channel::Reads, [&redis::cmd("PING")]).await.map(|_| primary)
            };
            match found.await {
                Ok(primary) => {
                    self.next.store(at, Relaxed);
                    return Ok(primary);
                }
                Err(error) => failure = failure.or(error),
            }
        }
        Err(failure)
    }

    /// Asks one Sentinel for the primary's address. If it rejects the login, tries the other one and remembers that.
    async fn query(&self, logins: &[Link]) -> Result<(String, u16), PipelineError> {
        let name = &self.name;
        let query = redis::pipe().cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name).clone();
        let mut answers = logins[self.login.load(Relaxed) % logins.len()].send(&query).await;
        if logins.len() > 1 && matches!(answers, Err(PipelineError::Denied(_))) {
            answers = logins[(self.login.fetch_add(1, Relaxed) + 1) % logins.len()].send(&query).await;
        }
        let answer = match answers {
            Err(PipelineError::Denied(text)) => {
                return Err(PipelineError::Denied(format!(
                    "{text} Set sentinel_password if the Sentinel has its own password."
                )));
            }
            other => other?.pop().unwrap_or(Value::Nil),
        };
        host_and_port(&answer).ok_or_else(|| {
            let why = error_of(&answer).map_or_else(|| "it does not monitor that name".to_owned(), errors::text);
            PipelineError::Denied(format!(
                "A Sentinel could not find the primary {name:?}: {why}. Set `sentinel` to a name that `SENTINEL \
                 MASTERS` lists."
            ))
        })
    }

    pub(super) async fn close(&self) {
        for logins in &self.links {
            for link in logins {
                link.close().await;
            }
        }
    }
}

fn host_and_port(answer: &Value) -> Option<(String, u16)> {
    let Value::Array(parts) = answer else { return None };
    Some((values::text(parts.first()?)?, values::text(parts.get(1)?)?.parse().ok()?))
}
