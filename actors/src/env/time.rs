//! Provides *partition time*: the store's date, advanced between heartbeats by the monotonic clock.
//! See `docs/design/write-path.md#clocks`.
//!
//! All nodes must agree on the time although their machines' clocks differ, so the store's clock is the reference. A
//! *stamp* is a partition time that was stored in a record.
//!
//! Each heartbeat compares partition time with the store's clock:
//!
//! * If partition time *lags* by up to 100 ms, that is ignored.
//! * If it *leads* by up to one second, it runs 10% slower until the lead is gone.
//! * Otherwise it jumps to the store's time. Such a jump is a *step*, which is unrelated to the steps of workflows. The
//!   period between two steps is an *era*.
//!
//! Dates follow a step at once. Leases, backoffs and attempt timeouts must keep their duration, so a partition shifts
//! them by the steps since their execution last changed (`Moment::stepped_since`). For example, after a step of one
//! hour ahead, a lease's expiry moves one hour ahead too.

use leasehold_backend::Clock;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// A lag behind the store's clock of up to this much is ignored.
const NOISE_MS: i64 = 100;

/// The largest lead over the store's clock that is absorbed without a step.
const LEAD_MAX_MS: i64 = 1000;

/// A lead shrinks by one millisecond in this many.
const SLEW_PART: i64 = 10;

/// The most past eras that are remembered. The oldest one stands for all before it.
const ERAS_MAX: usize = 1024;

/// A stretch of partition time that a step has ended.
#[derive(Clone, Copy, Debug)]
struct Era {
    first_ms: i64,
    last_ms: i64,
    /// The sum of all steps before it.
    stepped_ms: i64,
}

/// The steps that this process has seen.
#[derive(Clone, Debug)]
struct Steps {
    /// The earlier eras, oldest first.
    past: Vec<Era>,
    /// The start of the present era.
    first_ms: i64,
    /// The sum of all steps, in which a step back counts as negative.
    sum_ms: i64,
    count: StepCount,
}

/// Counts steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StepCount {
    /// Steps in either direction.
    pub(crate) all: u64,
    /// Steps back. Each makes the partitions shift all their timers. The first stored time that is found far in the
    /// future counts as one too, because the clock must have been set back since.
    pub(crate) back: u64,
}

/// Partition time with the steps that led to it, read together.
#[derive(Clone, Debug)]
pub(crate) struct Moment {
    /// Partition time.
    pub(crate) now: TimestampMs,
    steps: Option<Arc<Steps>>,
}

impl Moment {
    /// Counts the steps so far.
    pub(crate) fn steps(&self) -> StepCount {
        self.steps.as_ref().map_or_default(|steps| steps.count)
    }

    /// Returns the sum of the steps since partition time showed `stamp`.
    ///
    /// After a step back, two eras may contain `stamp`. This assumes the later one, which can make a timer late but
    /// never early.
    pub(crate) fn stepped_since(&self, stamp: TimestampMs) -> i64 {
        match &self.steps {
            Some(steps) if !(steps.first_ms..=self.now.0).contains(&stamp.0) => self.stepped_since_past(stamp),
            _ => 0,
        }
    }

    /// Returns the sum of the steps since `stamp`, which is known to precede the last step.
    ///
    /// A future stamp that lies in no era comes from another process, and is shifted to the present.
    pub(crate) fn stepped_since_past(&self, stamp: TimestampMs) -> i64 {
        let Some(steps) = &self.steps else { return 0 };
        let era = steps.past.iter().rev().find(|era| (era.first_ms..=era.last_ms).contains(&stamp.0));
        era.map_or_else(|| self.now.0.saturating_sub(stamp.0).min(0), |era| steps.sum_ms - era.stepped_ms)
    }

    /// Converts a recent stamp to *steady time*: partition time without its steps.
    pub(crate) fn steady(&self, stamp: TimestampMs) -> TimestampMs {
        TimestampMs(stamp.0 + self.stepped_since(stamp) - self.steps.as_ref().map_or(0, |steps| steps.sum_ms))
    }
}

