//! `bench streams`: the memory of many tails, and the lag of one more behind a fast writer.
//!
//! All tails use HTTP on the loopback interface, and their clients count into the memory. Each has its own
//! execution and receives 80 KiB at once. The writer appends all frames that are due in one commit.

use super::options::Streams;
use super::rig::{KIND, Rig, ms, rate};
use super::summary::{median, percentile};
use super::{BenchError, BenchResult, machine, stores};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{
    AppendFrame, FollowExecution, FollowFeed, FollowItem, Frame, IssueGrantAndClaim, Leases, Streams as _,
};
use leasehold_core::ids::LaneId;
use leasehold_http::{HttpOptions, router, serve};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// Claims a new execution and follows it. Returns an append without frames.
async fn followed(rig: &Rig, remote: &HttpEngine) -> BenchResult<(AppendFrame, FollowFeed)> {
    let execution_id = rig.node.client().submit(KIND, "").await?.execution_id;
    let (lease_id, attempt_id) = (rig.entropy.uuid().into(), rig.entropy.uuid().into());
    let lane_id = LaneId::new(leasehold::client::DEFAULT_LANE);
    let claim = IssueGrantAndClaim { execution_id, lane_id, lease_id, attempt_id, lease_duration_ms: 3_600_000 };
    let fence = rig.node.engine().issue_grant_and_claim(claim).await?.execution.fence();
    Ok((AppendFrame::new(execution_id, fence, []), remote.follow_execution(FollowExecution::new(execution_id)).await?))
}

async fn receive(feed: &mut FollowFeed, number: usize) -> BenchResult<()> {
    match feed.next().await.transpose()?.map(|followed| followed.item) {
        Some(FollowItem::Frame(frame)) if frame.id.seq == number as u64 => Ok(()),
        other => Err(format!("frame {number} was due, and {other:?} came").into()),
    }
}

/// Runs the bench. Fails if a tail misses a frame.
pub(super) async fn run(args: &Streams) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("streams");
    report.note(&format!("{}, load {}", place.settings().await?, machine::load()));
    let rig = Rig::fresh(&*place).await?;
    let engine = rig.node.engine();
    let options = HttpOptions::new(engine.env().options.partitions, rig.entropy.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let remote = HttpEngine::new(Client::new(&format!("http://{}", listener.local_addr()?), None)?);
    let server = tokio::spawn(serve(listener, router(Arc::new(engine.clone()), options), std::future::pending()));

    let (before, mut idle) = (machine::resident_mib()?, Vec::new());
    for _ in 0..args.tails {
        let (mut append, mut feed) = followed(&rig, &remote).await?;
        append.frames = vec![Frame::new([b'x'; 4096]); 20];
        engine.append_frame(append).await?;
        for number in 1..=20 {
            receive(&mut feed, number).await?;
        }
        idle.push(feed);
    }
    let memory = machine::resident_mib()? - before;

    let (mut append, mut feed) = followed(&rig, &remote).await?;
    let (count, clock) = (args.frames.get(), rig.clock.clone());
    let reader = tokio::spawn(async move {
        let mut arrivals = Vec::new();
        for number in 1..=count {
            receive(&mut feed, number).await?;
            arrivals.push(clock.monotonic());
        }
        Ok::<_, BenchError>(arrivals)
    });
    // The start and the end of each commit, and the commit of each frame.
    let (began, mut commits, mut commit_of) = (rig.elapsed(), Vec::new(), Vec::new());
    let due = |frame: usize| began + Duration::from_secs(frame as u64) / args.rate.get();
    while commit_of.len() < count {
        rig.clock.sleep_until(due(commit_of.len())).await;
        let now = rig.elapsed();
        let frames = (commit_of.len()..count).take(256).take_while(|frame| due(*frame) <= now).count().max(1);
        append.frames = vec![Frame::new([b'x'; 64]); frames];
        engine.append_frame(append.clone()).await?;
        commit_of.extend(std::iter::repeat_n(commits.len(), frames));
        commits.push((now, rig.elapsed()));
    }
    let written = rate(count, rig.elapsed().saturating_sub(began));
    let lag = |(arrival, commit): (Duration, usize)| {
        let durable = commits.partition_point(|(_, end)| *end <= arrival);
        (durable.saturating_sub(commit + 1) as f64, ms(arrival.saturating_sub(commits[commit].0)))
    };
    let (behind, delays): (Vec<_>, Vec<_>) = reader.await??.into_iter().zip(commit_of).map(lag).unzip();
    drop(idle);
    server.abort();
    rig.remove().await?;

    let took: Vec<_> = commits.iter().map(|(start, end)| ms(end.saturating_sub(*start))).collect();
    let parameters = [("tails", json!(args.tails)), ("rate", json!(args.rate)), ("frames", json!(count))];
    report.add("tails_mib", memory, "MiB", &parameters);
    report.add("frames_per_s", written, "1/s", &parameters);
    report.add("commits_behind_p99", percentile(&behind, 0.99), "commits", &parameters);
    report.add("append_p50_ms", median(&took), "ms", &parameters);
    report.add("append_to_tail_p99_ms", percentile(&delays, 0.99), "ms", &parameters);
    report.print();
    Ok(())
}
