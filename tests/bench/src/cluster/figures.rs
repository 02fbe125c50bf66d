//! Adds samples and bounds to a report.

use crate::machine;
use crate::report::Report;
use crate::summary::{median, percentile};
use leasehold_faults::rig::options::Setup;
use serde_json::{Value, json};

/// The bounds of a figure, as pairs such as `("at_most", 1.0)` and `("aim", 0.15)`.
pub(super) type Bounds<'a> = &'a [(&'static str, f64)];

/// Begins the report of a bench of processes.
pub(super) fn report(name: &'static str, bench: &Setup) -> Report {
    let report = Report::on(name, bench.backend.as_str(), bench.json);
    report.note(&format!("load {}", machine::load()));
    report
}

/// Adds one figure.
pub(super) fn figure(report: &mut Report, metric: &str, value: f64, unit: &'static str, bounds: Bounds<'_>) {
    report.add(metric, value, unit, &parameters(bounds));
}

/// Adds p50, p99 and the maximum of durations in ms, each with its bounds.
pub(super) fn spread(report: &mut Report, name: &str, times: &[f64], bounds: [Bounds<'_>; 3]) {
    let values = [("p50", median(times)), ("p99", percentile(times, 0.99)), ("max", percentile(times, 1.0))];
    for ((rank, value), bounds) in values.into_iter().zip(bounds) {
        let mut parameters = parameters(bounds);
        parameters.insert(0, ("samples", json!(times.len())));
        report.add(&format!("{name}_{rank}_ms"), value, "ms", &parameters);
    }
}

fn parameters(bounds: Bounds<'_>) -> Vec<(&'static str, Value)> {
    bounds.iter().map(|(name, bound)| (*name, json!(bound))).collect()
}