/// The mapping from monotonic time to partition time.
#[derive(Debug, Default)]
struct Timeline {
    /// Partition time was `time_ms` at this monotonic time.
    monotonic_ms: i64,
    time_ms: i64,
    /// The lead over the store's clock at that time.
    lead_ms: i64,
    /// The lead of the store's clock over this machine's.
    offset_ms: i64,
    /// The monotonic time at which the last measurement was sent.
    measured_ms: i64,
    /// True once a partition was taken. Until then time is set without a step.
    in_use: bool,
    /// True once a stored time far ahead was reported.
    met_future: bool,
    steps: Option<Arc<Steps>>,
}

impl Timeline {
    /// Returns partition time and the remaining lead at a monotonic time.
    fn at(&self, monotonic_ms: i64) -> (i64, i64) {
        let elapsed = (monotonic_ms - self.monotonic_ms).max(0);
        let slewed = self.lead_ms.min(elapsed / SLEW_PART);
        (self.time_ms + elapsed - slewed, self.lead_ms - slewed)
    }

    /// Moves the mapping's reference point to this monotonic time.
    fn advance(&mut self, monotonic_ms: i64) {
        (self.time_ms, self.lead_ms) = self.at(monotonic_ms);
        self.monotonic_ms = monotonic_ms;
    }

    fn steps_mut(&mut self) -> &mut Steps {
        let none = || Arc::new(Steps { past: Vec::new(), first_ms: i64::MIN, sum_ms: 0, count: StepCount::default() });
        Arc::make_mut(self.steps.get_or_insert_with(none))
    }

    /// Moves partition time by `by_ms`, and starts a new era if any partition may have used the old time.
    fn step(&mut self, by_ms: i64) {
        let last_ms = self.time_ms;
        self.time_ms += by_ms;
        if !self.in_use {
            return;
        }
        // Another node may have seen a step back sooner, and stamped records since. So the new era begins early enough
        // to contain those stamps.
        let unseen_ms = if by_ms < 0 { self.monotonic_ms - self.measured_ms + LEAD_MAX_MS } else { 0 };
        let steps = self.steps_mut();
        if steps.past.len() == ERAS_MAX {
            steps.past.remove(0);
            steps.past[0].first_ms = i64::MIN;
        }
        steps.past.push(Era { first_ms: steps.first_ms, last_ms, stepped_ms: steps.sum_ms });
        steps.first_ms = last_ms + by_ms - unseen_ms;
        steps.sum_ms += by_ms;
        steps.count.all += 1;
        steps.count.back += u64::from(by_ms < 0);
    }
}

