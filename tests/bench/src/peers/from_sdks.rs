//! Measures Leasehold with its callers and handlers in Node or Python, like those of the peers.

use super::figure::Figure;
use super::roster::Run;
use super::sheet::Sample;
use super::{ours, pages, program};
use crate::BenchResult;
use crate::crew::Door;
use crate::rig::Rig;
use crate::stores::Place;

/// Fails unless the TypeScript SDK is built.
pub(super) fn check_build() -> BenchResult<()> {
    if !pages::path("sdks/typescript/dist/index.js").exists() {
        return Err("the TypeScript SDK is not built; run `npm ci && npm run build` in sdks/typescript".into());
    }
    Ok(())
}

/// Runs a script once, against a restarted node.
pub(super) async fn measure(
    place: &dyn Place,
    interpreter: String,
    script: &str,
    run: &Run,
    count: usize,
) -> BenchResult<Vec<Sample>> {
    let command = [interpreter, pages::path("tests/bench/peers").join(script).display().to_string()];
    let first = Rig::fresh(place).await?;
    if let Some(arguments) = run.fill_arguments(count) {
        run_against(&first, &command, &arguments, count).await?.check_filled()?;
    }

    let rig = Rig::open(first.close().await).await?;
    let output = run_against(&rig, &command, &run.arguments(count), count).await?;
    let samples = output.samples(&run.figures, count)?;

    // A counter checks its own messages, and a cold drain ends in the middle of its backlog.
    if run.figures.iter().any(|figure| matches!(figure, Figure::Ask | Figure::HotKey | Figure::Keys | Figure::Cold)) {
        rig.remove().await?;
        return Ok(samples);
    }
    let totals = output.text.lines().find_map(|line| line.strip_prefix("stored ")?.split_once(' '));
    let (ended, waiting) = totals.ok_or_else(|| format!("no totals in this output:\n{}", output.text))?;
    match (ended.parse()?, waiting.parse()?) {
        (ended, 0) => ours::check_ended(rig, ended).await?,
        (0, waiting) => ours::check_waiting(rig, waiting).await?,
        _ => return Err("a setting must run all its executions, or none".into()),
    }
    Ok(samples)
}

async fn run_against(
    rig: &Rig,
    command: &[String],
    arguments: &[String],
    count: usize,
) -> BenchResult<program::Output> {
    let door = Door::open(rig).await?;
    program::run(&[command, arguments, &[door.url()]].concat(), count).await
}
