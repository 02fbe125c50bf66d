//! Records, on a new execution, the unfinished executions that previously held its idempotency key.
//!
//! A debounce may start a new execution while an older one waits for an approval. The key then points at the new one.
//! These ids let a client refuse a vote that may have been meant for the older execution.

use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Execution, Extension, Tag};
use crate::view::View;
use std::sync::Arc;

/// The maximum number of earlier holders that are recorded. The oldest are dropped first.
const HOLDERS_MAX: usize = 16;

/// The earlier executions with the same key that were still open when this one was created.
#[derive(Default, bincode::Encode, bincode::Decode)]
struct EarlierHolders(Vec<ExecutionId>);

impl Extension for EarlierHolders {
    const TAG: u16 = Tag::EarlierHolders as u16;
}

impl Execution {
    /// Returns the earlier holders of its key that were unfinished at its creation, oldest first.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn earlier_holders(&self) -> Result<Vec<ExecutionId>, EngineError> {
        Ok(self.extension::<EarlierHolders>()?.unwrap_or_default().0)
    }
}

/// Stores on the new execution `successor_id` which earlier holders of its key are unfinished. `holder` is the
/// execution that had the key until now.
pub(crate) fn note_earlier_holders(
    view: &mut View<'_>,
    holder: Option<&Execution>,
    successor_id: ExecutionId,
) -> Result<(), EngineError> {
    let Some(holder) = holder else { return Ok(()) };
    let mut unfinished = holder.earlier_holders()?;
    unfinished.push(holder.id);
    // Also leave out the new execution's own id, which it may have reused from a deleted holder.
    unfinished
        .retain(|id| *id != successor_id && view.find_execution(*id).is_some_and(|one| !one.vector().is_terminal()));
    if unfinished.is_empty() {
        return Ok(());
    }

    let newest = unfinished.split_off(unfinished.len().saturating_sub(HOLDERS_MAX));
    let mut successor = Arc::unwrap_or_clone(view.execution(successor_id)?);
    successor.set_extension(&EarlierHolders(newest))?;
    view.put_execution(Arc::new(successor));
    Ok(())
}
