//! Records the commits of a SQL store while a test has switched recording on, so that the test can inspect them.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Buffers recorded commits until they are taken.
#[derive(Debug)]
pub struct Recorder<T> {
    on: AtomicBool,
    done: Mutex<Vec<T>>,
}

impl<T> Default for Recorder<T> {
    fn default() -> Self {
        Self { on: AtomicBool::new(false), done: Mutex::default() }
    }
}

impl<T> Recorder<T> {
    /// Starts or stops recording. The store checks [`Self::is_on`] before it calls [`Self::push`].
    pub fn switch(&self, on: bool) {
        self.on.store(on, Relaxed);
    }

    pub fn is_on(&self) -> bool {
        self.on.load(Relaxed)
    }

    pub fn push(&self, commit: T) {
        self.done.lock().push(commit);
    }

    pub fn take(&self) -> Vec<T> {
        std::mem::take(&mut *self.done.lock())
    }
}
