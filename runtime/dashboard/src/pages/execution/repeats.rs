//! Folds consecutive tries of a step that failed with the same error into one row of the timeline.

use super::journal::Step;
use std::collections::{BTreeSet, HashMap};

/// The minimum number of tries with the same error that are collapsed into one row.
const FOLDED_MIN: usize = 3;

/// A series of equal tries. The row of the last try stands for all of them.
#[derive(Clone)]
pub(super) struct Repeat<'a> {
    /// Identifies the series in the URL. It does not change when the series grows.
    pub key: String,
    pub first: &'a Step,
    pub is_unfolded: bool,
}

/// The series among some steps of one journal.
#[derive(Default)]
pub(super) struct Repeats<'a> {
    /// Each series, by the `seq` (journal entry number) of its last try.
    by_last: HashMap<u64, Repeat<'a>>,
    /// The `seq` of each try that gets no row, because its series is collapsed.
    hidden: BTreeSet<u64>,
}

impl<'a> Repeats<'a> {
    /// Finds the series among `steps`. `path` identifies their journal (see `Branch::path`), and `toggled` has the keys
    /// of the rows that the viewer has expanded.
    pub fn among(steps: &[&'a Step], path: &str, toggled: &BTreeSet<String>) -> Self {
        let mut tries: Vec<_> = steps.iter().copied().filter(|step| step.is_retried()).collect();
        // The tries of parallel steps are interleaved in the journal, so sort them by `first_seq`, which all tries of
        // one step share.
        tries.sort_by_key(|step| (step.first_seq, step.seq));
        let all_series = tries.chunk_by(|one, next| one.first_seq == next.first_seq && one.error == next.error);

        let mut repeats = Self::default();
        for series in all_series.filter(|series| series.len() >= FOLDED_MIN) {
            let last = series.len() - 1;
            let key = format!("t{path}{}", series[0].seq);
            let is_unfolded = toggled.contains(&key);
            if !is_unfolded {
                repeats.hidden.extend(series[..last].iter().map(|step| step.seq));
            }
            repeats.by_last.insert(series[last].seq, Repeat { key, first: series[0], is_unfolded });
        }
        repeats
    }

    pub fn hides(&self, step: &Step) -> bool {
        self.hidden.contains(&step.seq)
    }

    /// Returns the series that ends with this try.
    pub fn ending_with(&self, step: &Step) -> Option<Repeat<'a>> {
        self.by_last.get(&step.seq).cloned()
    }
}
