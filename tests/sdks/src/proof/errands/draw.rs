//! Draws the errands of a program from its seed.

use super::{Deed, Errand, Mishap, Way, limits};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The actors of a program. Few make cycles likely.
const ACTORS: [&str; 3] = ["a", "b", "c"];

/// The key of its ordered tasks.
const ORDERED: &str = "o";

struct Draw {
    chance: StdRng,
    names: usize,
}

/// Returns the errands that a client sends, in order, and the kind of the size among them.
pub fn errands(seed: u64) -> (Vec<Errand>, Option<&'static str>) {
    if let Some((errand, kind)) = limits::errand(seed) {
        return (vec![errand], Some(kind));
    }
    // The handler of this seed draws other numbers.
    let mut draw = Draw { chance: StdRng::seed_from_u64(!seed), names: 0 };
    let errands = match draw.chance.random_range(0..100) {
        0..14 => draw.circle(),
        14..30 => (0..2).map(|_| draw.told()).collect(),
        30..40 => draw.queue(),
        40..46 => vec![draw.chain()],
        _ => Vec::new(),
    };
    (errands, None)
}

impl Draw {
    fn percent(&mut self, share: u32) -> bool {
        self.chance.random_ratio(share, 100)
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.chance.random_range(0..among.len())]
    }

    fn errand(&mut self, way: Way, key: &str) -> Errand {
        self.names += 1;
        Errand { name: format!("e{}", self.names), way, key: key.to_owned(), ..Errand::default() }
    }

    /// Returns told methods of which each asks the next one's actor, and at times a backlog behind them.
    fn circle(&mut self) -> Vec<Errand> {
        let keys = &ACTORS[..self.pick(&[2, 2, 3])];
        let mut errands = Vec::new();
        for place in 0..keys.len() + self.pick(&[0, 1, 2]) {
            let [key, next] = [place, place + 1].map(|place| keys[place % keys.len()]);
            let mut errand = self.errand(Way::Tell, key);
            errand.reads_now = self.percent(15);
            if self.percent(25) {
                // A yield undoes it if it has completed.
                let other = self.other_than(&[key]);
                errand.deeds.push(self.ask(key, other));
            }
            errand.deeds.push(self.ask(key, next));
            errands.push(errand);
        }
        errands
    }

    fn other_than(&mut self, keys: &[&str]) -> &'static str {
        self.pick(&ACTORS.into_iter().filter(|key| !keys.contains(key)).collect::<Vec<_>>())
    }

    /// Returns an ask. It never leads back to its asker, because no order of the messages could let that end.
    fn ask(&mut self, asker: &str, key: &str) -> Deed {
        let mut errand = self.errand(Way::Ask, key);
        if self.percent(25) {
            let (way, third) = (self.pick(&[Way::Ask, Way::Post]), self.other_than(&[asker, key]));
            errand.deeds.push(Deed::Send(self.errand(way, third)));
        }
        errand.mishap = self.percent(6).then_some(Mishap::Fails);
        Deed::Send(errand)
    }

    /// Returns a told method with any deed and any mishap.
    fn told(&mut self) -> Errand {
        let key = self.pick(&ACTORS[..2]);
        let mut errand = self.errand(Way::Tell, key);
        errand.reads_now = self.percent(60);
        errand.mishap = self.percent(65).then(|| self.pick(&[Mishap::Fails, Mishap::Outlasts, Mishap::LosesLease]));
        let way = self.pick(&[Way::Post, Way::Reminder, Way::Period]);
        let to = if way == Way::Post { self.pick(&ACTORS) } else { key };
        let mut sent = self.errand(way, to);
        if self.percent(40) {
            let other = self.other_than(&[to]);
            sent.deeds.push(self.ask(to, other));
        }
        errand.deeds.push(Deed::Send(sent));
        errand
    }

    /// Returns two errands of one key, of which the first outlasts its timeout.
    fn queue(&mut self) -> Vec<Errand> {
        let (way, key) = self.pick(&[(Way::Ordered, ORDERED), (Way::Ordered, ORDERED), (Way::Tell, ACTORS[0])]);
        vec![Errand { mishap: Some(Mishap::Outlasts), ..self.errand(way, key) }, self.errand(way, key)]
    }

    fn chain(&mut self) -> Errand {
        let chain = Deed::Chain { pages: self.pick(&[2, 3, 5]), is_detached: true, pad: 0 };
        Errand { deeds: vec![chain], ..self.errand(Way::Task, "") }
    }
}
