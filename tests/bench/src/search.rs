//! `bench search`: do searches and claims slow down with history?
//!
//! A small and a large store are filled with ended executions (see [`super::fill`]). Each answers three searches.
//! Then drains alternate between the large store and a new small one.

use super::options::Search;
use super::rig::Rig;
use super::stores::{self, Place, Store};
use super::summary::median;
use super::{BenchResult, fill};
use leasehold_backend::{SystemClock, SystemEntropy};
use leasehold_contract::{Looking, SearchExecutions};
use serde_json::json;
use std::sync::Arc;

/// The delayed executions among the ended ones.
const DELAYED: usize = 100;

/// The searches, as the names of their figures, state, kind and the length of the page.
const SEARCHES: [([&str; 3], &str, Option<&str>, usize); 3] = [
    (["newest_small_ms", "newest_large_ms", "newest_entries_large_by_small"], "open,ended", None, 50),
    (["delayed_small_ms", "delayed_large_ms", "delayed_entries_large_by_small"], "delayed", None, 50),
    (["no_match_small_ms", "no_match_large_ms", "no_match_entries_large_by_small"], "open,ended", Some("absent"), 0),
];

pub(super) async fn run(args: &Search) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("search");
    report.note(&place.settings().await?);
    let parameters =
        [("small", json!(args.small)), ("large", json!(args.large)), ("executions", json!(args.executions))];
    let (of_small, small) = searched(filled(&*place, args.small).await?).await?;
    small.remove().await?;
    let (of_large, mut large) = searched(filled(&*place, args.large).await?).await?;
    for (((names, ..), small), large) in SEARCHES.into_iter().zip(of_small).zip(of_large) {
        report.add(names[0], small.0, "ms", &parameters);
        report.add(names[1], large.0, "ms", &parameters);
        report.add(names[2], large.1 / small.1, "ratio", &parameters);
    }
    let mut ratios = Vec::new();
    for round in 1..=args.rounds.max(1) {
        let (mut small, small_rate, large_rate);
        small = filled(&*place, args.small).await?;
        if round % 2 == 0 {
            (large_rate, large) = drained(large, args).await?;
            (small_rate, small) = drained(small, args).await?;
        } else {
            (small_rate, small) = drained(small, args).await?;
            (large_rate, large) = drained(large, args).await?;
        }
        small.remove().await?;
        report.note(&format!("round {round}: small {small_rate:.0}/s, large {large_rate:.0}/s"));
        ratios.push(large_rate / small_rate);
    }
    large.remove().await?;
    report.add("claims_large_by_small", median(&ratios), "ratio", &parameters);
    report.print();
    Ok(())
}

async fn filled(place: &dyn Place, ended: usize) -> BenchResult<Box<dyn Store>> {
    let (mut store, clock) = (place.fresh().await?, Arc::new(SystemClock::default()));
    let backend = store.open(clock.clone()).await?;
    fill::fill(backend, clock, Arc::new(SystemEntropy::default()), ended, DELAYED).await?;
    store.rest().await?;
    Ok(store)
}

/// Returns the median milliseconds and the entries of each search.
async fn searched(store: Box<dyn Store>) -> BenchResult<(Vec<(f64, f64)>, Box<dyn Store>)> {
    let (rig, mut figures) = (Rig::open(store).await?, Vec::new());
    for (_, state, kind, length) in SEARCHES {
        let search = SearchExecutions { state: Some(state.into()), kind: kind.map(String::from), ..Default::default() };
        let (mut times, mut examined) = (Vec::new(), 0);
        for _ in 0..7 {
            let began = rig.elapsed();
            let page = rig.node.engine().search_executions(search.clone()).await?;
            times.push(rig.elapsed().saturating_sub(began).as_secs_f64() * 1000.0);
            examined = page.examined;
            if page.items.len() != length {
                return Err(format!("{search:?} found {}, not {length}", page.items.len()).into());
            }
        }
        figures.push((median(&times), f64::from(examined)));
    }
    Ok((figures, rig.close().await))
}

async fn drained(store: Box<dyn Store>, args: &Search) -> BenchResult<(f64, Box<dyn Store>)> {
    let rig = Rig::open(store).await?;
    rig.submit_in_bulk(args.executions).await?;
    let rate = rig.drain(args.executions, args.workers).await?;
    Ok((rate, rig.close().await))
}
