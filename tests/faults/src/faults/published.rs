//! A publication for all tables appears under load, as change data capture creates it.

use super::account::Account;
use super::play::Play;
use super::server::Server;
use super::{Case, Scene, nothing};
use crate::Fallible;
use crate::rig::ledger::Entry;

/// The cases of this module.
pub const CASES: &[Case] = &[Case {
    fault: "tables published",
    target: "postgres",
    promise: "claims and completions go on; nothing acknowledged is lost",
    obstacle: nothing,
    scene: || Ok(Box::new(Published(Server::postgres(None)?))),
}];

struct Published(Server);

impl Scene for Published {
    fn round(&mut self, seed: u64) -> Fallible<Account> {
        let store = self.0.store();
        let mut play = Play::begin(seed, &store)?;
        self.0.sql("CREATE PUBLICATION everything FOR ALL TABLES")?;
        let (since, published) = (play.now(), play.draw(200, 800));
        play.pass(published)?;
        play.served_again()?;
        let went_on = play.answered(since, Entry::is_work_going_on);
        play.count("claims, ends and replays while published", went_on);
        // All work has to end while the publication exists.
        let account = play.settle(&store)?;
        self.0.sql("DROP PUBLICATION everything")?;
        Ok(account)
    }
}
