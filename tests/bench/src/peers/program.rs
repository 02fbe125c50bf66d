//! Runs the program of a side, and reads its figures. `measure.js` describes the output.

use super::figure::Figure;
use super::host;
use super::sheet::Sample;
use crate::BenchResult;
use leasehold_services::Program;
use std::path::Path;
use std::time::Duration;

/// The longest run of one program, for each 10,000 jobs.
const PATIENCE: Duration = Duration::from_mins(3);

/// A script prints these before and after its paced tasks.
const MARKS: [&str; 2] = ["paced begins", "paced ends"];

/// The figure of a script that submits the backlog for [`Figure::Cold`].
pub(super) const FILL: &str = "fill";

/// The output of a program that has ended.
pub(super) struct Output {
    pub text: String,
    /// The processor time of all processes at each mark, in milliseconds.
    marks: Vec<f64>,
}

/// Runs a program with so many jobs. It inherits no variable, so that none points it to another server.
pub(super) async fn run(command: &[String], count: usize) -> BenchResult<Output> {
    let words: Vec<_> = command.iter().map(String::as_str).collect();
    let variables = [("PATH".to_owned(), "/usr/sbin:/usr/bin:/sbin:/bin".to_owned())];
    let program = Program::start(Path::new(words[0]), &words[1..], &variables)?;
    let patience = PATIENCE * count.div_ceil(10_000) as u32;
    let mut marks = Vec::new();
    let mut ticks = tokio::time::interval(Duration::from_millis(50));
    let began = ticks.tick().await;
    while program.is_alive() {
        if MARKS.get(marks.len()).is_some_and(|mark| program.log().contains(mark)) {
            marks.push(host::processor_ms()?);
        }
        if ticks.tick().await - began > patience {
            return Err(format!("`{}` has not ended in {patience:?}:\n{}", words.join(" "), program.log()).into());
        }
    }
    Ok(Output { text: program.log(), marks })
}

impl Output {
    /// Fails unless the script has submitted its backlog.
    pub fn check_filled(&self) -> BenchResult<()> {
        if !self.text.contains(&format!("figure {FILL} ")) {
            return Err(format!("the backlog was not submitted. The output:\n{}", self.text).into());
        }
        Ok(())
    }

    /// Returns a sample of each figure, or an error with all output.
    pub fn samples(&self, figures: &[Figure], count: usize) -> BenchResult<Vec<Sample>> {
        let samples: BenchResult<_> = figures.iter().map(|&figure| self.sample(figure, count)).collect();
        Ok(samples.map_err(|cause| format!("{cause}. The output:\n{}", self.text))?)
    }

    /// Returns the rate of a figure that is not in the tables, or an error with all output.
    pub fn rate(&self, name: &str, count: usize) -> BenchResult<f64> {
        let (finished, seconds, _) =
            self.line(name, count).map_err(|cause| format!("{cause}. The output:\n{}", self.text))?;
        Ok(finished as f64 / seconds)
    }

    /// Reads `figure NAME FINISHED SECONDS whole|cut`. The last result is true for `cut`.
    fn line(&self, name: &str, count: usize) -> BenchResult<(usize, f64, bool)> {
        let opening = format!("figure {name} ");
        let line =
            self.text.lines().find_map(|line| line.strip_prefix(&opening)).ok_or(format!("no figure of {name}"))?;
        let [finished, seconds, end @ ("whole" | "cut")] = line.split(' ').collect::<Vec<_>>()[..] else {
            return Err(format!("a malformed figure of {name}").into());
        };
        let (finished, seconds): (usize, f64) = (finished.parse()?, seconds.parse()?);
        if !(1..=count).contains(&finished) || !seconds.is_normal() || seconds < 0.0 {
            return Err(format!("{name} has finished {finished} of {count} in {seconds} s").into());
        }
        Ok((finished, seconds, end == "cut"))
    }

    fn sample(&self, figure: Figure, count: usize) -> BenchResult<Sample> {
        let (finished, seconds, cut_off) = self.line(figure.source(), count)?;
        let value = match (figure, &self.marks[..]) {
            (Figure::P99, _) => seconds * 1000.0,
            (Figure::Processor, &[before, after]) if after > before => (after - before) / finished as f64,
            (Figure::Processor, _) => return Err("the paced tasks were too few to read their processor time".into()),
            _ => finished as f64 / seconds,
        };
        Ok(Sample { figure, value, cut_off })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, marks: &[f64], figure: Figure) -> BenchResult<(f64, bool)> {
        let sample = Output { text: text.to_owned(), marks: marks.to_vec() }.sample(figure, 100)?;
        Ok((sample.value, sample.cut_off))
    }

    #[test]
    fn a_figure_is_found_among_other_output() {
        let output = "a warning\nfigure bulk 100 0.5 whole\nfigure drain 6 3 cut\n";
        assert_eq!(read(output, &[], Figure::Bulk).unwrap(), (200.0, false));
        assert_eq!(read(output, &[], Figure::Drain).unwrap(), (2.0, true));
    }

    #[test]
    fn paced_tasks_have_a_time_and_a_cost() {
        let output = "figure p99 100 0.125 whole\n";
        assert_eq!(read(output, &[], Figure::P99).unwrap(), (125.0, false));
        assert_eq!(read(output, &[1000.0, 1250.0], Figure::Processor).unwrap(), (2.5, false));
        assert!(read(output, &[1000.0], Figure::Processor).is_err());
    }

    #[test]
    fn a_missing_or_impossible_figure_is_refused() {
        for rest in ["0 3 cut", "101 1 whole", "5 0 whole", "5 -1 whole", "5 NaN whole", "5 1", "5 1 half"] {
            assert!(read(&format!("figure drain {rest}"), &[], Figure::Drain).is_err(), "{rest}");
        }
        assert!(read("figure bulk 100 1 whole", &[], Figure::Drain).is_err());
    }
}
