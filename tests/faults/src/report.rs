//! Metrics, as a table or as lines of JSON.

use super::Fallible;
use serde_json::{Map, Value, json};
use std::ops::{Bound, RangeBounds};

/// The measurements of a bench or a proof.
#[derive(Debug)]
pub struct Report {
    bench: &'static str,
    backend: &'static str,
    json: bool,
    rows: Vec<Row>,
    /// The metrics that lie outside their bounds.
    broken: Vec<String>,
}

#[derive(Debug)]
struct Row {
    metric: String,
    value: f64,
    unit: &'static str,
    parameters: Vec<(&'static str, Value)>,
}

impl Report {
    /// Begins a report on a store of any name.
    pub fn on(bench: &'static str, backend: &'static str, json: bool) -> Self {
        Self { bench, backend, json, rows: Vec::new(), broken: Vec::new() }
    }

    /// Adds a metric with the parameters it was measured under.
    pub fn add(&mut self, metric: &str, value: f64, unit: &'static str, parameters: &[(&'static str, Value)]) {
        self.rows.push(Row { metric: metric.to_owned(), value, unit, parameters: parameters.to_vec() });
    }

    /// Adds a count that fails the [verdict](Self::verdict) outside its inclusive bounds.
    pub fn must(&mut self, metric: &str, value: f64, unit: &'static str, bounds: impl RangeBounds<f64>) {
        let shown = |(name, bound): (_, Bound<&f64>)| match bound {
            Bound::Included(bound) => Some((name, json!(bound))),
            _ => None,
        };
        let ends = [("at_least", bounds.start_bound()), ("at_most", bounds.end_bound())];
        self.add(metric, value, unit, &ends.into_iter().filter_map(shown).collect::<Vec<_>>());
        self.broken.extend((!bounds.contains(&value)).then(|| metric.to_owned()));
    }

    /// Prints everything, and fails if a count lies outside its bounds.
    pub fn verdict(&self) -> Fallible {
        self.print();
        if self.broken.is_empty() { Ok(()) } else { Err(format!("out of bounds: {}", self.broken.join(", ")).into()) }
    }

    /// Says something for people while the bench runs.
    pub fn note(&self, text: &str) {
        if !self.json {
            line(text);
        }
    }

    /// Prints everything.
    pub fn print(&self) {
        if self.json {
            for row in &self.rows {
                line(&self.json_line(row));
            }
            return;
        }
        line(&format!("{} on {}", self.bench, self.backend));
        for row in &self.rows {
            let parameters: Vec<_> = row.parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
            line(&format!("  {:<28} {:>14} {:<12} {}", row.metric, number(row.value), row.unit, parameters.join(" ")));
        }
    }

    fn json_line(&self, row: &Row) -> String {
        let mut object = Map::new();
        object.insert("bench".into(), json!(self.bench));
        object.insert("backend".into(), json!(self.backend));
        object.insert("metric".into(), json!(row.metric));
        object.insert("value".into(), json!(row.value));
        object.insert("unit".into(), json!(row.unit));
        for (name, value) in &row.parameters {
            object.insert((*name).into(), value.clone());
        }
        Value::Object(object).to_string()
    }
}

/// As many digits as a reader needs.
fn number(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 || large.fract() == 0.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.3}"),
    }
}

/// Prints a line.
#[expect(clippy::print_stdout, reason = "the report is what a bench is for")]
pub fn line(text: &str) {
    println!("{text}");
}
