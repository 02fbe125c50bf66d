//! Caches a bounded prefix of an ordered index and keeps it consistent with changes.
//!
//! A partition's ready queues and timers can be far larger than memory, but only their first entries are needed.
//!
//! A window holds every key up to its *edge*. A complete window holds the whole index. Inserts beyond the edge are left
//! out. When an incomplete window has room, the caller scans the store beyond the edge.
//!
//! The first scan can be a short *preview*, which reads fewer keys than the window could hold. The window then reads no
//! further until it loses a key or [`Window::end_preview`] is called.
//!
//! A scan returns only committed state. The window therefore keeps changes that are not yet durable or are
//! newer than the scan. It replays them over the result.

use leasehold_backend::PAGE_MAX;
use std::collections::{BTreeSet, VecDeque};

/// A staged change that a scan may not see yet.
#[derive(Clone, Copy, Debug)]
struct Logged<K> {
    commit: u64,
    key: K,
    /// True if the key was inserted, and false if it was removed.
    present: bool,
}

/// A bounded, ordered part of an index.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Window<K> {
    entries: BTreeSet<K>,
    /// The last key known to be covered; none while nothing was scanned.
    edge: Option<K>,
    complete: bool,
    capacity: usize,
    /// The length of the preview, until the window may read beyond it.
    preview: Option<usize>,
    /// True from the start of a preview until [`Window::note_use`].
    is_unused: bool,
    /// True while a scan is running.
    scanning: bool,
    /// True if the last scan failed.
    has_failed: bool,
    /// The changes to replay over the result of the next scan, oldest first.
    log: VecDeque<Logged<K>>,
}

impl<K: Ord + Copy> Window<K> {
    /// A window that has not been scanned yet.
    pub fn unknown(capacity: usize) -> Self {
        Self {
            entries: BTreeSet::new(),
            edge: None,
            complete: false,
            capacity: capacity.max(1),
            preview: None,
            is_unused: false,
            scanning: false,
            has_failed: false,
            log: VecDeque::new(),
        }
    }

    /// Like [`Self::unknown`], with a first scan of at most `length` keys.
    pub fn with_preview(capacity: usize, length: usize) -> Self {
        let preview = (length < capacity).then_some(length);
        Self { preview, is_unused: preview.is_some(), ..Self::unknown(capacity) }
    }

    /// Lets the window read beyond its preview. Returns false if it already could.
    pub fn end_preview(&mut self) -> bool {
        self.preview.take().is_some()
    }

    /// Returns true at the first call for a window that began with a preview.
    pub fn note_use(&mut self) -> bool {
        std::mem::take(&mut self.is_unused)
    }

    /// A window over an index that is known to be empty.
    pub fn empty(capacity: usize) -> Self {
        Self { complete: true, ..Self::unknown(capacity) }
    }

    /// The first key.
    #[cfg(test)]
    pub fn first(&self) -> Option<K> {
        self.entries.first().copied()
    }

