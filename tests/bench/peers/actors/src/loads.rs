//! The loads that every actor library gets. Each checks the replies, and prints `figure NAME VALUE`.

use crate::{ARRIVED, Ask, CALLERS, Counter, Library, Outcome, Registry, Relay, check};
use std::time::{Duration, Instant};

const LOAD_TIME: Duration = Duration::from_millis(400);
const NEW_ACTORS: u64 = 50_000;
/// The number of actors among which the callers find theirs by key.
const NAMED_ACTORS: u64 = 160 * CALLERS;
const RING_ACTORS: u64 = 100;
/// The hops of one message around the ring.
const HOPS: u64 = 1000;

/// Every so many tells are followed by an ask, which keeps an unbounded mailbox from growing.
pub const TELLS_IN_A_ROW: u64 = 499;

/// Returns the argument of the loads with 1 KiB.
fn large() -> Ask {
    Ask::Text("x".repeat(1024))
}

pub async fn by_handle(library: &impl Library) -> Outcome<()> {
    println!("figure ask {}", asks(start_all(library, 1).await?, Ask::Plain).await?);
    println!("figure asks {}", asks(start_all(library, CALLERS).await?, Ask::Plain).await?);
    Ok(())
}

pub async fn by_key(library: &impl Registry) -> Outcome<()> {
    println!("figure key {}", asks_by_key(library, 1).await?);
    println!("figure keys {}", asks_by_key(library, CALLERS).await?);
    Ok(())
}

/// Runs all other loads within one process.
pub async fn others(library: &impl Library) -> Outcome<()> {
    println!("figure awaiting {}", asks(start_all(library, CALLERS).await?, Ask::Awaiting).await?);
    println!("figure large {}", asks(start_all(library, CALLERS).await?, large()).await?);
    println!("figure tell {}", tells(start_all(library, 1).await?).await?);
    println!("figure senders {}", many_senders(library.start().await?).await?);
    println!("figure hop {}", ring(library, 1).await?);
    println!("figure hops {}", ring(library, CALLERS).await?);
    Ok(())
}

/// Needs a process of its own, because it must find no freed memory.
pub async fn new_actors(library: &impl Library) -> Outcome<()> {
    let started = start_and_ask(library, NEW_ACTORS).await?;
    println!("figure new {}", NEW_ACTORS as f64 / started.seconds);
    println!("figure idle {}", started.bytes / NEW_ACTORS);
    Ok(())
}

/// Runs the loads between two nodes. `new` returns [`CALLERS`] new actors on the other node, and is called four times.
pub async fn between_nodes<C: Counter, F>(mut new: impl FnMut() -> F) -> Outcome<()>
where
    F: Future<Output = Outcome<Vec<C>>>,
{
    // The first run waits for the connection.
    asks(new().await?, Ask::Plain).await?;
    println!("figure remote {}", asks(new().await?, Ask::Plain).await?);
    println!("figure remote-large {}", asks(new().await?, large()).await?);
    println!("figure remote-tells {}", tells(new().await?).await?);
    Ok(())
}

pub async fn start_all<L: Library>(library: &L, count: u64) -> Outcome<Vec<L::Counter>> {
    let mut counters = Vec::new();
    for _ in 0..count {
        counters.push(library.start().await?);
    }
    Ok(counters)
}

/// Runs each caller in its own task until [`LOAD_TIME`] is over. Returns the sum of their calls, and its rate.
pub async fn run<C: Counter, T, F>(inputs: Vec<T>, caller: impl Fn(T, Instant) -> F) -> Outcome<(u64, f64)>
where
    F: Future<Output = Outcome<u64>> + Send + 'static,
{
    let began = Instant::now();
    let tasks: Vec<_> = inputs.into_iter().map(|input| C::spawn(caller(input, began + LOAD_TIME))).collect();
    let mut total = 0;
    for task in tasks {
        total += task.await??;
    }
    Ok((total, total as f64 / began.elapsed().as_secs_f64()))
}

/// Returns the rate of asks, with one caller for each actor.
async fn asks<C: Counter>(counters: Vec<C>, ask: Ask) -> Outcome<f64> {
    let inputs = counters.into_iter().map(|counter| (counter, ask.clone())).collect();
    let caller = |(counter, ask): (C, Ask), end| async move {
        let mut count = 0;
        while Instant::now() < end {
            for _ in 0..100 {
                count += 1;
                check(counter.ask(ask.clone()).await?, count)?;
            }
        }
        Ok(count)
    };
    Ok(run::<C, _, _>(inputs, caller).await?.1)
}

