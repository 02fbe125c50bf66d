//! Runs stages side by side, and prints the elapsed and the processor time of each.
//!
//! Each stage is a process of this program, because the system counts processor time and sets priority by process.

use std::panic::resume_unwind;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use tempfile::NamedTempFile;

use crate::failure::{During, Failure, Outcome};
use crate::steps::{seconds, timed};
use crate::table;

/// Makes `xtask test` the process of one stage.
pub const STAGE_FLAG: &str = "--stage";

/// Runs its arguments, and writes their processor time into the file `$0`.
const TIMED: &str = r#""$@"; status=$?; times >"$0"; exit $status"#;

/// Two lists of stages that run side by side. The next phase begins once all have passed.
pub struct Phase<'a> {
    /// Stages with real time limits, which often wait.
    pub foreground: &'a [&'a str],
    /// Stages that may be slowed at will.
    pub background: &'a [&'a str],
    /// The `nice` value of those. At 15 they get the processor almost only while the others wait.
    pub niceness: u8,
}

#[derive(Clone, Copy)]
enum Priority {
    Foreground,
    Background { niceness: u8 },
}

struct Finished {
    name: String,
    elapsed: Duration,
    processor: Duration,
    has_passed: bool,
}

/// Runs the phases, and closes with a table. A phase runs all its stages, so that one run shows all failures.
pub fn run(phases: &[Phase<'_>]) -> Outcome {
    let program = env::current_exe().during("the path of xtask")?;
    let (stages, elapsed) = timed(|| run_phases(&program, phases));
    let stages = stages?;
    let failed: Vec<_> = stages.iter().filter(|stage| !stage.has_passed).map(|stage| &*stage.name).collect();
    let processor = stages.iter().map(|stage| stage.processor).sum();
    let total = Finished { name: "total".to_owned(), elapsed, processor, has_passed: failed.is_empty() };
    let rows = stages.iter().chain([&total]).map(|stage| {
        let result = if stage.has_passed { "ok" } else { "FAILED" };
        vec![stage.name.clone(), seconds(stage.elapsed), seconds(stage.processor), result.to_owned()]
    });
    println!("\n{}", table::render(&["stage", "elapsed", "processor", "result"], &rows.collect::<Vec<_>>()));
    if failed.is_empty() { Ok(()) } else { Err(Failure::new(format!("test: {}", failed.join(", ")))) }
}

fn run_phases(program: &Path, phases: &[Phase<'_>]) -> Outcome<Vec<Finished>> {
    let in_turn = |names: &[&str], priority| -> Outcome<Vec<_>> {
        names.iter().map(|name| run_stage(program, name, priority)).collect()
    };
    let mut stages = Vec::new();
    for phase in phases {
        thread::scope(|scope| {
            let background =
                scope.spawn(|| in_turn(phase.background, Priority::Background { niceness: phase.niceness }));
            stages.extend(in_turn(phase.foreground, Priority::Foreground)?);
            stages.extend(background.join().unwrap_or_else(|panic| resume_unwind(panic))?);
            Ok(())
        })?;
        if stages.iter().any(|stage| !stage.has_passed) {
            break;
        }
    }
    Ok(stages)
}

/// Runs a stage. One in the background prints its output at its end, in one piece.
fn run_stage(program: &Path, name: &str, priority: Priority) -> Outcome<Finished> {
    let times = NamedTempFile::new().during(name)?;
    let mut command = Command::new("sh");
    command.args(["-c", TIMED]).arg(times.path()).stdin(Stdio::null());
    let shown = match priority {
        Priority::Foreground => {
            println!("== {name}");
            command.stdout(Stdio::inherit()).stderr(Stdio::inherit());
            name.to_owned()
        }
        Priority::Background { niceness } => {
            command.args(["nice", "-n", &niceness.to_string()]);
            format!("{name} (background)")
        }
    };
    let (output, elapsed) = timed(|| command.arg(program).args(["test", STAGE_FLAG, name]).output());
    let output = output.during(name)?;
    if let Priority::Background { .. } = priority {
        print!("== {shown}\n{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    }
    let times = fs::read_to_string(times).during(name)?;
    let processor = processor_time(&times).ok_or_else(|| Failure::new(format!("`times` printed {times:?}")))?;
    Ok(Finished { name: shown, elapsed, processor, has_passed: output.status.success() })
}

/// Adds up the output of the shell's `times`, whose words look like `2m3.5s`.
fn processor_time(times: &str) -> Option<Duration> {
    let duration = |word: &str| {
        let (minutes, seconds) = word.strip_suffix('s')?.split_once('m')?;
        // Bash writes the decimal mark of the locale.
        let seconds = seconds.replace(',', ".").parse().ok()?;
        Some(Duration::from_mins(minutes.parse().ok()?) + Duration::from_secs_f64(seconds))
    };
    times.split_whitespace().map(duration).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_times_of_a_shell_are_added_up() {
        assert_eq!(
            processor_time("0m0.000000s 0m0.250000s\n2m3,500s 0m1.000s\n"),
            Some(Duration::from_millis(124_750))
        );
        assert_eq!(processor_time("12.5"), None);
    }

    #[test]
    fn a_failure_of_either_priority_ends_the_run_after_its_phase() {
        for (foreground, background) in [(&["a", "b"][..], &[][..]), (&[], &["a", "b"])] {
            let phases = [
                Phase { foreground, background, niceness: 1 },
                Phase { foreground: &["c"], background: &[], niceness: 0 },
            ];
            let results = |program| -> Vec<_> {
                run_phases(Path::new(program), &phases).unwrap().iter().map(|stage| stage.has_passed).collect()
            };
            assert_eq!(results("true"), [true; 3]);
            assert_eq!(results("false"), [false; 2]);
        }
    }
}
