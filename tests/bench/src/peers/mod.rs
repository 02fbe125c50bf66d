//! `bench peers`: Leasehold beside the systems that a user would choose instead.
//!
//! A round runs our settings and then those of the peers, on the same private server or disk and on new data each.
//! The peers are programs in `tests/bench/peers`, which are installed outside the workspace.
//! Each result goes into a file as it arrives. Only a whole run with the default options writes the manual.

pub(crate) mod calls;
mod chart;
mod counters;
mod figure;
mod from_sdks;
mod host;
mod install;
mod live;
mod older;
mod ours;
mod pages;
mod program;
mod roster;
mod sheet;
pub(crate) mod stored;
mod table;
mod theirs;

use super::options::{BackendName, Common, Sync};
use super::report::{Report, line};
use super::{BenchResult, machine, stores};
pub(crate) use figure::Language;
use figure::{Figure, STORES};
use install::Installed;
use roster::{Launch, OURS};
use serde_json::json;
use sheet::Sheet;
use std::fs;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// The command whose results the manual shows.
const PUBLISHED: &str = "cargo xtask bench peers";

const EXECUTIONS: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();
const ROUNDS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The stores, joined by commas.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis,sqlite")]
    only: Vec<BackendName>,
    /// Measure and install only the sides in this language, ours and those of the peers.
    #[arg(long, value_enum)]
    from: Option<Language>,
    /// Compare live actors with other actor libraries, instead of the durable work.
    #[arg(long, conflicts_with_all = ["only", "from", "executions", "distance_us", "results", "resume", "json"])]
    live: bool,
    /// Compare the Rust drains and bulk submissions with those of the last release, instead of the peers.
    #[arg(long, conflicts_with_all = ["live", "from", "results", "resume", "json"])]
    older: bool,
    /// The figures of `--older`, joined by commas.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "drain,restarted,bulk", requires = "older")]
    #[arg(hide_possible_values = true)]
    figures: Vec<Figure>,
    /// Two builds of `tests/bench/peers/jobs` for `--older` to compare, so that it builds nothing.
    #[arg(long, num_args = 2, value_names = ["OURS", "OLDER"], action = clap::ArgAction::Set, requires = "older")]
    programs: Option<Vec<String>>,
    /// Jobs of a drain. A bulk submission has four times as many, and a cold backlog ten times.
    #[arg(long, default_value_t = EXECUTIONS)]
    executions: NonZeroUsize,
    /// Alternating rounds of the sides. A peer's setting that is far from the best gets only the first.
    #[arg(long, default_value_t = ROUNDS)]
    rounds: NonZeroUsize,
    /// Microseconds that each round trip to the server takes longer, for both sides. SQLite is then left out.
    #[arg(long, default_value_t = 0)]
    distance_us: u64,
    /// Folder for the peers, which later runs reuse. Defaults to `leasehold-peers` in the temporary directory.
    #[arg(long)]
    peers_dir: Option<PathBuf>,
    /// Folder for the data, on a disk. Defaults to `target/bench`, or `/var/tmp` for a server.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// CSV file that keeps each result as it arrives.
    #[arg(long, default_value = "target/bench/peers.csv")]
    results: PathBuf,
    /// Go on with the run in `--results`, and measure only what it lacks.
    #[arg(long)]
    resume: bool,
    /// Measure nothing, and write the manual's page, its chart and the README's table again from `docs/bench.csv`.
    #[arg(long, exclusive = true)]
    rewrite: bool,
    /// One line of JSON per row instead of a table.
    #[arg(long)]
    json: bool,
}

impl Args {
    fn stores(&self) -> Vec<BackendName> {
        let is_possible = |store: &BackendName| self.distance_us == 0 || *store != BackendName::Sqlite;
        STORES.into_iter().filter(|store| self.only.contains(store)).filter(is_possible).collect()
    }

    fn peers_folder(&self) -> PathBuf {
        self.peers_dir.clone().unwrap_or_else(default_folder)
    }

