//! Shows an execution's output. The HTML has the stored output, and JavaScript then streams all attempts from their
//! start.
//!
//! A *frame* is one piece of output. When a step is retried, a `STEP_RETRY` frame withdraws what its earlier try wrote.
//! A [`Transcript`] joins frames into text, and leaves out the output of failed tries and lost attempts.

use super::{Subject, id};
use crate::prelude::*;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::StreamExt;
use leasehold_contract::{
    FollowEnd, FollowExecution, FollowItem, ReadStream, ReadSummary, STEP_RETRY, StreamCloseReason, StreamFrame,
    StreamMode, Transcript,
};
use leasehold_core::ids::AttemptIndex;
use leasehold_core::state::PublicState;
use serde_json::{Value, json};
use std::convert::Infallible;

/// The limits for the output in the HTML: bytes, attempts, and frames for each attempt.
const SHOWN_BYTES: usize = 64 * 1024;
const SHOWN_ATTEMPTS: u32 = 8;
const SHOWN_FRAMES: u32 = 1000;

/// Joins the contents of frames, leaving out retry markers and updates of the summary.
pub(super) fn joined(frames: &[StreamFrame]) -> EngineResult<Vec<u8>> {
    let output = frames.iter().filter(|frame| frame.mode != StreamMode::Summary && frame.frame_type != STEP_RETRY);
    Ok(output.map(StreamFrame::bytes).collect::<EngineResult<Vec<_>>>()?.concat())
}

pub(super) async fn show(cx: &Cx, subject: &Subject, switch: Html) -> Html {
    let body = if cx.has(Scope::Payloads) {
        stored(cx, subject).await.unwrap_or_else(|error| failed(&error))
    } else {
        needs("output and payloads", Scope::Payloads)
    };
    card("Output", switch, body)
}

/// Builds the transcript of the latest attempts, up to the attempt `last`.
///
/// Returns the start of its text, true if there is more, and the number of durable frames that the engine has trimmed.
async fn folded(cx: &Cx, subject: &Subject, last: u32) -> EngineResult<(String, bool, u64)> {
    let mut transcript = Transcript::default();
    let mut has_more = false;
    let mut trimmed = 0;
    for attempt in last.saturating_sub(SHOWN_ATTEMPTS - 1)..=last {
        let mut args = ReadStream::new(subject.id, attempt);
        args.limit = Some(SHOWN_FRAMES);
        let page = cx.engine.read_stream(args).await?;
        has_more |= page.has_more;
        let reason = page.closed_reason.filter(|_| !page.frames.is_empty());
        for frame in page.frames {
            trimmed += transcript.add_after_gap(&FollowItem::Frame(frame))?;
        }
        if let Some(reason) = reason {
            transcript.add(&FollowItem::Closed { attempt_index: AttemptIndex(attempt), reason, fenced: false })?;
        }
    }

    if subject.state() == PublicState::Completed {
        transcript.add(&FollowItem::Ended(FollowEnd::new(PublicState::Completed, None, None)))?;
    }
    let text = transcript.text();
    Ok((text[..text.floor_char_boundary(SHOWN_BYTES)].to_owned(), has_more || text.len() > SHOWN_BYTES, trimmed))
}

/// Renders the output so far, the attempt's summary, and the download link.
async fn stored(cx: &Cx, subject: &Subject) -> EngineResult<Html> {
    let id = subject.id;
    let attempt = subject.status.info.current_attempt_index.0;
    let read = folded(cx, subject, attempt);
    // `kept` is (text, has more, number of trimmed frames).
    let kept = cx.cached(&format!("output {id} {attempt} {}", subject.state()), SHARED_MS, read).await?;
    let summary = cx.engine.read_summary(ReadSummary::new(id, attempt)).await?.summary;

    let page = cx.links.execution(id);
    // A replay changes the element's id, which makes the JavaScript start a new stream.
    let replays = subject.terms.replays;

    Ok(html! {
        pre.output id={ "output-" (replays) } tabindex="0" role="log" aria-label="Output" hx-morph-skip
            data-follow=(page.clone().at("follow"))
            data-empty="No output. Anything that the handler streams appears here." {
            @if kept.2 > 0 { span.remark { "Trimmed: " (plural(kept.2, "frame")) "." } }
            span { (kept.0) }
            @if kept.1 { span.remark { "Download the output to see the rest." } }
        }
        @if let Some(summary) = summary {
            header { h2 { "Summary" } small { "version " (summary.version) } }
            (json::value(summary.document_json.unwrap_or_else(|| summary.document.to_string()).as_bytes(), None))
        }
        @if subject.snapshot.total_attempt_count > 0 {
            div.foot {
                label.check.show-withdrawn hx-morph-skip { input type="checkbox"; "Show withdrawn text" }
                a.link.end href=(page.at("download").at("output").with("attempt", attempt)) download {
                    "Download the output of attempt " (u64::from(attempt) + 1)
                }
            }
        }
        (shell(&command(&["tail", &id.plain()])))
    })
}

