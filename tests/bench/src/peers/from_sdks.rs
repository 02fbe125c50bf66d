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
    let rig = Rig::restarted(place).await?;
    let door = Door::open(&rig).await?;
    let script = pages::path("tests/bench/peers").join(script).display().to_string();
    let output =
        program::run(&[vec![interpreter, script], run.arguments(count), vec![door.url()]].concat(), count).await?;
    drop(door);
    let samples = output.samples(&run.figures, count)?;
    // A counter checks its own messages.
    if run.figures.iter().any(|figure| matches!(figure, Figure::Ask | Figure::HotKey | Figure::Keys)) {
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