    fn common(&self, store: BackendName) -> Common {
        Common {
            backend: store,
            synchronous: Sync::Full,
            dir: self.dir.clone(),
            sync_delay_us: 0,
            distance_us: self.distance_us,
            json: self.json,
        }
    }

    /// Returns the command with those options that change the figures.
    fn command(&self, profile: &str) -> String {
        let stores: Vec<_> = self.stores().into_iter().map(BackendName::as_str).collect();
        let options = [
            (profile != "dist").then(|| format!("--{profile}")),
            (stores.len() < STORES.len()).then(|| format!("--only {}", stores.join(","))),
            self.from.map(|language| format!("--from {}", language.title().to_lowercase())),
            (self.executions != EXECUTIONS).then(|| format!("--executions {}", self.executions)),
            (self.rounds != ROUNDS).then(|| format!("--rounds {}", self.rounds)),
            (self.distance_us != 0).then(|| format!("--distance-us {}", self.distance_us)),
        ];
        options.into_iter().flatten().fold(PUBLISHED.to_owned(), |command, option| format!("{command} {option}"))
    }
}

fn default_folder() -> PathBuf {
    std::env::temp_dir().join("leasehold-peers")
}

/// Runs the bench. Fails if a side finishes nothing, or other work than it was given.
pub(super) async fn run(args: &Args) -> BenchResult<()> {
    if args.rewrite {
        return pages::publish(&pages::published()?);
    }
    if args.live {
        return live::run(args).await;
    }
    if args.older {
        return older::run(args).await;
    }

    let sides: Vec<_> = args.stores().into_iter().flat_map(|store| roster::sides(store, args.from)).collect();
    let is_used = |language: &Language| sides.iter().any(|side| side.language == *language);
    if is_used(&Language::Node) {
        from_sdks::check_build()?;
    }
    let mut sheet = open_sheet(args)?;
    let installed = Installed::prepare(&args.peers_folder(), &sides).await?;
    for language in [Language::Node, Language::Python].into_iter().filter(is_used) {
        let output = program::run(&[installed.interpreter(language), "--version".to_owned()], 1).await?;
        let number = output.text.trim().trim_start_matches(|letter: char| !letter.is_ascii_digit());
        sheet.add_version(format!("{} {number}", language.title()));
    }
    for store in args.stores() {
        if let Err(cause) = measure(args, store, &installed, &mut sheet).await {
            return Err(format!("{cause}\n`--resume` goes on with the results in {}", args.results.display()).into());
        }
    }
    if args.json {
        print_json(&sheet);
    } else {
        line(&format!(
            "\n{}\n\nAll results are in {}.",
            table::by_language(&table::rows(&sheet)),
            args.results.display()
        ));
    }
    if sheet.command == PUBLISHED { pages::publish(&sheet) } else { Ok(()) }
}

/// Returns an empty sheet, or that of the run to resume.
fn open_sheet(args: &Args) -> BenchResult<Sheet> {
    // Cargo names the folder of a program after its profile.
    let program = std::env::current_exe()?;
    let profile = program.parent().and_then(|folder| folder.file_name()).ok_or("the bench lies in no folder")?;
    let command = args.command(&profile.to_string_lossy());
    let machine = host::description()?;
    let file = args.results.display();
    if !args.resume {
        args.results.parent().map_or(Ok(()), fs::create_dir_all)?;
        let versions = vec![format!("{OURS} {}", env!("CARGO_PKG_VERSION"))];
        return Ok(Sheet { command, machine, versions, series: Vec::new() });
    }
    let text = fs::read_to_string(&args.results).map_err(|error| format!("{file}: {error}"))?;
    let sheet = Sheet::parse(&text).map_err(|cause| format!("{file}: {cause}"))?;
    if sheet.command != command || sheet.machine != machine {
        return Err(format!("{file} holds another run: `{}` on {}", sheet.command, sheet.machine).into());
    }
    Ok(sheet)
}

