//! The matrix: healthy work must have the same outcome after a deploy, a crash, a restart or a burst of 429s.
//!
//! A cell is one event, one kind of work and one task option. It becomes an ordinary scenario on the manual clock.
//! What depends on a worker's own clock or on the death of its process is in `real_time`.

mod cell;
mod exceptions;
mod real_time;
mod rig;
mod scenario;
mod work;

use super::process::{Driver, Pool};
use super::{Case, Options, Outcome, Verdict, is_selected, summarise};
use cell::Cell;
use futures::stream::{self, StreamExt};

/// The most real-time cases that run at once. Each starts several processes, which must not starve the others.
const REAL_TIME_JOBS: usize = 5;

/// The choices of `sdks matrix`.
#[derive(Debug, clap::Args)]
pub struct Selection {
    /// Prints the selected cells and the table of exceptions, and runs nothing.
    #[arg(long)]
    list: bool,
    /// The cells that run at once. Many of them mostly wait for a renewal or a retry.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// Runs only the cells whose EVENT/WORK/OPTION contains one of these texts.
    filters: Vec<String>,
}

/// Runs the selected cells, and then the selected real-time cases.
pub async fn matrix(options: Options, selection: Selection) -> Verdict {
    let is_mixed = options.older.is_some();
    let mut scenarios = Vec::new();
    for cell in Cell::all().filter(|cell| is_selected(&cell.to_string(), &selection.filters)) {
        scenarios.push((cell, scenario::generate(cell, is_mixed)?));
    }
    scenarios.retain(|(_, scenario)| scenario.is_mixed() == is_mixed);

    let mut cells = Vec::new();
    let mut real_time = Vec::new();
    for &language in &options.driver {
        let mut drivers = vec![language.into()];
        drivers.extend(is_mixed.then_some(Driver::older(language)));
        for (cell, scenario) in &scenarios {
            if !exceptions::omits(*cell) && (!options.sample || cell.is_in_sample(language)) {
                cells.push(Case { scenario, drivers: drivers.clone() });
            }
        }

        // The sample gives each driver every second real-time case.
        let stride = if options.sample { 2 } else { 1 };
        let cases = real_time::CASES.iter().skip(language as usize % stride).step_by(stride);
        let cases = cases.filter(|(_, case)| case.applies_to(language));
        let cases = cases.filter(|(name, _)| !is_mixed && is_selected(name, &selection.filters));
        real_time.extend(cases.map(|&(name, case)| (format!("{}: {name}", language.name()), case, language)));
    }
    if cells.is_empty() && real_time.is_empty() {
        return Err("no cell is selected; `sdks matrix --list` prints their names".to_owned());
    }

    if selection.list {
        for cell in &cells {
            println!("{}: {}", cell.drivers[0], cell.scenario.name);
        }
        for (name, ..) in &real_time {
            println!("{name}");
        }
        exceptions::print();
        return Ok(());
    }

    let pool = Pool::new(&options);
    let plays = stream::iter(&cells).map(|cell| cell.play(&pool, &options));
    let mut outcomes: Vec<_> = plays.buffer_unordered(selection.jobs.into()).collect().await;
    drop(pool);

    // These have real time limits, so they do not compete with the cells for the CPU.
    let runs = stream::iter(real_time)
        .map(|(name, case, language)| Outcome::of("real time", name, &options, case.run(language, &options)));
    outcomes.extend(runs.buffer_unordered(REAL_TIME_JOBS.min(selection.jobs.into())).collect::<Vec<_>>().await);
    summarise(outcomes)
}
