//! Erases the records that belong to an execution: its attempts, signals, steps and stream frames.
//!
//! The execution is already marked as being erased. To *blank* a record is to remove its values and keep the rest.

use super::{OP, step};
use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::ErasePart;
use leasehold_core::record::{Execution, Record};

/// The number of records in one read of the store, and in one command. A record may take 128 KiB.
pub(super) const PAGE: usize = 64;

/// Blanks or deletes all these records of one execution, a page at a time.
pub(super) async fn blank(engine: &EngineHandle, execution: &Execution) -> EngineResult<()> {
    let backend = &engine.env.backend;
    let id = execution.id;

    // Blank the earlier attempts, if there are any.
    let mut after = None;
    let mut has_more = execution.total_attempt_count > 1;
    while has_more {
        let page = backend.list_attempts(id, after, PAGE).await.map_err(engine.store_failed(OP))?;
        after = page.last().map(|attempt| attempt.index);
        has_more = page.len() == PAGE;
        blank_page(engine, execution, page.into_iter().map(Record::Attempt).collect()).await?;
    }

    // Then handle each other kind of record. `ranges` orders the kinds so that a record is blanked before the bytes
    // that it refers to are deleted.
    for kind in execution.ranges() {
        let mut after = None;
        loop {
            let page = backend.scan_kept(id.home(), kind.under(id.uuid()), after.as_ref(), PAGE).await;
            let page = page.map_err(engine.store_failed(OP))?;
            after = page.get(PAGE - 1).map(Record::key);
            blank_page(engine, execution, page).await?;
            if after.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// Stores the blank version of each record that still has a value. A record without such a version is deleted.
async fn blank_page(engine: &EngineHandle, execution: &Execution, page: Vec<Record>) -> EngineResult<()> {
    let mut records = Vec::new();
    for record in page {
        match record.erased(execution.id)? {
            Some(blank) if blank == record => {}
            Some(blank) => records.push(blank),
            // A deletion needs only the key, so send the record without its content.
            None => records.push(record.stand_in()),
        }
    }
    if !records.is_empty() {
        step(engine, execution, ErasePart::Records(records)).await?;
    }
    Ok(())
}
