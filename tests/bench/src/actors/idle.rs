//! `bench idle-actors`: a node that starts on very many actors at rest, beside one that starts on none.
//!
//! Each actor has had one message, and every tenth has a reminder for the next day. Memory is measured on SQLite,
//! in a new process for each store.

use super::tally::{self, ADD, ADD_TOMORROW_TOO, Tally};
use crate::options::Common;
use crate::report::Report;
use crate::rig::Rig;
use crate::{BenchResult, idle, idle_memory, stores};
use futures::future::try_join_all;
use leasehold_core::record::RecordKind;
use leasehold_sdk::DurableActor;
use leasehold_tests::harness::counted::Counter;
use serde_json::json;
use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

/// So long after a start, retention looks at each log once. That belongs to the start, not to the rest.
const FIRST_LOOK: Duration = Duration::from_mins(1);

/// By default a completed message goes after an hour. After a longer fill, the node would be removing and not at rest.
const KEPT_FOR: Duration = Duration::from_hours(24);

/// The messages that are sent and run together. A large commit writes fewer pages for each.
const WAVE: usize = 1000;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    common: Common,
    /// The number of actors.
    #[arg(long, default_value = "1000000")]
    actors: NonZeroUsize,
    /// The time for which idle requests are counted.
    #[arg(long, default_value = "60")]
    seconds: NonZeroU32,
}

/// Runs the bench. Fails if actors at rest cost requests, or if the node reads one of them.
pub(crate) async fn run(args: &Args) -> BenchResult<()> {
    let (place, count) = (stores::open(&args.common)?, args.actors.get());
    let mut report = args.common.report("idle-actors");
    report.note(&place.settings().await?);
    let (rig, counter) = Rig::counted(place.fresh().await?).await?;
    let began = rig.elapsed();
    tally::local_crew(&rig, WAVE as u32).await?.during(fill(&rig, &counter, count, &report)).await?;
    report.add("fill_s", rig.elapsed().saturating_sub(began).as_secs_f64(), "s", &[]);
    let states = counter.take().written.get(&RecordKind::ActorState).copied().unwrap_or(0);
    report.must("actors", states as f64, "states", count as f64..=count as f64);

    let (rig, counter) = Rig::counted(rig.close().await).await?;
    let (empty, _) = Rig::counted(Rig::fresh(&*place).await?.close().await).await?;
    let rest = async {
        rig.pause(FIRST_LOOK + idle::SETTLE).await;
        idle::compare(&rig, &empty, args.seconds, &mut report).await
    };
    tally::crew(&rig, None).await?.during(tally::crew(&empty, None).await?.during(rest)).await?;
    let (read, kinds) = (counter.take().read, [RecordKind::Mailbox, RecordKind::MailboxPage, RecordKind::ActorState]);
    let reads: usize = kinds.iter().filter_map(|kind| read.get(kind)).sum();
    report.must("reads_of_actors", reads as f64, "reads", ..=0.0);
    tally::verify(&rig, "0", 1).await?;

    let cache_mib = rig.node.engine().env().options.cache_bytes >> 20;
    let full = rig.close().await;
    let empty = empty.close().await;
    if let Some((full, empty)) = full.file().zip(empty.file()) {
        let with = idle_memory::measure(&full)?;
        let without = idle_memory::measure(&empty)?;
        report.add("rss_mib", with, "MiB", &[("actors", json!(count))]);
        report.add("rss_over_empty_mib", with - without, "MiB", &[("aim", json!(cache_mib))]);
    }
    full.remove().await?;
    empty.remove().await?;
    report.verdict()
}

/// Gives each actor its message. A wave ends before the next begins, so no message leaves the cache before it has run.
async fn fill(rig: &Rig, counter: &Counter, count: usize, report: &Report) -> BenchResult<()> {
    let client = rig.node.client();
    let tell = |key: usize| {
        let method = if key.is_multiple_of(10) { ADD_TOMORROW_TOO } else { ADD };
        client.durable(Tally::at(key.to_string())).tell(method, 0).options(|message| message.keep_for(KEPT_FOR))
    };
    for first in (0..count).step_by(WAVE) {
        let end = count.min(first + WAVE);
        try_join_all((first..end).map(tell)).await?;
        tally::ended(counter, end).await?;
        if end.is_multiple_of(100 * WAVE) {
            report.note(&format!("{end} actors after {} s", rig.elapsed().as_secs()));
        }
    }
    Ok(())
}
