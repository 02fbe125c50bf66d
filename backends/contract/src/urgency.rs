//! Sets the priority that a task's reads have at the store's [read limiter](crate::ReadGate).
//!
//! A read is *urgent* if the node cannot work without it, *needed* if a command or running work waits for it, and
//! otherwise ordinary. The priority is task-local, so that no store call needs an argument for it.

tokio::task_local! {
    static IS_URGENT: bool;
    static IS_NEEDED: bool;
}

/// Runs work, and marks all its calls to a store as urgent or not.
pub fn marked<F: Future>(is_urgent: bool, work: F) -> impl Future<Output = F::Output> {
    IS_URGENT.scope(is_urgent, work)
}

/// Returns true inside work that is marked as urgent.
pub fn is_urgent() -> bool {
    IS_URGENT.try_with(|is_urgent| *is_urgent).unwrap_or(false)
}

/// Runs work whose reads are never refused because of overload.
pub fn needed<F: Future>(work: F) -> impl Future<Output = F::Output> {
    needed_if(true, work)
}

/// Runs work as [`needed`] if the condition holds, or if it is part of needed work.
pub fn needed_if<F: Future>(condition: bool, work: F) -> impl Future<Output = F::Output> {
    IS_NEEDED.scope(condition || is_needed(), work)
}

pub(crate) fn is_needed() -> bool {
    IS_NEEDED.try_with(|is_needed| *is_needed).unwrap_or(false)
}
