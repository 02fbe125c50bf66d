//! Plans the retention sweep, which walks the index of finished executions by their *end*, the time they finished.
//!
//! The sweep itself is in `services/retention`. This file tracks how far it has come, and when it must run next.
//!
//! Each [class](crate::services::retention) has a *cut*, the position in the index up to which its executions may be
//! deleted, and a cursor (`progress.judged`), up to which they have been examined.
//!
//! A *pass* fixes the cuts, and moves each cursor up to its cut. Each turn of the sweep does a bounded part of that,
//! such as one page. A page starts at the lowest cursor, and serves all classes that it reaches.
//!
//! For a rule with a maximum age, the cut follows from the clock. For a rule with a maximum count, it follows from the
//! *tally*, a running count of the finished executions.
//!
//! `reminders` holds the time of each partition's next `CleanupMarker`, at which it has something else to delete.

use leasehold_core::partition::Partition;
use leasehold_core::retention::{Cutoffs, RetentionRules, SweepProgress};
use leasehold_core::search::SearchCursor;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The tally counts an execution only this long after its end. Until then, a commit in flight may add an earlier end.
pub(crate) const COUNT_LAG_MS: u64 = 250;

/// After a partition changes its owner, the executions that ended within this period are examined again, because the
/// previous owner's reports of them may be lost.
const UNREPORTED_MS: u64 = 600_000;

/// The state of the sweep between two turns.
#[derive(Default)]
pub(crate) struct Plan {
    pub rules: Option<Arc<RetentionRules>>,
    /// False while the store is known to hold neither rules nor progress.
    pub stored: bool,
    /// The cursors of the classes and the tally, which are saved from time to time.
    pub progress: SweepProgress,
    /// The number of index entries that a restart would read again, because `progress` is not saved.
    pub unsaved: usize,
    /// The time of the earliest cleanup marker of each partition that may have one.
    pub reminders: BTreeMap<Partition, TimestampMs>,
    /// The cuts of the pass under way.
    pub pass: Option<Arc<Cutoffs>>,
    /// True if the pass began before the tally had caught up. Another follows at once.
    pub counting: bool,
    /// The time at which the rules were last read anew.
    pub since: TimestampMs,
    /// True until everything that was due for deletion at `since` is removed.
    pub backlog: bool,
    /// The cursor of the walk over old idempotency keys.
    pub key_cursor: Option<Vec<u8>>,
    /// The indexes of the classes that the pass has not finished.
    open: Vec<usize>,
    /// The earliest end that was reported since the last pass began.
    ended: Option<TimestampMs>,
    /// The time at which the first entry beyond the cuts becomes due.
    next: Option<TimestampMs>,
}

fn earlier(one: Option<TimestampMs>, other: Option<TimestampMs>) -> Option<TimestampMs> {
    one.into_iter().chain(other).min()
}

impl Plan {
    /// Makes the sweep read the rules again and begin a new pass, which also examines recent ends again.
    pub fn distrust(&mut self, now: TimestampMs) {
        self.rules = None;
        self.stored = true;
        self.backlog = true;
        self.since = now;
        self.note_end(Some(now.minus(UNREPORTED_MS)));
        self.abandon();
    }

    /// Drops the current pass, and makes the next one due immediately.
    pub fn abandon(&mut self) {
        self.pass = None;
        self.next = Some(TimestampMs(0));
    }

    /// Records that an execution ended at `at`. The next pass moves the cursors back to include it.
    pub fn note_end(&mut self, at: Option<TimestampMs>) {
        self.ended = earlier(self.ended, at);
    }

    /// Returns the time at which the sweep must run next. `ended` is the earliest end that has been reported but not
    /// yet passed to [`Self::note_end`].
    pub fn due_at(&self, rules: &RetentionRules, ended: Option<TimestampMs>) -> Option<TimestampMs> {
        // A new end matters to a maximum count once it is counted, and to a maximum age once it is that old.
        let ages = rules.classes().filter_map(|keep| keep.max_count.map(|_| COUNT_LAG_MS).or(keep.max_age_ms));
        let by_end = earlier(self.ended, ended).zip(ages.min()).map(|(at, ms)| at.plus(ms));
        // The time 0 means that a pass in progress is due at once.
        let by_pass = self.pass.as_ref().map(|_| TimestampMs(0));
        [by_pass, self.next, by_end].into_iter().flatten().chain(self.reminders.values().copied()).min()
    }

    /// Begins a pass. `uncounted` is the first end that was too young for the tally.
    pub fn begin(&mut self, rules: &Arc<RetentionRules>, now: TimestampMs, uncounted: Option<TimestampMs>) {
        if let Some(at) = self.ended.take() {
            self.progress.rewind(at);
        }
        let cuts = self.progress.cuts(rules, now);

        // A class with a maximum age always reads a page, to learn when its next execution becomes due.
        let behind = |class: usize| self.progress.judged[class] < cuts.places[class];
        let open = rules.classes().enumerate().filter(|(class, keep)| keep.max_age_ms.is_some() || behind(*class));
        self.open = open.map(|(class, _)| class).collect();
        // A cursor never lies beyond its cut, which may have moved back since the last pass.
        for (judged, cut) in self.progress.judged.iter_mut().zip(&cuts.places) {
            *judged = (*judged).min(*cut);
        }

        self.pass = Some(Arc::new(cuts));
        self.next = uncounted.map(|at| at.plus(COUNT_LAG_MS));
    }

    /// Returns the unfinished class with the lowest cursor.
    pub fn hindmost(&self) -> Option<usize> {
        self.open.iter().copied().min_by_key(|class| self.progress.judged[*class])
    }

    /// Returns true if an entry lies between the cursor and the cut of some unfinished class.
    pub fn wants(&self, cuts: &Cutoffs, place: SearchCursor) -> bool {
        self.open.iter().any(|class| self.progress.judged[*class] < Some(place) && Some(place) <= cuts.places[*class])
    }

    /// Moves the cursors over a page that began at the lowest of them, and closes the classes that reach their cut.
    pub fn advance(&mut self, cuts: &Cutoffs, page: &[SearchCursor], last_page: bool) {
        self.open.retain(|&class| {
            let cut = cuts.places[class];
            let judged = &mut self.progress.judged[class];

            // The first entry beyond the cut is the next to become due.
            let beyond = page.iter().find(|place| Some(**place) > cut);
            let age_ms = cuts.rules.classes().nth(class).and_then(|keep| keep.max_age_ms);
            self.next = earlier(self.next, beyond.zip(age_ms).map(|(place, ms)| place.0.plus(ms)));

            let done = last_page || beyond.is_some();
            *judged = if done { cut } else { (*judged).max(page.last().copied()) };
            !done
        });
    }

    /// Returns the progress that the next owner may rely on. It excludes recent ends, whose reports may be lost.
    pub fn to_save(&self, now: TimestampMs) -> SweepProgress {
        let mut progress = self.progress.clone();
        progress.rewind(self.ended.unwrap_or(now).min(now.minus(UNREPORTED_MS)));
        progress
    }
}
