//! One message that tells many actors. The node is killed once that message has ended, and again halfway.

use super::{CONFIG, reach};
use crate::Fallible;
use crate::report::Report;
use crate::rig::contents;
use crate::rig::nodes::{self, Seat};
use crate::rig::options::BackendName;
use crate::rig::site::{Site, Store};
use crate::rig::time::Patience;
use futures::stream::{self, StreamExt, TryStreamExt};
use leasehold::{DurableActor, Me, Method, RemoteClient, RemoteWorker};
use leasehold_core::state::PublicState;
use leasehold_tests::checker;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Tells all others, or counts what it is told.
#[derive(Default, Serialize, Deserialize)]
struct Member {
    heard: u32,
}

impl DurableActor for Member {
    const NAME: &'static str = "member";
}

const ANNOUNCE: Method<Member, u32> = Method::new("announce");
const HEAR: Method<Member> = Method::new("hear");

pub(super) async fn run(program: &Path, name: BackendName, receivers: u32) -> Fallible {
    let site = Site::for_one_node(name)?;
    let store = site.store("tells");
    // On a server, a restarted node waits until the lease of the killed one has lapsed.
    let mut settings = nodes::lease_settings(Duration::from_secs(6)).to_vec();
    settings.extend(store.settings());
    let mut seats = [Seat::new(program, CONFIG, settings)];
    seats[0].start().await?;
    let result = Box::pin(prove(&mut seats[0], &store, receivers, Report::on("tells", name.as_str(), false))).await;
    nodes::explain(&seats, result)
}

async fn prove(node: &mut Seat, store: &Store, receivers: u32, mut report: Report) -> Fallible {
    let (client, calls) = (RemoteClient::new(&node.url(), None)?, Arc::new(AtomicU32::default()));
    let counted = calls.clone();
    let worker = RemoteWorker::new(&node.url(), None)?
        .slots(32)
        .lease_ttl(Duration::from_secs(10))
        .pure_method(ANNOUNCE, |me: &mut Me<Member>, receivers| {
            (0..receivers).for_each(|number| me.tell(Member::at(number.to_string()), HEAR, ()));
            Ok(())
        })
        .pure_method(HEAR, move |me: &mut Me<Member>, ()| {
            counted.fetch_add(1, Ordering::Relaxed);
            me.heard += 1;
            Ok(())
        });
    let (stop, all) = (CancellationToken::new(), f64::from(receivers));
    let tells = async {
        client.durable(Member::at("sender")).ask(ANNOUNCE, receivers).timeout(Duration::from_mins(3)).await?;
        node.end(Signal::KILL).await?;
        // The others are still on their way, in the sender's partition.
        let [arrived, _] = count(store).await?;
        report.must("arrived_at_the_first_kill", arrived, "messages", ..=all - 1.0);
        node.start().await?;
        reach(&calls, receivers / 2, "calls").await?;
        node.end(Signal::KILL).await?;
        node.start().await?;
        reach(&calls, receivers, "calls").await?;
        let heard = stream::iter(0..receivers).map(|number| heard(&client, number)).buffer_unordered(16);
        let once = heard.try_fold(0, async |once, heard| Ok(once + u32::from(heard == 1))).await?;
        report.must("have_heard_once", once.into(), "actors", all..=all);
        stop.cancel();
        Fallible::Ok(())
    };
    tokio::try_join!(tells, async { Ok(worker.run(stop.clone()).await?) })?;
    node.end(Signal::TERM).await?;

    let [arrived, completed] = count(store).await?;
    report.must("arrived", arrived, "messages", all..=all);
    report.must("completed", completed, "messages", all..=all);
    report.verdict()?;
    let store = store.prepared(CONFIG).await?;
    let checked = checker::check_store(&*store, CONFIG.num_flow_partitions).await;
    store.close().await;
    crate::rig::verdict(&checked.violations.iter().map(ToString::to_string).collect::<Vec<_>>())
}

/// Waits until a receiver has a state, and returns its count.
async fn heard(client: &RemoteClient, number: u32) -> Fallible<u32> {
    let (member, patience) = (client.durable(Member::at(number.to_string())), Patience::default());
    loop {
        match member.state().await?.heard {
            0 => patience.wait_for(&format!("the tell to receiver {number}")).await?,
            heard => return Ok(heard),
        }
    }
}

/// Counts the told messages in a store that no node serves: all, and the completed ones.
async fn count(store: &Store) -> Fallible<[f64; 2]> {
    let store = store.prepared(CONFIG).await?;
    let mut messages = contents::executions(&*store, CONFIG.num_flow_partitions).await?;
    store.close().await;
    messages.retain(|message| &*message.spec.kind == "member.hear");
    let completed = messages.iter().filter(|message| message.vector().public_state() == PublicState::Completed);
    Ok([messages.len() as f64, completed.count() as f64])
}
