//! `leasehold demo`: a shop fulfils its orders while its worker and its server are killed.
//!
//! [`shop`] is the code that a user would write, [`story`] runs it and kills its processes, and [`ledger`] checks that
//! every order was charged once, and then shipped or refunded once.

mod child;
mod ledger;
mod open;
mod process;
mod shop;
mod story;

pub use child::worker;

use crate::serve::process::Stop;
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_cli::{DemoArgs, output};
use leasehold_core::explain::quoted;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use story::Report;

/// The exit code that a shell expects after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// The maximum number of problems that are printed without `--json`.
const PROBLEMS_SHOWN: usize = 20;

type Fallible<T = ()> = Result<T, Box<dyn Error>>;

/// The action that the demo takes once its check has passed.
#[derive(Clone, Copy, PartialEq)]
enum Afterwards {
    Exit,
    ServeDashboard,
}

/// Runs the demo. It fails if an effect was lost or repeated.
pub async fn run(args: DemoArgs) -> ExitCode {
    exit_code(Box::pin(perform(&args, Afterwards::Exit)).await)
}

/// Runs the demo, and then serves its store with the dashboard until it is told to stop.
pub async fn open(args: DemoArgs) -> ExitCode {
    exit_code(Box::pin(perform(&args, Afterwards::ServeDashboard)).await)
}

fn exit_code(ended: Fallible<ExitCode>) -> ExitCode {
    ended.unwrap_or_else(|error| {
        output::note(&format!("error: {error}"));
        ExitCode::FAILURE
    })
}

async fn perform(args: &DemoArgs, afterwards: Afterwards) -> Fallible<ExitCode> {
    if afterwards == Afterwards::ServeDashboard {
        open::require_loopback(args.listen)?;
    }
    let file = fresh_file(args)?;
    let mut stop = Stop::new()?;
    output::note(&format!("The store is {}", file.display()));
    if let Some(warning) = crate::log::UNOPTIMISED {
        output::note(&format!("Note: {warning}"));
    }

    let report = tokio::select! {
        biased;
        _ = stop.next() => {
            output::note(&format!("\nstopped; the unfinished work is stored in {}", file.display()));
            return Ok(ExitCode::from(INTERRUPTED));
        }
        report = story::play(args, &file) => report?,
    };
    output::data(&if args.json { serde_json::to_string(&report)? } else { summary(&report) });
    if !report.problems.is_empty() {
        return Ok(ExitCode::FAILURE);
    }

    match afterwards {
        Afterwards::ServeDashboard => open::serve(args, &file, stop).await?,
        Afterwards::Exit if args.json => {}
        Afterwards::Exit => output::data(&next_steps(&report)?),
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the given file, or one in the system's directory for temporary files. The demo leaves it there.
fn fresh_file(args: &DemoArgs) -> Fallible<PathBuf> {
    let name = || format!("leasehold-demo-{:08x}.db", SystemEntropy::default().next_u64() >> 32);
    let file = args.path.clone().unwrap_or_else(|| std::env::temp_dir().join(name()));
    if file.exists() {
        return Err(format!("{} already exists; the demo needs a new file", file.display()).into());
    }
    Ok(std::path::absolute(file)?)
}

fn summary(report: &Report) -> String {
    let Report { orders, charged, shipped, refunded, repeated_calls, problems, .. } = report;
    let mut lines = vec![
        format!("\n{orders} orders: {charged} charged, {shipped} shipped, {refunded} refunded for a wrong address."),
        format!("{repeated_calls} calls were sent again after a timeout or a kill, with the same idempotency key."),
    ];

    if problems.is_empty() {
        lines.push("Nothing was lost, nothing took effect twice, and no stored step ran again.".to_owned());
    } else {
        lines.push(format!("The check FAILED with {} problems; --json prints them all.", problems.len()));
        lines.extend(problems.iter().take(PROBLEMS_SHOWN).map(|problem| format!("  {problem}")));
    }
    lines.join("\n")
}

/// Returns the commands that show what the demo has left in its store. They work from any folder.
fn next_steps(report: &Report) -> Fallible<String> {
    let word = |path: &Path| quoted(&path.to_string_lossy());
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_else(|| "leasehold".into()));
    // A bare name was found through `PATH`.
    let program = if program.components().count() > 1 { std::path::absolute(program)? } else { program };

    let (program, file) = (word(&program), word(&report.file));
    let Report { refunded_order, interrupted_order, .. } = report;
    Ok(format!(
        "\nTo look further, serve the file:\n  \
         LEASEHOLD_STORE__KIND=sqlite LEASEHOLD_STORE__PATH={file} {program} serve\n\
         Then, in a second terminal:\n  \
         {program} stats\n  \
         {program} search --state failed --limit 5\n  \
         {program} explain {refunded_order}\n  \
         {program} steps {interrupted_order}"
    ))
}
