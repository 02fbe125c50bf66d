//! Marks the reads without which a node cannot work, so that a store with few connections keeps one for them.
//!
//! The mark belongs to the task, because the released methods of a store can gain no argument.

tokio::task_local! {
    static IS_URGENT: bool;
}

/// Runs work, and marks all its calls to a store as urgent or not.
pub fn marked<F: Future>(is_urgent: bool, work: F) -> impl Future<Output = F::Output> {
    IS_URGENT.scope(is_urgent, work)
}

/// Runs work whose reads go before those of callers, and are never refused as surplus.
pub fn urgent<F: Future>(work: F) -> impl Future<Output = F::Output> {
    marked(true, work)
}

/// Returns true inside work that is marked as urgent.
pub fn is_urgent() -> bool {
    IS_URGENT.try_with(|is_urgent| *is_urgent).unwrap_or(false)
}
