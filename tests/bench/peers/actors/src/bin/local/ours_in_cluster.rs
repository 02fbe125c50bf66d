//! The loads of Leasehold's live actors in a cluster on Valkey.

use crate::ours::{Address, BURST, Leasehold, PROCESS, WAIT, WORK, register};
use actors::loads::{self, TELLS_IN_A_ROW};
use actors::{Ask, CALLERS, Counter, Library, OtherNode, Outcome, Relay, TIMEOUT, check};
use leasehold::{Node, RedisOptions, cluster};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Longer than the node's lease.
const FLOOD_TIME: Duration = Duration::from_secs(8);
const PROBE_TIME: Duration = Duration::from_secs(3);
const PROBE_EVERY: Duration = Duration::from_millis(5);

async fn join(url: &str, weight: f64) -> Outcome<Node> {
    let mut options = cluster::listen("127.0.0.1:0".parse()?, None).await?;
    options.weight = weight;
    // Two nodes share the partitions without the usual wait.
    options.settle = Duration::ZERO;
    let node = Node::builder().redis(RedisOptions::new(url)).cluster(options).open().await?;
    register(node.live_actor())?;
    Ok(node)
}

pub async fn serve(url: &str) -> Outcome<()> {
    let _node = join(url, 1.0).await?;
    OtherNode::serve("ready").await
}

/// Calls from a node of weight 0, which owns no key.
pub async fn between_nodes(url: &str) -> Outcome<()> {
    let _other = OtherNode::start(&["leasehold", "serve", url])?;
    let node = join(url, 0.0).await?;
    let library = Leasehold(node.client());
    loads::between_nodes(|| loads::start_all(&library, CALLERS)).await?;

    // Probe one actor while another gets messages of 16 MiB, and a third has a full mailbox and senders that wait.
    let [probed, receiver, blocked] = [library.start().await?, library.start().await?, library.start().await?];
    println!("figure remote-quiet {}", probe(&probed, PROBE_TIME).await?);
    let mut disturbers = JoinSet::<Outcome<()>>::new();
    disturbers.spawn(async move {
        loop {
            // Building the text takes milliseconds, which are not the runtime's.
            receiver.ask(Ask::Text(tokio::task::spawn_blocking(|| "x".repeat(16 << 20)).await?)).await?;
        }
    });
    blocked.0.tell(WAIT, TIMEOUT.as_millis() as u64).await?;
    while blocked.tell().await.is_ok() {}
    for blocked in vec![blocked; CALLERS as usize] {
        disturbers.spawn(async move {
            while blocked.tell().await.is_err() {}
            Err("a full mailbox has taken a message".into())
        });
    }
    println!("figure remote-disturbed {}", probe(&probed, PROBE_TIME).await?);

    disturbers.try_join_next().transpose()?.transpose()?;
    disturbers.shutdown().await;
    node.shutdown().await;
    Ok(())
}

/// Measures the tells that actors on this node send to actors on another.
pub async fn between_actors(url: &str) -> Outcome<()> {
    let _other = OtherNode::start(&["leasehold", "serve", url])?;
    let node = join(url, 1.0).await?;
    let is_settled = || {
        let report = node.engine().cluster_report();
        report.is_some_and(|report| report.is_balanced && !report.links.is_empty() && report.served == report.share)
    };
    while !is_settled() {
        // tidy: sleep because the partitions move in the background
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    let (mut here, mut there) = (Vec::new(), Vec::new());
    while here.len().min(there.len()) < CALLERS as usize {
        let counter = Leasehold(node.client()).start().await?;
        let is_here = counter.0.ask(PROCESS, ()).await? == std::process::id();
        if is_here { &mut here } else { &mut there }.push(counter);
    }
    here.truncate(CALLERS as usize);
    for (sender, receiver) in here.iter().zip(&there) {
        sender.link(receiver).await?;
    }

    let caller = |sender: Address, end| async move {
        let mut count = 0;
        while Instant::now() < end {
            count += TELLS_IN_A_ROW + 1;
            check(sender.0.ask(BURST, ()).await?, count)?;
        }
        Ok(count)
    };
    println!("figure outbox {}", loads::run::<Address, _, _>(here, caller).await?.1);
    node.shutdown().await;
    Ok(())
}

/// Floods one actor with methods of 0 and then 9 µs, and probes another. No call starts without the node's lease, so a
/// late renewal would show too.
pub async fn flood(url: &str) -> Outcome<()> {
    let node = join(url, 1.0).await?;
    let library = Leasehold(node.client());
    let probed = library.start().await?;
    println!("figure quiet {}", probe(&probed, PROBE_TIME).await?);

    for micros in [0, 9] {
        let (flooded, began) = (library.start().await?, Instant::now());
        let mut senders = JoinSet::<Outcome<u64>>::new();
        for flooded in vec![flooded.clone(); CALLERS as usize] {
            senders.spawn(async move {
                let mut sent = 0;
                while began.elapsed() < FLOOD_TIME {
                    flooded.0.tell(WORK, micros).await?;
                    sent += 1;
                }
                Ok(sent)
            });
        }

        println!("figure flooded-{micros} {}", probe(&probed, FLOOD_TIME).await?);
        let sent = senders.join_all().await.into_iter().sum::<Outcome<u64>>()?;
        check(flooded.ask(Ask::Plain).await?, sent + 1)?;
    }
    node.shutdown().await;
    Ok(())
}

/// Asks an actor at fixed times, and returns the p99 in milliseconds. An ask counts from the time at which it was due,
/// so a late timer shows too.
async fn probe(actor: &Address, time: Duration) -> Outcome<f64> {
    actor.ask(Ask::Plain).await?;
    let (mut latencies, mut ticks) = (Vec::new(), tokio::time::interval(PROBE_EVERY));
    for _ in 0..time.as_millis() / PROBE_EVERY.as_millis() {
        let due = ticks.tick().await;
        actor.ask(Ask::Plain).await?;
        latencies.push(due.elapsed().as_secs_f64() * 1000.0);
    }
    latencies.sort_by(f64::total_cmp);
    Ok(latencies[latencies.len() * 99 / 100])
}