/// Streams the server-sent events `text` and `remark`, and finally `end`.
///
/// Each event has a `text`, and the fields that the JavaScript needs to apply the rules of [`Transcript`].
pub(super) async fn follow(cx: &Cx) -> Answer {
    let mut args = FollowExecution::new(id(cx).ok_or_else(EngineError::execution_not_found)?);
    // A browser that reconnects sends the id of the last event, which is the cursor from which to continue.
    let resumed = cx.headers.get("last-event-id").and_then(|value| value.to_str().ok());
    args.cursor = resumed.or(cx.query.get("cursor")).map(str::to_owned);

    let event = |name, data: Value| Event::default().event(name).data(data.to_string());
    let mut unfinished = Vec::new();
    let events = cx.engine.follow_execution(args).await?.map(move |item| {
        let shown = item.and_then(|followed| {
            let (name, data) = described(followed.item, &mut unfinished)?;
            Ok(event(name, data).id(followed.cursor))
        });
        Ok::<_, Infallible>(shown.unwrap_or_else(|error| {
            // The browser reconnects unless it has received an `end` event.
            let is_final = Denial::of(&error).is_some() || !error.is_retryable();
            if is_final {
                event("end", json!({"text": sentence(&error)}))
            } else {
                Event::default().comment("interrupted")
            }
        }))
    });
    Ok(Reply::Raw(Sse::new(events).keep_alive(KeepAlive::default()).into_response()))
}

/// Returns the name and the data of an item's event.
fn described(item: FollowItem, unfinished: &mut Vec<u8>) -> EngineResult<(&'static str, Value)> {
    Ok(match item {
        FollowItem::Frame(frame) => {
            let is_mark = frame.frame_type == STEP_RETRY;
            if is_mark {
                unfinished.clear();
            }
            let text = decoded(unfinished, &joined(std::slice::from_ref(&frame))?);
            let step = frame.correlation_id.unwrap_or_default();
            ("text", json!({"text": text, "attempt": frame.attempt_index.0, "step": step, "isMark": is_mark}))
        }
        FollowItem::Skipped { count } => ("remark", json!({"text": format!("Trimmed: {}.", plural(count, "frame"))})),
        FollowItem::Closed { attempt_index, fenced, reason } => {
            unfinished.clear();
            let how = if fenced { "was interrupted" } else { "ended" };
            let text = format!("Attempt {} {how}.", u64::from(attempt_index.0) + 1);
            ("remark", json!({"text": text, "hasFailed": reason != StreamCloseReason::AttemptSuccess}))
        }
        FollowItem::Ended(end) => ("end", json!({"isCompleted": end.public_state == PublicState::Completed})),
        _ => ("remark", json!({})),
    })
}

/// Decodes the next bytes as UTF-8. An incomplete character at the end is kept in `unfinished` for the next call.
fn decoded(unfinished: &mut Vec<u8>, bytes: &[u8]) -> String {
    unfinished.extend(bytes);
    let open = unfinished.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
    let rest = unfinished.split_off(unfinished.len() - open);
    String::from_utf8_lossy(&std::mem::replace(unfinished, rest)).into_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_character_that_is_split_over_frames_is_shown_whole() {
        let mut unfinished = Vec::new();
        let texts = [&b"a\xe2\x82"[..], b"\xac\xff", b"b"].map(|bytes| super::decoded(&mut unfinished, bytes));
        assert_eq!(texts, ["a", "€", "\u{fffd}b"]);
    }
}