/// Returns the rate of asks that each look their actor up. A caller asks its share of the actors in turn.
async fn asks_by_key<L: Registry>(library: &L, callers: u64) -> Outcome<f64> {
    let names: Vec<_> = (0..NAMED_ACTORS).map(|number| format!("customer-{callers}-{number}")).collect();
    // Most libraries stop an actor when its last address is dropped.
    let mut running = Vec::new();
    for name in &names {
        let counter = library.start_named(name).await?;
        check(counter.ask(Ask::Plain).await?, 1)?;
        running.push(counter);
    }

    let inputs = names.chunks(names.len() / callers as usize).map(|names| (library.clone(), names.to_vec())).collect();
    let caller = |(library, names): (L, Vec<String>), end| async move {
        let mut rounds = 0;
        while Instant::now() < end {
            rounds += 1;
            for name in &names {
                check(library.find(name)?.ask(Ask::Plain).await?, rounds + 1)?;
            }
        }
        Ok(rounds * names.len() as u64)
    };
    Ok(run::<L::Counter, _, _>(inputs, caller).await?.1)
}

/// Sends one burst of tells, and returns the count after the ask that ends it.
async fn burst(counter: &impl Counter) -> Outcome<u64> {
    for _ in 0..TELLS_IN_A_ROW {
        counter.tell().await?;
    }
    counter.ask(Ask::Plain).await
}

/// Returns the rate of tells, with one sender for each actor.
async fn tells<C: Counter>(counters: Vec<C>) -> Outcome<f64> {
    let sender = |counter: C, end| async move {
        let mut count = 0;
        while Instant::now() < end {
            count += TELLS_IN_A_ROW + 1;
            check(burst(&counter).await?, count)?;
        }
        Ok(count)
    };
    Ok(run::<C, _, _>(counters, sender).await?.1)
}

/// Returns the rate of tells from many senders to one actor.
async fn many_senders<C: Counter>(counter: C) -> Outcome<f64> {
    let sender = |counter: C, end| async move {
        let mut count = 0;
        while Instant::now() < end {
            burst(&counter).await?;
            count += TELLS_IN_A_ROW + 1;
        }
        Ok(count)
    };
    let (sent, rate) = run::<C, _, _>(vec![counter.clone(); CALLERS as usize], sender).await?;
    check(counter.ask(Ask::Plain).await?, sent + 1)?;
    Ok(rate)
}

/// Returns the rate of hops in a ring of actors, each of which tells the next. So many `messages` go round at once.
async fn ring(library: &impl Library, messages: u64) -> Outcome<f64> {
    let relays = start_all(library, RING_ACTORS).await?;
    for (relay, next) in relays.iter().zip(relays.iter().cycle().skip(1)) {
        relay.link(next).await?;
    }

    let (began, mut hops) = (Instant::now(), 0);
    while began.elapsed() < LOAD_TIME {
        for relay in &relays[..messages as usize] {
            relay.pass(HOPS - 1).await?;
        }
        ARRIVED.acquire_many(messages as u32).await?.forget();
        hops += messages * HOPS;
    }
    let rate = hops as f64 / began.elapsed().as_secs_f64();

    for relay in &relays {
        check(relay.ask(Ask::Plain).await?, hops / RING_ACTORS + 1)?;
    }
    Ok(rate)
}

/// Actors that have each answered one ask.
pub struct Started<C> {
    pub seconds: f64,
    /// The growth of the process's resident memory, which includes their addresses.
    pub bytes: u64,
    /// Most libraries stop an actor when its last address is dropped.
    pub counters: Vec<C>,
}

/// Starts actors one after the other.
pub async fn start_and_ask<L: Library>(library: &L, count: u64) -> Outcome<Started<L::Counter>> {
    let (before, began) = (resident_bytes()?, Instant::now());
    let mut counters = Vec::new();
    for _ in 0..count {
        let counter = library.start().await?;
        check(counter.ask(Ask::Plain).await?, 1)?;
        counters.push(counter);
    }
    Ok(Started { seconds: began.elapsed().as_secs_f64(), bytes: resident_bytes()? - before, counters })
}

fn resident_bytes() -> Outcome<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    Ok(kib.ok_or("/proc/self/status has no VmRSS")?.trim().parse::<u64>()? * 1024)
}