/// The time of all partitions of one node.
pub struct PartitionClock {
    clock: Arc<dyn Clock>,
    timeline: Mutex<Timeline>,
}

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl PartitionClock {
    /// Starts at wall time, until the store's clock is measured.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let timeline = Timeline { time_ms: clock.now().0, monotonic_ms: ms(clock.monotonic()), ..Timeline::default() };
        Self { clock, timeline: Mutex::new(timeline) }
    }

    /// Returns partition time. It goes back only when the store's clock does.
    pub fn now(&self) -> TimestampMs {
        TimestampMs(self.timeline.lock().at(ms(self.clock.monotonic())).0)
    }

    /// Returns partition time with its steps.
    pub(crate) fn moment(&self) -> Moment {
        let timeline = self.timeline.lock();
        Moment { now: TimestampMs(timeline.at(ms(self.clock.monotonic())).0), steps: timeline.steps.clone() }
    }

    /// Corrects partition time after the store's clock showed `store` at some point between `sent` (monotonic) and now.
    ///
    /// Only a difference that the round trip cannot explain counts.
    pub fn measured(&self, sent: Duration, store: TimestampMs) {
        // A database server knows nothing of the time that a test has skipped. Following it would undo each skip.
        if self.clock.skips() {
            return;
        }

        let mut timeline = self.timeline.lock();
        timeline.advance(ms(self.clock.monotonic()));

        // The store's clock now shows between `store` and `latest`. `behind` is the distance to that range.
        let latest = store.0 + (timeline.monotonic_ms - ms(sent)).max(0);
        let behind = |time_ms: i64| time_ms.clamp(store.0, latest) - time_ms;
        timeline.offset_ms = behind(self.clock.now().0);
        let by_ms = behind(timeline.time_ms);

        timeline.lead_ms = 0;
        // A small lag is ignored, and a small lead is absorbed gradually. Anything else is a step.
        if timeline.in_use && (-LEAD_MAX_MS..=NOISE_MS).contains(&by_ms) {
            timeline.lead_ms = (-by_ms).max(0);
        } else {
            if timeline.in_use && by_ms.abs() > LEAD_MAX_MS {
                tracing::warn!(
                    by_ms,
                    "the store's clock has jumped; absolute times follow it, while leases and backoffs keep \
                     their duration"
                );
            }
            timeline.step(by_ms);
        }
        timeline.measured_ms = ms(sent);
    }

    /// Returns the lead of the store's clock over this machine's, in milliseconds.
    pub fn offset_ms(&self) -> i64 {
        self.timeline.lock().offset_ms
    }

    /// Moves ahead to a time that a partition has reached under another owner.
    ///
    /// A time more than a second ahead of the store's clock is logged once and ignored.
    pub fn not_before(&self, time: TimestampMs) {
        let mut timeline = self.timeline.lock();
        timeline.advance(ms(self.clock.monotonic()));
        let ahead_ms = time.0.saturating_sub(timeline.time_ms);
        if ahead_ms > LEAD_MAX_MS - timeline.lead_ms {
            if !std::mem::replace(&mut timeline.met_future, true) {
                tracing::warn!(
                    ahead_ms,
                    "the store has timestamps from a clock that was ahead; continuing with the store's current time"
                );
                timeline.steps_mut().count.back += 1;
            }
        } else if ahead_ms > 0 {
            // Jump ahead, so that the partition's time does not run backwards. The lead is then absorbed gradually.
            timeline.step(ahead_ms);
            timeline.lead_ms += ahead_ms;
        }
        timeline.in_use = true;
    }

    /// Returns the monotonic time at which partition time reaches `at`, in the next millisecond at the earliest.
    ///
    /// While a lead is being absorbed, partition time gets there later, so the caller must check again.
    pub fn reaches(&self, at: TimestampMs) -> Duration {
        let wait = at.since(self.now()).max(1);
        // Partition time advances at the start of each monotonic millisecond, so round down.
        let now_ms = u64::try_from(ms(self.clock.monotonic())).unwrap_or(0);
        Duration::from_millis(now_ms.saturating_add(wait))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_backend::ManualClock;

    /// In the middle of every millisecond.
    struct Fine(ManualClock);

    impl Clock for Fine {
        fn now(&self) -> TimestampMs {
            self.0.now()
        }

        fn monotonic(&self) -> Duration {
            self.0.monotonic() + Duration::from_micros(700)
        }

        fn sleep_until(&self, until: Duration) -> leasehold_backend::Sleep {
            self.0.sleep_until(until)
        }
    }

    struct Skipping(ManualClock);

    impl Clock for Skipping {
        fn now(&self) -> TimestampMs {
            self.0.now()
        }

        fn monotonic(&self) -> Duration {
            self.0.monotonic()
        }

        fn sleep_until(&self, until: Duration) -> leasehold_backend::Sleep {
            self.0.sleep_until(until)
        }

        fn skips(&self) -> bool {
            true
        }
    }

    #[test]
    fn a_heartbeat_does_not_undo_the_time_that_a_test_has_skipped() {
        let clock = Arc::new(Skipping(ManualClock::new(TimestampMs(1_000_000))));
        let time = PartitionClock::new(clock.clone());
        time.not_before(TimestampMs(0));
        clock.0.advance(86_400_000);
        time.measured(clock.monotonic(), TimestampMs(1_000_005));
        assert_eq!(time.now(), TimestampMs(87_400_000));
    }

    fn clocks() -> (Arc<ManualClock>, PartitionClock) {
        let clock = Arc::new(ManualClock::new(TimestampMs(1_000_000)));
        (clock.clone(), PartitionClock::new(clock))
    }

    #[test]
    fn it_advances_with_the_monotonic_clock() {
        let (clock, time) = clocks();
        clock.advance(250);
        assert_eq!(time.now(), TimestampMs(1_000_250));
    }

    /// Steps the store's clock under a clock that is in use.
    fn step(clock: &ManualClock, time: &PartitionClock, by_ms: i64) {
        time.not_before(TimestampMs(0));
        clock.step_wall(by_ms);
        time.measured(clock.monotonic(), clock.now());
    }

    #[test]
    fn a_small_step_back_slows_it_and_never_turns_it() {
        let (clock, time) = clocks();
        step(&clock, &time, -1000);
        assert_eq!(time.now(), TimestampMs(1_000_000));
        clock.advance(1000);
        assert_eq!(time.now(), TimestampMs(1_000_900));
        clock.advance(20_000);
        assert_eq!((time.now(), time.moment().steps().all), (clock.now(), 0));
    }

    #[test]
    fn a_large_step_is_followed_at_once_and_leaves_steady_time_alone() {
        for by_ms in [101, 28_800_000, -1001, -900_000] {
            let (clock, time) = clocks();
            let before = time.now();
            step(&clock, &time, by_ms);
            clock.advance(7);
            let moment = time.moment();
            assert_eq!((moment.now, moment.stepped_since(before)), (clock.now(), by_ms));
            assert_eq!((moment.steady(before), moment.steady(moment.now)), (before, before.plus(7)));
        }
    }

    #[test]
    fn a_stamp_of_a_node_that_saw_the_step_sooner_is_not_moved_again() {
        for by_ms in [-900_000, 900_000] {
            let (clock, time) = clocks();
            step(&clock, &time, 0);
            clock.step_wall(by_ms);
            let stamp = clock.now();
            clock.advance(5000);
            step(&clock, &time, 0);
            assert_eq!(time.moment().stepped_since(stamp), 0);
        }
    }

    #[test]
    fn the_oldest_era_stands_for_the_forgotten_ones() {
        let (clock, time) = clocks();
        for _ in 0..=ERAS_MAX {
            step(&clock, &time, 200);
        }
        assert_eq!(time.moment().stepped_since(TimestampMs(5)), 200 * ERAS_MAX as i64);
    }

    #[test]
    fn the_first_measurement_sets_it_without_a_step() {
        let (clock, time) = clocks();
        time.measured(clock.monotonic(), TimestampMs(400_000));
        assert_eq!((time.now(), time.offset_ms()), (TimestampMs(400_000), -600_000));
        assert_eq!(time.moment().steps(), StepCount::default());
    }

    #[test]
    fn a_difference_within_the_answers_way_is_none() {
        let (clock, time) = clocks();
        let sent = clock.monotonic();
        clock.advance(100);
        time.measured(sent, TimestampMs(1_000_100));
        time.measured(sent, TimestampMs(1_000_000));
        assert_eq!(time.offset_ms(), 0);
    }

    #[test]
    fn a_time_is_reached_where_its_millisecond_begins_and_not_in_this_one() {
        let clock = Arc::new(Fine(ManualClock::new(TimestampMs(1_000_000))));
        let time = PartitionClock::new(clock);
        assert_eq!(time.reaches(TimestampMs(1_000_005)), Duration::from_millis(5));
        assert_eq!(time.reaches(TimestampMs(999_000)), Duration::from_millis(1));
    }

    #[test]
    fn it_moves_ahead_to_what_a_partition_has_reached_unless_that_is_far() {
        let (_, time) = clocks();
        for stored in [1_001_000, 1_001_001, 2_000_000] {
            time.not_before(TimestampMs(stored));
            assert_eq!(time.now(), TimestampMs(1_001_000));
        }
        assert_eq!(time.moment().stepped_since(TimestampMs(2_000_000)), -999_000);
    }
}
