//! Finds an ask that would wait for ever, because its target is itself waiting for that ask to end.
//!
//! An actor runs one call at a time. So if A [asks](crate::apps::live) B, and B asks A while handling that call,
//! neither can continue.
//!
//! To detect this, an ask from a method or hook carries a *chain*: the asks that are waiting for it, the nearest first.
//! The ask is refused if the target's running call has made one of them, and still waits for the reply. In the example,
//! B's ask fails.

use super::target::Target;
use crate::cluster::protocol::WaitingAsk;
use std::sync::Arc;

/// The most asks of a chain that travel to another node. A longer cycle ends with a timeout.
const SENT_MAX: usize = 64;

/// The asks that wait for a call.
#[derive(Clone, Default)]
pub(super) struct Chain(Option<Arc<Link>>);

struct Link {
    asker: Target,
    /// The asker's epoch and its node's number for the ask, which together identify it.
    epoch: u64,
    number: u64,
    rest: Chain,
}

impl Chain {
    pub const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    fn links(&self) -> impl Iterator<Item = &Link> {
        std::iter::successors(self.0.as_deref(), |link| link.rest.0.as_deref())
    }

    pub fn encode(&self) -> Vec<WaitingAsk> {
        let encode = |Link { asker, epoch, number, .. }: &Link| WaitingAsk {
            kind: asker.kind.to_string(),
            key: asker.key.to_string(),
            epoch: *epoch,
            number: *number,
        };
        self.links().take(SENT_MAX).map(encode).collect()
    }

    pub fn received(asks: Vec<WaitingAsk>) -> Self {
        asks.into_iter().rfold(Self(None), |rest, WaitingAsk { kind, key, epoch, number }| {
            Self(Some(Arc::new(Link { asker: Target::new(&kind, &key), epoch, number, rest })))
        })
    }
}

/// The asks that an actor's running call waits for, and those that wait for that call.
#[derive(Default)]
pub(super) struct Waits {
    pub chain: Chain,
    /// The numbers of its asks that have no reply yet.
    asks: Vec<u64>,
}

impl Waits {
    /// Records an ask of the running call, and returns the chain that its message carries.
    pub fn begin(&mut self, asker: Target, epoch: u64, number: u64) -> Chain {
        self.asks.push(number);
        Chain(Some(Arc::new(Link { asker, epoch, number, rest: self.chain.clone() })))
    }

    /// Forgets an ask that has its reply, or was dropped.
    pub fn end(&mut self, number: u64) {
        self.asks.retain(|ask| *ask != number);
    }

    /// Names the cycle, as in `a/1 -> b/2 -> a/1`, if an ask with this chain would close one.
    pub fn cycle(&self, target: &Target, epoch: u64, chain: &Chain) -> Option<String> {
        if self.asks.is_empty() {
            return None;
        }
        let is_waiting = |link: &Link| link.asker == *target && link.epoch == epoch && self.asks.contains(&link.number);

        let length = chain.links().position(is_waiting)? + 1;
        Some(chain.links().take(length).fold(target.to_string(), |text, link| format!("{} -> {text}", link.asker)))
    }
}
