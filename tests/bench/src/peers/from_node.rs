//! Measures our durable actors with their callers and methods in Node, like those of Restate.

use super::install::Installed;
use super::table::{Figure, OURS, Series};
use super::theirs::{parse, run};
use crate::BenchResult;
use crate::crew::Door;
use crate::rig::{PATIENCE, Rig};
use crate::stores::Place;
use std::path::Path;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/leasehold.js");
const SDK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sdks/typescript/dist/index.js");

/// Measures each figure of actors with an ordinary method and with a pure one.
pub(super) async fn round(place: &dyn Place, installed: &Installed, count: usize) -> BenchResult<Vec<Series>> {
    if !Path::new(SDK).exists() {
        return Err("the TypeScript SDK is not built; run `npm ci && npm run build` in sdks/typescript".into());
    }
    let (node, mut samples) = (installed.path("node_modules/.bin/node"), Vec::new());
    for (word, setting) in [("default", "from Node"), ("fastest", "from Node, a pure method")] {
        let rig = Rig::fresh(place).await?;
        let door = Door::open(&rig).await?;
        let command = vec![node.clone(), SCRIPT.to_owned(), word.to_owned(), count.to_string(), door.url()];
        let output = run(command, PATIENCE).await?;
        drop(door);
        rig.remove().await?;
        for figure in Figure::OF_ACTORS {
            let (rate, cut_off) = parse(&output, figure, count)
                .map_err(|cause| format!("{OURS}, {word}: {cause}. Its output:\n{output}"))?;
            samples.push(Series { figure, system: OURS, setting, default: false, cut_off, rates: vec![rate] });
        }
    }
    Ok(samples)
}
