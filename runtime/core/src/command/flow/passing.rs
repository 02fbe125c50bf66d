//! Passes the results of a [flow](crate::flow)'s members into the payload of a member that depends on them.
//!
//! Either one result replaces the payload (`pass_one`), or the member has asked for all results by name (`pass_all`).

use super::edges::upstreams;
use super::view::{FlowView, Halt};
use crate::command::PAYLOAD_BYTES_MAX;
use crate::error::EngineError;
use crate::flow::results::{ENCODING, Results};
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::FlowKey;
use crate::record::{Blob, BlobKey, BlobKind, Execution, ResultRef};
use crate::state::PublicState;
use crate::view::Need;

/// Returns true if the member has asked for all results by name, which its payload's encoding shows.
fn takes_all(execution: &Execution) -> bool {
    execution.spec.payload_encoding.as_deref() == Some(ENCODING)
}

const fn key(id: ExecutionId, kind: BlobKind) -> BlobKey {
    BlobKey { execution: id.uuid(), kind }
}

/// Returns an execution's result, from its record or from its blob.
fn result(view: &mut FlowView<'_>, id: ExecutionId) -> Result<Option<Blob>, Halt> {
    Ok(match &view.execution(id)?.result {
        None => None,
        Some(ResultRef::Inline(bytes)) => Some(bytes.clone().into()),
        Some(ResultRef::Stored(_)) => {
            let stored = view.blob(key(id, BlobKind::Result))?;
            Some(stored.ok_or_else(|| EngineError::corruption("blob", "result", &format!("{id} has none")))?)
        }
    })
}

/// Makes one result the payload of an execution that has not ended. Without a result nothing changes.
pub(super) fn pass_one(view: &mut FlowView<'_>, upstream: ExecutionId, downstream: ExecutionId) -> Result<(), Halt> {
    let execution = view.execution(downstream)?;
    if !execution.vector().is_terminal()
        && !takes_all(&execution)
        && let Some(bytes) = result(view, upstream)?
    {
        view.put_blob(key(downstream, BlobKind::Payload), bytes);
    }
    Ok(())
}

/// Fills in all results by name, if the member takes them.
///
/// Does so for a member that has ended too, because it may be replayed.
pub(super) fn pass_all(view: &mut FlowView<'_>, flow_id: FlowId, downstream: &Execution) -> Result<(), Halt> {
    if !takes_all(downstream) {
        return Ok(());
    }
    let upstreams = upstreams(view, flow_id, downstream.id)?;
    view.need(upstreams.iter().map(|id| Need::flow(FlowKey::Member(flow_id, id.uuid()))))?;
    let payload = key(downstream.id, BlobKind::Payload);
    // Keep the member's own payload, but drop any results from before a replay.
    let mut results = Results::emptied(&view.blob(payload)?.unwrap_or_default());

    // Note the upstreams that have no result to pass on. Collect the others in `sized`, each as its result's size, its
    // name, its id, and whether the result is a separate blob.
    let mut sized = Vec::new();
    let mut stored = Vec::new();
    for id in upstreams {
        let name = view.member(flow_id, id)?.label();
        let execution = view.execution(id)?;
        match (execution.vector().public_state(), &execution.result) {
            _ if execution.is_erased() => drop(results.missing.insert(name, crate::erasure::ERASED.to_owned())),
            (PublicState::Completed, Some(ResultRef::Stored(bytes))) => sized.push((*bytes as usize, name, id, true)),
            (PublicState::Completed, Some(ResultRef::Inline(bytes))) => sized.push((bytes.len(), name, id, false)),
            (PublicState::Completed, None) => results.insert(name, &[]),
            (state, _) => drop(results.missing.insert(name, state.as_str().to_owned())),
        }
    }

    // Smallest first, so that as many as possible fit.
    sized.sort_unstable();
    let mut total = 0;
    let mut fitting = Vec::new();
    for (bytes, name, id, is_stored) in sized {
        total += bytes;
        if total > PAYLOAD_BYTES_MAX {
            // The member gets the upstream's id instead, with which it can read the result itself.
            results.too_large.insert(name, id.plain());
        } else {
            stored.extend(is_stored.then_some(Need::Blob(key(id, BlobKind::Result))));
            fitting.push((name, id));
        }
    }

    // Load all those blobs at once, and then build the payload.
    view.need(stored)?;
    for (name, id) in fitting {
        results.insert(name, &result(view, id)?.unwrap_or_default());
    }
    view.put_blob(payload, results.to_bytes());
    Ok(())
}
