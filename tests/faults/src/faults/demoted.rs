//! A primary outside a Cluster is replaced by its replica: behind one address, or by a Sentinel.

use super::account::Account;
use super::play::Play;
use super::proxy::Proxy;
use super::{Case, Scene, nothing};
use crate::Fallible;
use crate::rig::site::{Class, Store};
use leasehold_services::{Flavour, Redis, RedisConfig, Reply, SENTINEL_NAME};
use std::time::Duration;

/// The cases of this module.
pub const CASES: &[Case] = &[
    Case {
        fault: "primary demoted",
        target: "valkey behind one address",
        promise: PLANNED,
        obstacle: nothing,
        scene: || Ok(Box::new(Demoted(Flavour::Valkey))),
    },
    Case {
        fault: "primary demoted",
        target: "redis behind one address",
        promise: PLANNED,
        obstacle: nothing,
        scene: || Ok(Box::new(Demoted(Flavour::Redis))),
    },
    Case {
        fault: "sentinel failover",
        target: "valkey replicated",
        promise: REPLICATED,
        obstacle: nothing,
        scene: || Ok(Box::new(Watched(Flavour::Valkey))),
    },
    Case {
        fault: "sentinel failover",
        target: "redis replicated",
        promise: REPLICATED,
        obstacle: nothing,
        scene: || Ok(Box::new(Watched(Flavour::Redis))),
    },
];

const PLANNED: &str = "a planned FAILOVER: nothing acknowledged is lost";
const REPLICATED: &str = "class replicated(1): nothing acknowledged is lost";

/// The longest time that a promotion may take.
const PROMOTED_MAX: Duration = Duration::from_secs(60);

/// Starts a primary and its replica.
pub(crate) fn pair(flavour: Flavour) -> Fallible<(Redis, Redis)> {
    let config = RedisConfig { flavour, ..RedisConfig::default() };
    let (primary, replica) = (Redis::start(&config)?, Redis::start(&config)?);
    replica.follow(&primary)?;
    // The primary streams commands only after the replica's first acknowledgement.
    primary.command(&["SET", "linked", "1"])?;
    replica.follow(&primary)?;
    Ok((primary, replica))
}

fn store(url: String, class: Class) -> Store {
    Store::Redis { urls: vec![url], prefix: "f".to_owned(), class }
}

fn promoted(play: &mut Play, replica: &Redis) -> Fallible {
    play.count("failovers", 1);
    // A Sentinel closes all connections of the replica once, as it promotes it.
    let role = || replica.info("role").or_else(|_| replica.info("role"));
    play.until("a promoted replica", PROMOTED_MAX, |_| Ok(role()?.as_deref() == Some("master")))
}

/// The former primary keeps its connections open, and the address follows late.
struct Demoted(Flavour);

impl Scene for Demoted {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let (primary, replica) = pair(self.0)?;
        let address = Proxy::to(primary.port())?;
        let store = store(primary.url(), Class::Acknowledged).through(address.port());
        let mut play = Play::begin(seed, &store)?;
        primary.command(&["FAILOVER"])?;
        promoted(&mut play, &replica)?;
        let late = play.draw(0, 800);
        play.pass(late)?;
        address.redirect(replica.port());
        play.served_again()?;
        play.settle(&store)
    }
}

/// The primary is killed, and returns as a replica once the Sentinel has replaced it.
struct Watched(Flavour);

impl Scene for Watched {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let (mut primary, replica) = pair(self.0)?;
        let config = RedisConfig { flavour: self.0, sentinel_of: Some(primary.port()), ..RedisConfig::default() };
        let sentinel = Redis::start(&config)?;
        let store = store(format!("{}?sentinel={SENTINEL_NAME}", sentinel.url()), Class::Replicated);
        let mut play = Play::begin(seed, &store)?;
        play.until("a replica known to the Sentinel", PROMOTED_MAX, |_| {
            Ok(sentinel.command(&["SENTINEL", "REPLICAS", SENTINEL_NAME])? != Reply::List(Vec::new()))
        })?;
        let calm = play.draw(0, 300);
        play.pass(calm)?;
        primary.kill()?;
        // Set only now, so that a busy machine causes no failover of its own.
        sentinel.command(&[
            "SENTINEL",
            "SET",
            SENTINEL_NAME,
            "down-after-milliseconds",
            "1200",
            "failover-timeout",
            "5000",
        ])?;
        promoted(&mut play, &replica)?;
        sentinel.command(&["SENTINEL", "SET", SENTINEL_NAME, "down-after-milliseconds", "30000"])?;
        primary.configure(&[("replicaof", &format!("127.0.0.1 {}", replica.port()))])?;
        primary.restart()?;
        play.served_again()?;
        play.settle(&store)
    }
}
