//! Counts the calls and rows that pages read from the store. `--nocapture` shows the figures.

mod counted;
mod nodes;
mod store;

use crate::site::{PREFIX, START, Site, Visitor};
use counted::{Cost, Counted};
use futures::future::join_all;
use leasehold_backend::ManualClock;
use leasehold_contract::SEARCH_READ_MAX;
use leasehold_memory::{MemoryBackend, MemoryStore};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use store::Store;

fn is_full_size() -> bool {
    std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some_and(|value| value == "1")
}

#[expect(clippy::print_stdout, reason = "the test harness captures only the macro")]
fn show(line: &str) {
    println!("{line}");
}

/// Lets time pass in small steps until the work ends.
async fn timed<T>(clock: &ManualClock, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    for _ in 0..1200 {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = settle() => clock.advance(50),
        }
    }
    panic!("it has not ended within a minute");
}

async fn settle() {
    for _ in 0..200 {
        tokio::task::yield_now().await;
    }
}

/// Lets the node do all that needs no time, and forgets the reads so far.
async fn rest(counted: &Counted) {
    loop {
        settle().await;
        if counted.take().calls == 0 {
            return;
        }
    }
}

/// Returns the reads of one request that finds nothing shared.
async fn cost(site: &Site, counted: &Counted, visitor: &mut Visitor, address: &str, refused: &mut Vec<String>) -> Cost {
    visitor.router = Site::over(site.engine.clone(), site.clock.clone(), |_| {}).router;
    rest(counted).await;
    let seen = visitor.get(address).await;
    refused.extend((!seen.status.is_success()).then(|| format!("{address}: {}", seen.page())));
    counted.take()
}

/// Returns true for a list or a preview with a condition that nothing indexes. Time bounds those.
fn is_search(address: &str) -> bool {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let is_condition = |pair: &str| {
        ["lane", "kind", "tag", "error", "namespace", "in", "flow_id", "budget", "quota", "slot_of", "waits_for", "q"]
            .contains(&pair.split('=').next().unwrap())
    };
    path.contains("/matches/") || path.ends_with("/executions") && query.split('&').any(is_condition)
}

#[tokio::test]
async fn no_page_reads_more_beside_ten_times_as_many_ended_executions() {
    let (store, few) = (Store::new().await, if is_full_size() { 100_000 } else { 2000 });
    let mut pages: Vec<_> = store.addresses.iter().filter(|it| !is_search(it)).map(|it| (it, Vec::new())).collect();
    let (mut refused, mut login) = (Vec::new(), None);
    for (added, all) in [(few, few), (9 * few, 10 * few)] {
        store.add_ended(added).await;
        let (site, counted, copies) = store.serve().await;
        assert_eq!(copies, all);
        show(&format!("the start and its census beside {all} ended: {:?}", counted.take()));
        // A further login would lengthen the audit.
        if login.is_none() {
            login = Some(site.root().await);
        }
        let visitor = login.as_mut().unwrap();
        for (address, costs) in &mut pages {
            costs.push(cost(&site, &counted, visitor, address, &mut refused).await);
        }
        site.engine.shutdown().await;
    }
    for (address, costs) in &pages {
        show(&format!(
            "{:>4} {:>4} calls {:>5} {:>5} rows  {address}",
            costs[0].calls, costs[1].calls, costs[0].rows, costs[1].rows
        ));
    }
    assert!(refused.is_empty(), "{refused:#?}");
    for section in [
        "",
        "/executions",
        "/flows",
        "/tasks",
        "/actors",
        "/errors",
        "/approvals",
        "/schedules",
        "/lanes",
        "/workers",
        "/limits",
        "/bulk",
        "/system",
        "/access",
    ] {
        let is_it =
            |address: &str| address.split('?').next().unwrap().trim_end_matches('/') == format!("{PREFIX}{section}");
        assert!(pages.iter().any(|(address, _)| is_it(address)), "{section} is not measured");
    }
    pages.retain(|(_, costs)| 2 * costs[1].calls > 3 * costs[0].calls || 2 * costs[1].rows > 3 * costs[0].rows);
    assert!(pages.is_empty(), "these grow: {pages:#?}");
}

