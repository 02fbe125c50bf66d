//! Measures Restate for `bench stored`: updates of a virtual object with 1 KiB of state, from 1 caller and from 64.

use super::figure::Language;
use super::install::Installed;
use super::roster::{self, Launch};
use super::{EXECUTIONS, default_folder, program};
use crate::options::{BackendName, Common};
use crate::summary::median;
use crate::{BenchResult, machine};

/// The names under which Restate's programs print the two figures.
const FIGURES: [&str; 2] = ["update", "updates"];

/// Returns the median rates of 1 caller and of 64, each with the better of Restate's two settings.
pub(crate) async fn restate(common: &Common, language: Language, rounds: usize) -> BenchResult<[f64; 2]> {
    let side = roster::sides(BackendName::Sqlite, Some(language)).find(|side| side.system == "Restate");
    let side = side.filter(|_| language != Language::Python).ok_or("--restate: choose `rust` or `node`")?;
    let Launch::Offline { server, program } = side.launch else { return Err("Restate has no server".into()) };
    let installed = Installed::prepare(&default_folder(), &[side]).await?;
    let command = [installed.offline(server), installed.command(language, program)].concat();

    let mut best = [0.0_f64; 2];
    for setting in ["default", "fastest"] {
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..rounds {
            let folder = tempfile::tempdir_in(machine::durable_folder(common)?)?;
            let data = folder.path().display().to_string();
            let arguments = [setting.to_owned(), EXECUTIONS.to_string(), FIGURES.join(","), data];
            let output = program::run(&[&command[..], &arguments].concat(), EXECUTIONS.get()).await?;
            for (rates, name) in rates.iter_mut().zip(FIGURES) {
                rates.push(output.rate(name, EXECUTIONS.get())?);
            }
        }
        best = [0, 1].map(|figure| best[figure].max(median(&rates[figure])));
    }
    Ok(best)
}
