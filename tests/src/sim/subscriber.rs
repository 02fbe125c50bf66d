//! A subscriber that dies now and then and follows the log through every life of the node.

use super::cluster::Door;
use super::world::World;
use crate::checker::log::undelivered;
use leasehold_contract::{EngineResult, EventCursor, EventFamily, EventItem, EventKey, Events, Subscribe};
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;

/// The steps of a program that one subscription lasts at most.
const LIFETIME: u32 = 61;

/// The task of one subscription. It yields nothing if its process dies.
type Reader = JoinHandle<Option<EngineResult<()>>>;

pub(super) struct Subscriber {
    args: Subscribe,
    received: Vec<EventKey>,
    running: Option<(Reader, Receiver<EventItem>)>,
    age: u32,
    lifetime: u32,
}

impl Subscriber {
    pub fn new(seed: u64) -> Self {
        // One family reads few partitions, so it spends more time on pushed entries.
        let family = (!seed.is_multiple_of(4)).then_some(EventFamily::Lease);
        Self {
            args: Subscribe { family, ..Subscribe::after(EventCursor::START) },
            received: Vec::new(),
            running: None,
            age: 0,
            lifetime: LIFETIME,
        }
    }

    /// Returns a subscriber of everything that subscribes again only if its subscription ends.
    pub fn lasting() -> Self {
        Self { lifetime: u32::MAX, ..Self::new(0) }
    }

    /// Takes what has arrived, and subscribes again if the subscription has ended.
    pub fn step(&mut self, world: &World) {
        self.age += 1;
        for item in self.running.iter().flat_map(|(_, items)| items.try_iter()) {
            item.advance(&mut self.args.cursor);
            if let EventItem::Event(event) = item {
                self.received.push(event.id);
            }
        }
        if let Some((task, _)) = self.running.take_if(|(task, _)| task.is_finished() || self.age > self.lifetime) {
            task.abort();
        }
        if let (None, Some(door)) = (&self.running, world.door()) {
            let (sender, items) = channel();
            (self.running, self.age) = (Some((tokio::spawn(forward(door, self.args.clone(), sender)), items)), 0);
        }
    }

    /// Returns the first difference between the log and what was received, once all faults have ended.
    pub async fn judge(mut self, world: &mut World) -> Option<String> {
        for _ in 0..2 {
            self.age = 0;
            world.advance(1000).await;
            self.step(world);
        }
        undelivered(&world.inspector(), world.partitions(), self.args.family, self.received)
            .await
            .expect("nothing goes wrong here")
    }
}

async fn forward(door: Door, args: Subscribe, sender: Sender<EventItem>) -> Option<EngineResult<()>> {
    let forward = async {
        let mut feed = door.engine.subscribe_events(args).await?;
        while feed.next().await.transpose()?.is_some_and(|item| sender.send(item).is_ok()) {}
        Ok(())
    };
    door.stand(forward).await
}
