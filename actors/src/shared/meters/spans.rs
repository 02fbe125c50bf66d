//! Finds the earliest of many instants in bounded memory.
//!
//! The metrics report the longest wait of a lane, which can have millions of waiting executions. So nearby instants are
//! merged into a span, which keeps only its bounds and a count.

use leasehold_core::time::TimestampMs;
use std::collections::VecDeque;

/// The number of spans from which neighbours are merged.
const SPANS_MAX: usize = 256;

/// A merged span covers at most `1 / PARTS` of the whole range.
const PARTS: u64 = 64;

struct Span {
    first: TimestampMs,
    last: TimestampMs,
    count: u64,
}

/// A multiset of instants, kept as disjoint spans in ascending order.
///
/// A span keeps its bounds when instants are removed. So `earliest` may be too early by one span, but never too late.
#[derive(Default)]
pub(super) struct Spans(VecDeque<Span>);

impl Spans {
    pub fn earliest(&self) -> Option<TimestampMs> {
        self.0.front().map(|span| span.first)
    }

    pub fn insert(&mut self, at: TimestampMs) {
        let place = self.0.partition_point(|span| span.last < at);
        match self.0.get_mut(place) {
            Some(span) if span.first <= at => span.count += 1,
            _ => self.0.insert(place, Span { first: at, last: at, count: 1 }),
        }
        if self.0.len() < SPANS_MAX {
            return;
        }

        // There are too many spans, so merge neighbours.
        let width = self.0[SPANS_MAX - 1].last.since(self.0[0].first) / PARTS;
        for span in std::mem::take(&mut self.0) {
            match self.0.back_mut() {
                Some(open) if span.last.since(open.first) <= width => {
                    open.last = span.last;
                    open.count += span.count;
                }
                _ => self.0.push_back(span),
            }
        }
    }

    /// Removes an instant, which must have been inserted before.
    pub fn remove(&mut self, at: TimestampMs) {
        let place = self.0.partition_point(|span| span.last < at);
        let Some(span) = self.0.get_mut(place) else { return };
        span.count -= 1;
        if span.count == 0 {
            self.0.remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_stays_bounded_and_never_looks_younger() {
        for stride in [1, 7919] {
            let mut spans = Spans::default();
            for number in 0..6400 {
                spans.insert(TimestampMs(number * stride % 6400));
                assert!(spans.0.len() < SPANS_MAX);
            }
            for at in 0..6400 {
                assert!((at - 100..=at).contains(&spans.earliest().unwrap().0), "{at}");
                spans.remove(TimestampMs(at));
            }
            assert_eq!(spans.earliest(), None);
        }
    }
}
