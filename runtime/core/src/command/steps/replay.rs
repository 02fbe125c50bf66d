//! Prepares the replay of an execution that has a parent, a lingering lease or successors.

use super::ledger::{self, Ledger};
use super::{linger, succession};
use crate::decision::Context;
use crate::error::EngineError;
use crate::format::Format;
use crate::record::Execution;
use crate::steps::{ChildRole, Parent};
use crate::view::View;
use std::sync::Arc;

/// Refuses a replay that would go behind a parent's back, and tells the parent of an undo. Ends all waits for the end.
///
/// Only a replay that names a child may run it alone. Among many, its parent may have dealt with its failure.
pub(in crate::command) fn before_replay(
    view: &mut View<'_>,
    context: &Context,
    execution: &Execution,
    is_named: bool,
) -> Result<(), EngineError> {
    if view.format() < Format::FIVE {
        return execution.check_replay();
    }
    let mut heard = None;
    if let Some(link) = execution.parent()?
        && let Ok(parent) = view.execution(link.id)
    {
        let ledger = Ledger::open(parent)?;
        heard = link.is_heard_by(&ledger.execution, &ledger.journal).then_some((link, ledger));
    }
    let is_awaited = heard.as_ref().map_or(Ok(false), |(_, parent)| parent.execution.is_settled().map(|is| !is))?;
    if is_named && !is_awaited { execution.check_unwound() } else { execution.check_replay() }?;
    let mut next = execution.clone();
    linger::end(view, &mut next)?;
    view.put_execution(Arc::new(next.clone()));
    succession::release(view, &next)?;
    match heard {
        // The replay of a flow is checked beforehand, and must meet no refusal here.
        Some((link, parent)) if link.role == ChildRole::Undo && link.is_reported && execution.flow_id.is_none() => {
            undo_again(view, context, execution, &link, parent)
        }
        _ => Ok(()),
    }
}

/// Gives the undo of a kept step a new spawn, so that its completion forgets the step.
fn undo_again(
    view: &mut View<'_>,
    context: &Context,
    undo: &Execution,
    link: &Parent,
    mut parent: Ledger,
) -> Result<(), EngineError> {
    let is_listed = parent.marks.kept.iter().any(|kept| kept.undo_id == undo.id);
    if !(is_listed || (parent.marks.keeps_more && undo.is_lost())) {
        return Ok(());
    }
    let spawn = ledger::read(view, link.id, link.seq)?.entry.clone();
    if !parent.execution.is_lost() {
        let (id, name, parent) = (undo.id, spawn.name.unwrap_or_default(), link.id);
        return Err(EngineError::invalid_input(format!(
            "{id} would undo the step {name:?}, on which {parent} relies since its replay; \
             submit the undo as a new execution if you want it regardless"
        )));
    }
    parent.link(view, spawn, (undo.id, ChildRole::Undo), context.now)?;
    parent.close(view)
}
