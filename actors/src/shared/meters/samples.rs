//! Collects the samples of one scrape and writes them as Prometheus text.
//!
//! Each part of the node adds its values to a `SampleSet` when the metrics are scraped, so nothing is registered in
//! advance. The names, types and labels come from `table.rs`.

use super::histogram::Histogram;
use super::table::{Kind, Metric, PREFIX, TABLE};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;

/// One series. A histogram uses `histogram`, and any other metric uses `value`.
#[derive(Debug, Default)]
struct Sample {
    value: f64,
    histogram: Histogram,
}

/// The samples of each row of the table, by the values of its labels. Samples with equal labels are summed.
#[derive(Debug)]
pub(crate) struct SampleSet([BTreeMap<Vec<String>, Sample>; TABLE.len()]);

impl Default for SampleSet {
    fn default() -> Self {
        Self([const { BTreeMap::new() }; TABLE.len()])
    }
}

impl SampleSet {
    /// Returns the series with these label values, which must be in the table's order. Creates it if necessary.
    fn sample(&mut self, metric: Metric, labels: &[&str]) -> &mut Sample {
        if cfg!(any(debug_assertions, feature = "chaos")) {
            assert_eq!(labels.len(), TABLE[metric as usize].labels.len(), "{metric:?}");
        }
        // Replace control characters, because callers choose the kinds, and the scrape may be read in a terminal.
        let labels = labels.iter().map(|label| label.replace(char::is_control, "\u{fffd}"));
        self.0[metric as usize].entry(labels.collect()).or_default()
    }

    /// Adds to a counter or a gauge.
    pub fn count(&mut self, metric: Metric, labels: &[&str], count: u64) {
        self.sample(metric, labels).value += count as f64;
    }

    /// Raises a gauge of seconds to at least `ms`.
    pub fn longest(&mut self, metric: Metric, labels: &[&str], ms: u64) {
        let sample = self.sample(metric, labels);
        sample.value = sample.value.max(ms as f64 / 1e3);
    }

    pub fn histogram(&mut self, metric: Metric, labels: &[&str], histogram: &Histogram) {
        self.sample(metric, labels).histogram.merge(histogram);
    }

    pub fn into_text(self) -> String {
        let mut registry = Registry::with_prefix(PREFIX);
        let mut text = String::new();
        registry.register_collector(Box::new(self));
        prometheus_text::encode(&mut text, &registry).expect("a string takes any text");
        text
    }
}

impl Collector for SampleSet {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (row, samples) in TABLE.iter().zip(&self.0) {
            let kind = match row.kind {
                Kind::Gauge => MetricType::Gauge,
                Kind::Counter => MetricType::Counter,
                Kind::Histogram(_) => MetricType::Histogram,
            };
            let mut family = encoder.encode_descriptor(row.name, row.help, None, kind)?;
            for (values, Sample { value, histogram }) in samples {
                let labels = row.labels.iter().copied().zip(values.iter().map(String::as_str));
                // An empty value means that the series has no such label.
                let labels: Vec<_> = labels.filter(|(_, value)| !value.is_empty()).collect();
                let mut series = family.encode_family(&labels)?;
                match row.kind {
                    Kind::Gauge if value.fract() == 0.0 => series.encode_gauge(&(*value as u64))?,
                    Kind::Gauge => series.encode_gauge(value)?,
                    Kind::Counter => series.encode_counter::<NoLabelSet, _, u64>(&(*value as u64), None)?,
                    Kind::Histogram(scale) => {
                        let scaled = |value: &u64| *value as f64 / scale.per_unit;
                        let buckets: Vec<_> = scale.bounds.iter().map(scaled).zip(histogram.buckets).collect();
                        series.encode_histogram::<NoLabelSet>(
                            scaled(&histogram.sum),
                            histogram.count(),
                            &buckets,
                            None,
                        )?;
                    }
                }
            }
        }
        Ok(())
    }
}
