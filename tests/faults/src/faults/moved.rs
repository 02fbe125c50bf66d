//! The address of PostgreSQL moves to a lagging standby and back.
//! Connections made to the standby stay open when the address returns.

use super::account::Account;
use super::play::Play;
use super::proxy::Proxy;
use super::server::{Running, Server};
use super::{Case, Scene, nothing};
use crate::Fallible;
use leasehold_services::{Postgres, PostgresConfig};
use rand::RngExt;

/// The cases of this module.
pub const CASES: &[Case] = &[Case {
    fault: "address moved to a replica",
    target: "postgres",
    promise: "the standby is never read; nothing acknowledged is lost",
    obstacle: nothing,
    scene: || Ok(Box::new(Moved::new()?)),
}];

struct Moved {
    primary: Server,
    standby: Postgres,
}

impl Moved {
    fn new() -> Fallible<Self> {
        let mut primary = Server::postgres(None)?;
        let Running::Postgres(server) = primary.running() else { return Err("not on PostgreSQL".into()) };
        let settings = vec![("log_statement".to_owned(), "'all'".to_owned())];
        let config =
            PostgresConfig { durable: true, standby_of: Some(server.url()), settings, ..PostgresConfig::default() };
        Ok(Self { primary, standby: Postgres::start(&config)? })
    }
}

impl Scene for Moved {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.primary.store();
        let address = Proxy::to(self.primary.port())?;
        let mut play = Play::begin(seed, &store.through(address.port()))?;
        self.standby.sql("SELECT pg_wal_replay_pause()")?;
        let (logged, lag) = (self.standby.log().len(), play.draw(50, 300));
        play.pass(lag)?;
        address.redirect(self.standby.port());
        address.cut();
        // Some rounds outlast the node's lease.
        let away = if play.rng.random_ratio(1, 4) { play.draw(3_000, 3_500) } else { play.draw(300, 900) };
        play.pass(away)?;
        address.redirect(self.primary.port());
        play.served_again()?;
        self.standby.sql("SELECT pg_wal_replay_resume()")?;
        let log = self.standby.log().split_off(logged);
        play.count("connections to the standby given up", log.matches("pg_is_in_recovery").count() as u64);
        let mut account = play.settle(&store)?;
        // The store qualifies every table with its quoted schema.
        let used = log.lines().find(|line| line.contains("\"."));
        account.problems.extend(used.map(|line| format!("the standby was used: {line}")));
        Ok(account)
    }
}
