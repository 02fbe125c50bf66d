//! `bench peers --older`: this checkout beside the last release, in alternating rounds.
//!
//! Both sides are `tests/bench/peers/jobs` with its default settings, so the profile of this launcher does not matter.

use super::figure::{Figure, Language, store_title};
use super::install::{Installed, JOBS};
use super::roster::{self, Kind, Launch};
use super::table::number;
use super::theirs::Site;
use super::{Args, host};
use crate::options::BackendName;
use crate::report::line;
use crate::summary::median;
use crate::{BenchResult, stores};

pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let programs = match args.programs.as_deref() {
        Some([ours, older]) => [ours.clone(), older.clone()],
        _ => {
            let installed = Installed::prepare(&args.peers_folder(), &[]).await?;
            installed.build_jobs().await?;
            [installed.path(JOBS), installed.build_older_jobs().await?]
        }
    };

    line(&format!("{}\n", host::description()?));
    line("| figure | store | this checkout | last release | ratio | ratios of the rounds |");
    line("|---|---|---:|---:|---:|---:|");
    for store in args.stores() {
        let common = args.common(store);
        let place = stores::open(&common)?;
        // This refuses a server that is not durable.
        place.settings().await?;
        let site = Site::of(&common, &*place)?;
        for &figure in &args.figures {
            let rounds = measure(args, store, &site, figure, &programs).await?;
            line(&format!("| {} | {} | {} |", figure.title(), store_title(store), cells(&rounds)));
        }
    }
    Ok(())
}

/// Returns the rates of both programs in each round. They take turns at going first.
async fn measure(
    args: &Args,
    store: BackendName,
    site: &Site,
    figure: Figure,
    programs: &[String; 2],
) -> BenchResult<Vec<[f64; 2]>> {
    let mut runs = roster::runs(store, Some(Language::Rust)).into_iter();
    let run = runs.find(|run| {
        matches!(run.side.launch, Launch::Embedded) && run.setting.kind == Kind::Default && run.figures == [figure]
    });
    let run = run.ok_or_else(|| format!("--older measures drain, restarted and bulk, but not {}", figure.name()))?;

    let mut rounds = vec![[0.0; 2]; args.rounds.get()];
    for (round, rates) in rounds.iter_mut().enumerate() {
        for side in [round % 2, 1 - round % 2] {
            let samples = site.measure(vec![programs[side].clone()], &run, run.count(args.executions.get())).await;
            rates[side] = samples.map_err(|cause| format!("{}: {cause}", programs[side]))?[0].value;
        }
    }
    Ok(rounds)
}

/// Returns the median rate of each side, and the median and the range of the rounds' ratios.
fn cells(rounds: &[[f64; 2]]) -> String {
    let [ours, older] = [0, 1].map(|side| median(&rounds.iter().map(|rates| rates[side]).collect::<Vec<_>>()));
    let mut ratios: Vec<_> = rounds.iter().map(|[ours, older]| ours / older).collect();
    ratios.sort_by(f64::total_cmp);
    let [ours, older, ratio, lowest, highest] =
        [ours, older, median(&ratios), ratios[0], ratios[ratios.len() - 1]].map(number);
    format!("{ours}/s | {older}/s | {ratio} | {lowest} to {highest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_compares_the_rates_of_one_round() {
        assert_eq!(cells(&[[300.0, 100.0], [100.0, 200.0], [800.0, 400.0]]), "300/s | 200/s | 2.00 | 0.50 to 3.00");
    }
}
