//! Blanks or deletes the attempts, signals, steps and frames of a marked execution, a page at a time.

use super::{OP, step};
use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::ErasePart;
use leasehold_core::record::{Execution, Record};

/// The records of one scan and one step. A record may take 128 KiB.
pub(super) const PAGE: usize = 64;

pub(super) async fn blank(engine: &EngineHandle, execution: &Execution) -> EngineResult<()> {
    let backend = &engine.env.backend;
    let id = execution.id;
    let mut after = None;
    let mut has_more = execution.total_attempt_count > 1;
    while has_more {
        let page = backend.list_attempts(id, after, PAGE).await.map_err(engine.store_failed(OP))?;
        after = page.last().map(|attempt| attempt.index);
        has_more = page.len() == PAGE;
        blank_page(engine, execution, page.into_iter().map(Record::Attempt).collect()).await?;
    }

    // In this order a record is blank before the bytes that it refers to are deleted.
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
            None => records.push(record.stand_in()),
        }
    }
    if !records.is_empty() {
        step(engine, execution, ErasePart::Records(records)).await?;
    }
    Ok(())
}
