//! Offers a payload, a result, the value of a step or the output of an attempt as a file.

use super::output::joined;
use super::{history, id};
use crate::prelude::*;
use axum::body::Body;
use bytes::Bytes;
use leasehold_contract::TailStream;
use leasehold_core::ids::ExecutionId;

pub(super) async fn serve(cx: &Cx) -> Answer {
    if !cx.has(Scope::Payloads) {
        return Err(Denial::ScopeMissing.error("downloads need the scope `payloads`"));
    }
    let (id, what) = id(cx).zip(cx.path.get("what")).ok_or_else(EngineError::execution_not_found)?;
    let bytes = match what {
        "payload" => Some(cx.engine.read_execution_context(id).await?.input_payload),
        "result" => cx.engine.get_execution_result(id).await?,
        "step" => history::entry(cx, id, cx.query.need("seq")?).await?.and_then(|entry| entry.bytes().cloned()),
        "output" => return output(cx, id).await,
        _ => None,
    };
    let bytes = bytes.ok_or_else(EngineError::execution_not_found)?;
    let ending = if json::describe(&bytes).starts_with("JSON") { "json" } else { "bin" };
    Reply::download(&format!("{what}-{}.{ending}", id.plain()), bytes)
}

/// Streams the output one page at a time, because it may be too large to hold in memory.
async fn output(cx: &Cx, id: ExecutionId) -> Answer {
    cx.engine.read_execution_state(id).await?.ok_or_else(EngineError::execution_not_found)?;
    let mut args = TailStream::new(id, cx.query.need("attempt")?);
    args.limit = Some(1000);

    // The stream's state is the request for the next page, or `None` after the last page.
    let pages = futures::stream::try_unfold(Some((cx.engine.clone(), args)), |next| async move {
        let Some((engine, mut args)) = next else { return Ok::<_, EngineError>(None) };
        let page = engine.tail_stream(args.clone()).await?;
        args.after = page.frames.last().map(|last| last.id.into());
        Ok(Some((joined(&page.frames)?, (page.has_more && args.after.is_some()).then_some((engine, args)))))
    });

    // Build an empty download for its headers, and replace its body with the stream.
    let mut reply = Reply::download(&format!("output-{}.txt", id.plain()), Bytes::new())?;
    if let Reply::Raw(response) = &mut reply {
        *response.body_mut() = Body::from_stream(pages);
    }
    Ok(reply)
}