/// Measures what the sheet lacks on one store.
async fn measure(args: &Args, store: BackendName, installed: &Installed, sheet: &mut Sheet) -> BenchResult<()> {
    let common = args.common(store);
    let report = common.report("peers");
    let place = stores::open(&common)?;
    let site = theirs::Site::of(&common, &*place)?;
    let settings = place.settings().await?;
    report.note(&settings);
    // The settings of a server begin with its name and its version.
    if store != BackendName::Sqlite {
        sheet.add_version(settings.split(' ').take(2).collect::<Vec<_>>().join(" "));
    }
    for round in 1..=args.rounds.get() {
        report.note(&format!("round {round}, load {}", machine::load()));
        for mut run in roster::runs(store, args.from) {
            run.figures =
                run.figures.iter().copied().filter(|&figure| sheet.needs(store, &run, figure, round)).collect();
            if run.figures.is_empty() {
                continue;
            }
            let language = run.side.language;
            let count = run.count(args.executions.get());
            let samples = match run.side.launch {
                Launch::Bench => ours::measure(&*place, &run, count).await,
                Launch::Embedded => site.measure(installed.command(language, install::JOBS), &run, count).await,
                Launch::Sdk(script) => {
                    from_sdks::measure(&*place, installed.interpreter(language), script, &run, count).await
                }
                Launch::Peer(program) => site.measure(installed.command(language, program), &run, count).await,
                Launch::Offline { server, program } => {
                    let command = [installed.offline(server), installed.command(language, program)].concat();
                    site.measure(command, &run, count).await
                }
            };
            let name = format!("{} in {}, {}", run.side.system, language.title(), run.setting.text);
            for sample in samples.map_err(|cause| format!("{name}: {cause}"))? {
                let value = table::number(sample.value);
                report.note(&format!("  {value:>8} {:<3} {:<7} {name}", sample.figure.unit(), sample.figure.name()));
                sheet.add(store, &run, sample);
            }
            for package in run.side.packages {
                sheet.add_version(format!("{package} {}", install::version(package)?));
            }
            fs::write(&args.results, sheet.to_string())?;
        }
    }
    Ok(())
}

fn print_json(sheet: &Sheet) {
    for row in table::rows(sheet) {
        let mut report = Report::on("peers", row.default.store.as_str(), true);
        for ours in [row.default].into_iter().chain(row.tuned) {
            let parameters = [
                ("from", json!(ours.language.title())),
                ("setting", json!(ours.setting)),
                ("peer", json!(row.peer.system)),
                ("peer_from", json!(row.peer.language.title())),
                ("peer_setting", json!(row.peer.setting)),
                ("peer_value", json!(row.peer.median())),
                ("ratio", json!(ours.ratio(row.peer))),
                ("verdict", json!(ours.verdict(row.peer).name())),
                ("command", json!(sheet.command)),
            ];
            let metric = format!("{}_{}", ours.figure.name(), if ours.figure.is_rate() { "per_s" } else { "ms" });
            report.add(&metric, ours.median(), ours.figure.unit(), &parameters);
        }
        report.print();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::{Command, Options};
    use clap::Parser;

    fn command(profile: &str, options: &str) -> String {
        let words = ["bench", "peers"].into_iter().chain(options.split_whitespace());
        let Command::Peers(args) = Options::parse_from(words).command else { panic!("another bench") };
        args.command(profile)
    }

    #[test]
    fn only_a_whole_run_of_the_dist_build_is_published() {
        assert_eq!(command("dist", "--resume --only sqlite,redis,postgres"), PUBLISHED);
        assert_eq!(command("debug", ""), format!("{PUBLISHED} --debug"));
        for options in ["--only postgres,redis", "--from rust", "--rounds 1", "--executions 9"] {
            assert_eq!(command("dist", options), format!("{PUBLISHED} {options}"));
        }
        assert_ne!(command("dist", "--distance-us 1500"), PUBLISHED);
    }
}
