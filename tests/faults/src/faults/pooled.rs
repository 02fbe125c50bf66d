//! Puts PgBouncer in transaction mode before the server, without configuring the node for it. The pooler loses its
//! server connections under load.

use super::account::Account;
use super::play::Play;
use super::proxy::Proxy;
use super::server::Server;
use super::{Case, Scene, nothing};
use crate::Fallible;
use leasehold_services::{Pooler, StartupSettings};

/// The cases of this module.
pub const CASES: &[Case] = &[
    Case {
        fault: "pooler without a hint",
        target: "postgres, settings refused",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Pooled { server: Server::postgres(None)?, settings: StartupSettings::Refused })),
    },
    Case {
        fault: "pooler without a hint",
        target: "postgres, settings dropped",
        promise: PROMISE,
        obstacle: nothing,
        scene: || Ok(Box::new(Pooled { server: Server::postgres(None)?, settings: StartupSettings::Dropped })),
    },
];

const PROMISE: &str = "the pooler is detected; nothing acknowledged is lost";

struct Pooled {
    server: Server,
    settings: StartupSettings,
}

impl Scene for Pooled {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.server.store();
        let proxy = Proxy::to(self.server.port())?;
        let pooler = Pooler::start(proxy.port(), self.settings)?;
        let mut play = Play::begin(seed, &store.through(pooler.port()))?;
        for _ in 0..2 {
            let calm = play.draw(50, 400);
            play.pass(calm)?;
            proxy.cut();
            play.count("losses of the pooler's server connections", 1);
            play.served_again()?;
        }
        play.settle(&store)
    }
}