#[tokio::test(start_paused = true)]
async fn a_search_that_finds_little_ends_after_two_seconds_and_offers_more() {
    let store = Store::new().await;
    store.add_ended(3 * SEARCH_READ_MAX as u64).await;
    let (site, counted, _) = store.serve().await;
    let visitor = site.root().await;
    rest(&counted).await;
    // The first page of the search ends within the two seconds, and the second beyond them.
    counted.row_us.store(110, Ordering::Relaxed);
    let seen = visitor.get("/executions?tag=absent.tag").await;
    let cost = counted.take();
    show(&format!("a search for nothing at 110 µs a row: {cost:?}"));
    assert_eq!(cost.rows / 1000, 2 * SEARCH_READ_MAX as u64 / 1000);
    seen.says("Searched back to");
    assert!(seen.attrs("#page a[href]", "href").iter().any(|link| link.contains("cursor=")), "{}", seen.page());
}

#[tokio::test]
async fn ten_viewers_of_the_overview_cost_at_most_twice_as_much_as_one() {
    let store = Store::new().await;
    let (site, counted, _) = store.serve().await;
    let mut viewers = Vec::new();
    for number in 0..10 {
        viewers.push(site.person(&format!("person-{number}"), &[], "operator"));
    }
    let mut costs = Vec::new();
    for count in [1, 10] {
        site.advance(Duration::from_secs(60));
        let mut sum = Cost { calls: 0, rows: 0 };
        // Each polls every two seconds for half a minute: half of them at once, and the others a second later.
        for second in 0..30 {
            rest(&counted).await;
            let polls = viewers[..count].iter().skip(second % 2).step_by(2).map(|viewer| viewer.get("/"));
            assert!(join_all(polls).await.iter().all(|seen| seen.status.is_success()));
            let cost = counted.take();
            (sum.calls, sum.rows) = (sum.calls + cost.calls, sum.rows + cost.rows);
            site.advance(Duration::from_secs(1));
        }
        costs.push(sum);
    }
    show(&format!("the overview for 30 s: one viewer {:?}, ten {:?}", costs[0], costs[1]));
    assert!(
        costs[0].calls > 0 && costs[1].calls <= 2 * costs[0].calls && costs[1].rows <= 2 * costs[0].rows,
        "{costs:?}"
    );
}

#[tokio::test]
async fn a_list_reads_each_payload_once() {
    let store = Store::new().await;
    store.add_ended(200).await;
    let (site, counted, _) = store.serve().await;
    let (reader, viewer) = (site.root().await, site.person("ann", &[], "viewer"));
    let calls = async |visitor: &Visitor| {
        rest(&counted).await;
        visitor.get("/executions?state=open").await;
        counted.take().calls
    };

    let first = [calls(&reader).await, calls(&viewer).await];
    let second = [calls(&reader).await, calls(&viewer).await];

    show(&format!("calls for a list with and without previews: first {first:?}, then {second:?}"));
    assert!(first[0] > first[1] && first[0] <= first[1] + 50, "{first:?}");
    assert_eq!(second[0], second[1]);
}

#[tokio::test(start_paused = true)]
async fn the_side_bar_scans_for_unused_sections_once_a_minute_even_after_a_change() {
    let clock = Arc::new(ManualClock::new(START));
    let counted = Arc::new(Counted::new(MemoryBackend::new(MemoryStore::new(), clock.clone())));
    let site = Site::on(counted.clone(), clock, |_| {}).await;
    let viewer = site.person("ann", &[], "operator");
    let calls_after = async |seconds| {
        site.advance(Duration::from_secs(seconds));
        rest(&counted).await;
        viewer.get("/errors").await;
        counted.take().calls
    };
    calls_after(0).await;

    let at_once = calls_after(0).await;
    let within_the_minute = calls_after(20).await;
    viewer.post("/lane/state?name=mail&to=paused", &[]).await;
    let after_a_change = calls_after(20).await;
    let after_the_minute = calls_after(20).await;

    show(&format!("calls for the frame: {:?}", [at_once, within_the_minute, after_a_change, after_the_minute]));
    assert_eq!(at_once, 0);
    assert_eq!(after_a_change, within_the_minute);
    // Actors and schedules cost one scan in each of four partitions, and budgets and quotas one each.
    assert_eq!(after_the_minute, within_the_minute + 10);
}
