//! `bench subscribe`: a drain beside subscribers, and a subscriber over HTTP that keeps dying.
//!
//! Each death closes the connection and loses all state but the text of a cursor, which was saved some events earlier.
//! The bench fails unless the saved events equal the stored logs.

use super::options::Subscribing;
use super::rig::{Rig, rate};
use super::{BenchResult, machine, stores};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{EventCursor, EventItem, EventKey, EventStream, Events, Notice, Subscribe};
use leasehold_http::HttpOptions;
use leasehold_tests::checker::log::undelivered;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const WORKERS: u32 = 256;

/// Far more than an event takes to arrive.
const MOST: Duration = Duration::from_secs(60);

/// Runs the bench.
pub(super) async fn run(args: &Subscribing) -> BenchResult<()> {
    let (place, count) = (stores::open(&args.common)?, args.executions);
    if count < args.kills.max(1) {
        return Err("--executions must be at least 1 and at least --kills".into());
    }
    let mut report = args.common.report("subscribe");
    report.note(&place.settings().await?);
    report.note(&format!("load {}", machine::load()));
    let mut rates = Vec::new();
    for subscribers in [0, args.subscribers] {
        let rig = Rig::fresh(&*place).await?;
        rig.submit_in_bulk(count).await?;
        let mut readers = Vec::new();
        for _ in 0..subscribers {
            readers.push(tokio::spawn(read_ends(rig.node.client().events(Subscribe::default()).await?, count)));
        }
        rates.push(rig.drain(count, WORKERS).await?);
        for reader in readers {
            reader.await??;
        }
        rig.remove().await?;
    }

    let rig = Rig::fresh(&*place).await?;
    let received = survive(&rig, count, args.kills).await?;
    let began = rig.elapsed();
    read_ends(rig.node.client().events(Subscribe::after(EventCursor::START)).await?, count).await?;
    let catch_up = rate(received, rig.elapsed().saturating_sub(began));
    rig.remove().await?;

    let parameters =
        [("executions", json!(count)), ("subscribers", json!(args.subscribers)), ("kills", json!(args.kills))];
    report.add("drain_alone", rates[0], "1/s", &parameters);
    report.add("drain_subscribed_by_alone", rates[1] / rates[0], "ratio", &parameters);
    report.add("catch_up", catch_up, "1/s", &parameters);
    report.add("events_verified", received as f64, "events", &parameters);
    report.print();
    Ok(())
}

async fn read_ends(mut events: EventStream, mut left: usize) -> BenchResult<()> {
    while left > 0 {
        let event = timeout(MOST, events.next()).await?.ok_or("the events ended")??;
        left -= usize::from(matches!(event.notice, Notice::Completed { .. }));
    }
    Ok(())
}

/// Runs executions beside a dying subscriber. Returns the number of events that it has received.
async fn survive(rig: &Rig, count: usize, kills: usize) -> BenchResult<usize> {
    let (engine, listener) = (rig.node.engine(), tokio::net::TcpListener::bind("127.0.0.1:0").await?);
    let remote = HttpEngine::new(Client::new(&format!("http://{}", listener.local_addr()?), None)?);
    let partitions = engine.env().options.partitions;
    let router = leasehold_http::router(Arc::new(engine.clone()), HttpOptions::new(partitions, rig.entropy.clone()));
    let server = tokio::spawn(leasehold_http::serve(listener, router, std::future::pending()));
    let (mut saved, mut received) =
        (rig.node.client().events(Subscribe::default()).await?.cursor().to_string(), Vec::new());
    // Rounds keep the writers at work throughout the deaths.
    let rounds = (kills / 10).max(1);
    for round in 0..rounds {
        let share = |total: usize| total * (round + 1) / rounds - total * round / rounds;
        rig.submit_in_bulk(share(count)).await?;
        let dying = async {
            for _ in 0..share(kills) {
                let lifetime = 3 * share(count) / share(kills);
                live(&remote, &mut saved, &mut received, lifetime, rig.entropy.next_u64() as usize % 3).await?;
            }
            BenchResult::Ok(())
        };
        tokio::try_join!(rig.drain(share(count), WORKERS), dying)?;
    }
    let mut rest = remote.subscribe_events(Subscribe::after(saved.parse()?)).await?;
    loop {
        match rest.next().await.ok_or("the events ended")?? {
            EventItem::Event(event) => received.push(event.id),
            EventItem::Checkpoint { caught_up: true, .. } => break,
            EventItem::Checkpoint { .. } => {}
        }
    }
    server.abort();
    let total = received.len();
    undelivered(&*rig.backend, partitions, None, received).await?.map_or(Ok(total), |difference| Err(difference.into()))
}

/// Reads so many events, and saves all but the last `unsaved`.
async fn live(
    remote: &HttpEngine,
    saved: &mut String,
    received: &mut Vec<EventKey>,
    lifetime: usize,
    unsaved: usize,
) -> BenchResult<()> {
    let mut events = EventStream::new(remote.subscribe_events(Subscribe::after(saved.parse()?)).await?).await?;
    for left in (0..lifetime).rev() {
        let event = timeout(MOST, events.next()).await?.ok_or("the events ended")??;
        received.extend((left >= unsaved).then_some(event.id));
        if left == unsaved {
            *saved = events.cursor().to_string();
        }
    }
    Ok(())
}