    /// All keys held, in order.
    pub fn iter(&self) -> impl Iterator<Item = K> + '_ {
        self.entries.iter().copied()
    }

    /// Returns the keys held.
    pub fn keys(&self) -> &BTreeSet<K> {
        &self.entries
    }

    /// Returns the key after which a scan is expected to find more.
    pub fn unread_from(&self) -> Option<K> {
        self.edge.filter(|_| !self.complete && !self.has_failed)
    }

    /// Returns the number of keys in the window.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns true if the window is empty and nothing is left to scan.
    pub fn is_exhausted(&self) -> bool {
        self.entries.is_empty() && self.complete && self.log.is_empty()
    }

    /// Returns true if the window holds the whole index.
    pub fn holds_all(&self) -> bool {
        self.complete
    }

    /// Returns true until the first scan has come.
    pub fn is_unread(&self) -> bool {
        !self.complete && self.edge.is_none()
    }

    /// Adds a key for a change that is staged in `commit`.
    pub fn insert(&mut self, key: K, commit: u64) {
        self.log.push_back(Logged { commit, key, present: true });
        if self.covers(key) {
            self.entries.insert(key);
            self.trim();
        }
    }

    /// Notes that a staged change removed a key.
    pub fn remove(&mut self, key: K, commit: u64) {
        self.log.push_back(Logged { commit, key, present: false });
        self.entries.remove(&key);
    }

    /// Returns true if the window holds the part of the index in which a key lies.
    fn covers(&self, key: K) -> bool {
        self.complete || self.edge.is_some_and(|edge| key <= edge)
    }

    /// Drops the keys beyond the capacity, and moves the edge back.
    ///
    /// It waits for a running scan. That scan continues from the old edge, and would skip the dropped keys.
    fn trim(&mut self) {
        while !self.scanning && self.entries.len() > self.capacity {
            self.entries.pop_last();
            self.complete = false;
            self.edge = self.entries.last().copied();
        }
    }

    /// Forgets the changes up to a durable commit, unless a running scan may have missed them.
    pub fn durable(&mut self, commit: u64) {
        if self.scanning {
            return;
        }
        while self.log.front().is_some_and(|logged| logged.commit <= commit) {
            self.log.pop_front();
        }
    }

    /// Starts a scan if the window is at most five eighths full. Returns the cursor and the number of keys to read.
    ///
    /// At the default size, one claim can take half of a queue's window, and an eighth must not be prefetched (see
    /// `QueueSummary::kept_for_slots`). If the scan began later, all prefetching in that lane would wait for it.
    pub fn begin_scan(&mut self) -> Option<(Option<K>, usize)> {
        if self.scanning || self.complete || self.entries.len() > self.capacity * 5 / 8 {
            return None;
        }
        if !self.is_unread() {
            if self.preview.is_some_and(|length| self.entries.len() >= length) {
                return None;
            }
            self.end_preview();
        }

        self.scanning = true;
        // The store truncates a longer page, which would look like the end of the index.
        Some((self.edge, self.preview.unwrap_or(self.capacity - self.entries.len()).min(PAGE_MAX)))
    }

    /// Takes the result of the scan that [`Window::begin_scan`] asked for.
    /// Fewer keys than asked for mean that there are no more.
    pub fn finish_scan(&mut self, found: &[K], asked: usize) {
        self.finish_scan_without(found, &[], asked);
    }

    /// Like [`Self::finish_scan`], but leaves out the `foreign` keys, which the store lists but the caller cannot use.
    /// A logged change still takes precedence, because it may have made such a key valid since the scan started.
    pub fn finish_scan_without(&mut self, found: &[K], foreign: &[K], asked: usize) {
        self.scanning = false;
        self.has_failed = false;
        if found.len() < asked {
            self.complete = true;
        } else if let Some(last) = found.last() {
            self.edge = Some(*last);
        }

        self.entries.extend(found.iter().filter(|key| !foreign.contains(key)).copied());

        // Replay all changes before enforcing the capacity. Trimming in between could move the edge back, and the same
        // scan would repeat.
        for logged in &self.log {
            if !logged.present {
                self.entries.remove(&logged.key);
            } else if self.covers(logged.key) {
                self.entries.insert(logged.key);
            }
        }
        self.trim();
    }

    /// The scan failed; another may be started.
    pub fn abandon_scan(&mut self) {
        self.scanning = false;
        self.has_failed = true;
        self.trim();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_is_extended_once_it_loses_a_key_or_is_told_to() {
        let previewed = || {
            let mut window = Window::with_preview(16, 2);
            assert_eq!(window.begin_scan(), Some((None, 2)));
            window.finish_scan(&[10, 20], 2);
            assert_eq!(window.begin_scan(), None);
            window
        };

        let mut claimed = previewed();
        claimed.remove(10, 1);
        assert_eq!(claimed.begin_scan(), Some((Some(20), 15)));

        let mut told = previewed();
        assert!(told.end_preview());
        assert_eq!(told.begin_scan(), Some((Some(20), 14)));
    }

    #[test]
    fn a_scan_begins_while_a_long_claim_and_the_part_for_free_slots_are_left() {
        let mut window = Window::unknown(256);
        window.begin_scan().unwrap();
        window.finish_scan(&(0..256).collect::<Vec<_>>(), 256);
        (0..95).for_each(|key| window.remove(key, 1));
        assert_eq!(window.begin_scan(), None);

        window.remove(95, 1);
        assert_eq!((window.len(), window.begin_scan()), (128 + 32, Some((Some(255), 96))));
    }

    #[test]
    fn an_insert_beyond_the_edge_is_left_to_a_later_scan() {
        let mut window = Window::unknown(4);
        assert_eq!(window.begin_scan(), Some((None, 4)));
        window.finish_scan(&[10, 20, 30, 40], 4);
        window.insert(50, 1);
        assert_eq!(window.iter().collect::<Vec<_>>(), [10, 20, 30, 40]);
        window.insert(15, 1);
        assert_eq!(window.iter().collect::<Vec<_>>(), [10, 15, 20, 30]);
        window.durable(1);
        for key in [10, 15, 20] {
            window.remove(key, 2);
        }
        window.durable(2);
        assert_eq!(window.begin_scan(), Some((Some(30), 3)));
        window.finish_scan(&[40, 50], 3);
        assert_eq!(window.iter().collect::<Vec<_>>(), [30, 40, 50]);
    }

    #[test]
    fn a_window_that_overflows_during_a_scan_skips_no_key() {
        let overflowed = || {
            let mut window = Window::unknown(4);
            window.begin_scan().unwrap();
            window.finish_scan(&[10, 20, 30, 40], 4);
            (1..=3).for_each(|key| window.remove(10 * key, 1));
            assert_eq!(window.begin_scan(), Some((Some(40), 3)));
            (1..=4).for_each(|key| window.insert(key, 2));
            window
        };

        let mut scanned = overflowed();
        (1..=2).for_each(|key| scanned.remove(key, 3));
        scanned.finish_scan(&[50, 60, 70], 3);
        assert_eq!(scanned.iter().collect::<Vec<_>>(), [3, 4, 40, 50]);

        let mut failed = overflowed();
        failed.abandon_scan();
        assert_eq!(failed.iter().collect::<Vec<_>>(), [1, 2, 3, 4]);
    }

    #[test]
    fn a_page_that_the_store_has_cut_is_not_the_end() {
        let mut window = Window::unknown(PAGE_MAX + 24);
        let (_, asked) = window.begin_scan().unwrap();
        window.finish_scan(&(0..PAGE_MAX).collect::<Vec<_>>(), asked);
        assert!(!window.holds_all());
    }

    #[test]
    fn what_is_not_durable_yet_survives_a_scan_that_cannot_see_it() {
        let mut window = Window::unknown(4);
        window.insert(5, 1);
        window.begin_scan().unwrap();
        window.finish_scan(&[], 4);
        assert_eq!(window.first(), Some(5));
    }

    #[test]
    fn what_was_removed_does_not_come_back_with_a_scan() {
        let mut window = Window::unknown(4);
        window.begin_scan().unwrap();
        window.remove(7, 1);
        window.durable(1);
        window.finish_scan(&[7, 8], 4);
        assert_eq!(window.iter().collect::<Vec<_>>(), [8]);
    }

    #[test]
    fn a_key_that_comes_to_belong_while_it_is_scanned_is_kept() {
        let mut window = Window::unknown(4);
        window.begin_scan().unwrap();
        window.insert(7, 1);
        window.durable(1);
        window.finish_scan_without(&[6, 7, 8], &[6, 7], 4);
        assert_eq!(window.iter().collect::<Vec<_>>(), [7, 8]);
    }

    #[test]
    fn every_scan_gets_further_even_while_nothing_becomes_durable() {
        let mut window = Window::unknown(4);
        for key in 0..8 {
            window.insert(key, 1);
        }
        for key in 0..8 {
            window.remove(key, 1);
        }
        let stored = [10, 11, 12, 13, 14];
        let (after, asked) = window.begin_scan().unwrap();
        assert_eq!((after, asked), (None, 4));
        window.finish_scan(&stored[..4], asked);
        assert_eq!(window.iter().collect::<Vec<_>>(), [10, 11, 12, 13]);
        for key in [10, 11, 12] {
            window.remove(key, 1);
        }
        assert_eq!(window.begin_scan(), Some((Some(13), 3)));
    }

    #[test]
    fn it_never_holds_more_than_its_capacity() {
        let mut window = Window::empty(3);
        for key in 0..100 {
            window.insert(key, 1);
            assert!(window.len() <= 3);
        }
        assert_eq!(window.iter().collect::<Vec<_>>(), [0, 1, 2]);
    }

    #[test]
    fn it_agrees_with_the_whole_index_under_random_changes() {
        let mut seed = 42_u64;
        let mut random = move || {
            seed ^= seed << 13;
            seed ^= seed >> 7;
            seed ^= seed << 17;
            seed
        };
        for _ in 0..200 {
            let mut staged: BTreeSet<u64> = BTreeSet::new();
            let mut committed: BTreeSet<u64> = BTreeSet::new();
            let mut window = Window::unknown(5);
            let mut commit = 1;
            let mut scan: Option<(usize, Vec<u64>)> = None;
            for _ in 0..300 {
                match random() % 6 {
                    0 | 1 => {
                        let key = random() % 40;
                        if staged.insert(key) {
                            window.insert(key, commit);
                        }
                    }
                    2 => {
                        if let Some(key) = window.first() {
                            staged.remove(&key);
                            window.remove(key, commit);
                        }
                    }
                    3 => {
                        committed.clone_from(&staged);
                        window.durable(commit);
                        commit += 1;
                    }
                    4 if scan.is_none() => {
                        if let Some((after, limit)) = window.begin_scan() {
                            let found =
                                committed.iter().filter(|key| after.is_none_or(|a| **key > a)).take(limit).copied();
                            scan = Some((limit, found.collect()));
                        }
                    }
                    _ => {
                        if let Some((limit, found)) = scan.take() {
                            window.finish_scan(&found, limit);
                        }
                    }
                }
                let held: Vec<_> = window.iter().collect();
                let expected: Vec<_> = staged.iter().take(held.len()).copied().collect();
                assert_eq!(held, expected);
            }
        }
    }
}
