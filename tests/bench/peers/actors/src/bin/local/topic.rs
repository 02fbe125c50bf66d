//! One publisher and 1,000 subscribers, each in its own task. The figure is the items received per second by all.

use actors::{Outcome, check};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Barrier, broadcast};

pub const SUBSCRIBERS: usize = 1000;

/// The publisher waits for all subscribers after so many items, so that none falls behind and loses one.
const BURST: u64 = 100;
const BURSTS: u64 = 50;

pub trait Subscriber: Send + 'static {
    fn next(&mut self) -> impl Future<Output = Outcome<u64>> + Send;
}

pub async fn measure<F: Future<Output = Outcome<()>>>(
    subscribers: Vec<impl Subscriber>,
    publish: impl Fn(Range<u64>) -> F,
) -> Outcome<()> {
    let bursts = || (0..BURSTS).map(|burst| burst * BURST..(burst + 1) * BURST);
    let burst_end = Arc::new(Barrier::new(subscribers.len() + 1));
    let mut readers = tokio::task::JoinSet::<Outcome<()>>::new();
    for mut subscriber in subscribers {
        let burst_end = burst_end.clone();
        readers.spawn(async move {
            for burst in bursts() {
                for expected in burst {
                    check(subscriber.next().await?, expected)?;
                }
                burst_end.wait().await;
            }
            std::future::pending().await
        });
    }

    let began = Instant::now();
    for burst in bursts() {
        publish(burst).await?;
        tokio::select! {
            _ = burst_end.wait() => {}
            Some(failed) = readers.join_next() => return failed?,
        }
    }
    println!("figure topic {}", (BURSTS * BURST) as f64 * readers.len() as f64 / began.elapsed().as_secs_f64());
    Ok(())
}

impl Subscriber for broadcast::Receiver<u64> {
    async fn next(&mut self) -> Outcome<u64> {
        Ok(self.recv().await?)
    }
}

pub async fn with_broadcast() -> Outcome<()> {
    let sender = broadcast::Sender::new(1024);
    let subscribers = (0..SUBSCRIBERS).map(|_| sender.subscribe()).collect();
    let sender = &sender;
    measure(subscribers, |mut items| async move { Ok(items.try_for_each(|item| sender.send(item).map(drop))?) }).await
}
