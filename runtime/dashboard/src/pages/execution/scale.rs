//! Maps times to the width of a timeline, and folds long gaps so that short steps stay visible.

use leasehold_core::time::TimestampMs;

/// The width of a fold, which stands for a long gap, in percent.
const FOLD_WIDTH: f64 = 9.0;

/// Five folds leave 55 % of the width for the rest.
const FOLDS_MAX: usize = 5;

/// Shorter gaps are never folded.
const FOLD_MS_MIN: u64 = 2000;

/// A wait is folded if it takes more than one fifth of the time that is not folded yet.
const WAIT_DIVISOR: u64 = 5;

/// Work is what the viewer wants to see, so it is folded only if it leaves less than one twentieth for everything else.
const WORK_DIVISOR: u64 = 20;

/// The minimum distance between ticks, in percent. It leaves room for a label such as `1 h 30 min`.
const TICK_DISTANCE_MIN: f64 = 15.0;

/// The minimum distance between a tick and the middle of a fold, which has its own label, in percent.
const FOLD_CLEARANCE: f64 = 8.0;

/// Ticks end at this position, to leave room for the label "now".
const TICK_POSITION_MAX: f64 = 86.0;

/// The round intervals between ticks, from 1 ms to one day. Longer intervals are whole days.
const TICKS_MS: [u64; 23] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000, 120_000, 300_000, 600_000, 1_800_000,
    3_600_000, 10_800_000, 21_600_000, 86_400_000,
];

/// The period that one bar covers.
#[derive(Clone, Copy)]
pub(super) struct Stretch {
    pub start: TimestampMs,
    pub end: TimestampMs,
    /// True if a handler worked all that time.
    pub is_work: bool,
}

/// A part of the width within which time is linear: a fold, or the range between two folds.
pub(super) struct Piece {
    start: TimestampMs,
    pub ms: u64,
    pub left: f64,
    pub width: f64,
    pub is_fold: bool,
}

/// The pieces of a timeline from left to right. Positions are percentages.
pub(super) struct Scale {
    pub pieces: Vec<Piece>,
}

impl Scale {
    /// Folds the gaps that would dominate the timeline. A gap is a period in which no bar starts or ends.
    pub fn new(stretches: &[Stretch]) -> Self {
        let mut times: Vec<_> = stretches.iter().flat_map(|stretch| [stretch.start, stretch.end]).collect();
        times.sort_unstable();
        times.dedup();
        let (Some(&first), Some(&last)) = (times.first(), times.last()) else { return Self { pieces: Vec::new() } };

        // Try the longest gap first. Each fold shrinks the remaining time, so the next gap may then qualify too.
        let mut gaps: Vec<_> = times.windows(2).map(|pair| (pair[1].since(pair[0]), pair[0])).collect();
        gaps.sort_unstable_by(|a, b| b.cmp(a));
        let mut unfolded_ms = last.since(first);
        let mut folds = Vec::new();
        for (ms, start) in gaps {
            if folds.len() == FOLDS_MAX || ms < FOLD_MS_MIN || ms <= unfolded_ms / WAIT_DIVISOR || ms == unfolded_ms {
                break;
            }
            let is_work = stretches.iter().any(|it| it.is_work && it.start <= start && start < it.end);
            if !is_work || unfolded_ms - ms < unfolded_ms / WORK_DIVISOR {
                folds.push((start, ms));
                unfolded_ms -= ms;
            }
        }
        folds.sort_unstable();

        // Folds have a fixed width, and the other pieces share the rest. The empty last fold closes the final piece.
        let per_ms = (100.0 - FOLD_WIDTH * folds.len() as f64) / unfolded_ms.max(1) as f64;
        let mut pieces = Vec::new();
        let mut at = first;
        let mut left = 0.0;
        for (start, folded) in folds.into_iter().chain([(last, 0)]) {
            for (ms, is_fold) in [(start.since(at), false), (folded, true)].into_iter().filter(|(ms, _)| *ms > 0) {
                let width = if is_fold { FOLD_WIDTH } else { ms as f64 * per_ms };
                pieces.push(Piece { start: at, ms, left, width, is_fold });
                at = at.plus(ms);
                left += width;
            }
        }
        Self { pieces }
    }

    pub fn position(&self, at: TimestampMs) -> f64 {
        let piece = self.pieces.iter().rfind(|piece| piece.start <= at);
        piece.map_or(0.0, |it| it.left + it.width * at.since(it.start).min(it.ms) as f64 / it.ms as f64)
    }

    pub fn folds(&self) -> impl Iterator<Item = &Piece> {
        self.pieces.iter().filter(|piece| piece.is_fold)
    }

    /// Returns round times since `origin` with their positions. They keep clear of the folds and of the right end.
    pub fn ticks(&self, origin: TimestampMs) -> Vec<(u64, f64)> {
        // Choose the smallest round interval that keeps the ticks `TICK_DISTANCE_MIN` apart.
        let linear = || self.pieces.iter().filter(|piece| !piece.is_fold);
        let Some(least) =
            linear().next().map(|piece| (piece.ms as f64 / piece.width * TICK_DISTANCE_MIN).ceil() as u64)
        else {
            return Vec::new();
        };
        let day = TICKS_MS[TICKS_MS.len() - 1];
        let step = TICKS_MS.into_iter().find(|step| *step >= least).unwrap_or(least / day * day);

        // Put a tick at each multiple of that interval outside the folds.
        let times = linear().flat_map(|piece| {
            let from = piece.start.since(origin);
            (from.div_ceil(step)..=from.saturating_add(piece.ms) / step).map(move |count| count * step)
        });
        let is_clear = |x: f64| self.folds().all(|fold| (x - fold.left - fold.width / 2.0).abs() > FOLD_CLEARANCE);
        times
            .map(|ms| (ms, self.position(origin.plus(ms))))
            .filter(|(_, x)| *x < TICK_POSITION_MAX && is_clear(*x))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    fn scale(stretches: &[(i64, i64, bool)]) -> Scale {
        let stretch = |&(start, end, is_work)| Stretch { start: TimestampMs(start), end: TimestampMs(end), is_work };
        Scale::new(&stretches.iter().map(stretch).collect::<Vec<_>>())
    }

    #[test]
    fn eighty_milliseconds_stay_visible_beside_three_days() {
        let scale = scale(&[(0, 80, true), (80, 3 * DAY, false), (3 * DAY, 3 * DAY + 80, true)]);
        assert_eq!(scale.folds().count(), 1);
        assert!((scale.position(TimestampMs(80)) - 45.5).abs() < 0.01);
        assert!((scale.position(TimestampMs(3 * DAY + 80)) - 100.0).abs() < 0.01);
        assert_eq!(scale.ticks(TimestampMs(0))[..2].iter().map(|tick| tick.0).collect::<Vec<_>>(), [0, 50]);
    }

    #[test]
    fn work_is_folded_only_if_it_hides_the_rest() {
        assert_eq!(scale(&[(0, 2000, true), (2000, 9000, true)]).folds().count(), 0);
        assert_eq!(scale(&[(0, 80, true), (80, DAY, true)]).folds().count(), 1);
        assert_eq!(scale(&[(0, DAY, false)]).folds().count(), 0);
    }

    #[test]
    fn no_time_and_all_time_have_positions() {
        assert!(scale(&[(5, 5, true)]).position(TimestampMs(5)).abs() < 0.01);
        let all = scale(&[(i64::MIN, i64::MAX, true)]);
        assert!((all.position(TimestampMs(0)) - 50.0).abs() < 0.01);
        assert!(all.ticks(TimestampMs(0)).len() < 10);
    }
}
