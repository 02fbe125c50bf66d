//! Shows the output of an execution. The page has what is stored, and script follows all attempts from their start.

use super::{Subject, id};
use crate::prelude::*;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::StreamExt;
use leasehold_contract::{FollowExecution, FollowItem, ReadStream, ReadSummary, StreamFrame, StreamMode};
use std::convert::Infallible;

/// The most bytes and frames that the page itself has.
const SHOWN_BYTES: usize = 64 * 1024;
const SHOWN_FRAMES: u32 = 1000;

/// Joins the contents of frames. Patches of the summary are no output.
pub(super) fn joined(frames: &[StreamFrame]) -> EngineResult<Vec<u8>> {
    let output = frames.iter().filter(|frame| frame.mode != StreamMode::Summary);
    Ok(output.map(StreamFrame::bytes).collect::<EngineResult<Vec<_>>>()?.concat())
}

pub(super) async fn show(cx: &Cx, subject: &Subject, switch: Markup) -> Markup {
    let body = if cx.has(Scope::Payloads) {
        stored(cx, subject).await.unwrap_or_else(|error| failed(&error))
    } else {
        needs("Output and payloads", Scope::Payloads)
    };
    card("Output", switch, body)
}

async fn stored(cx: &Cx, subject: &Subject) -> EngineResult<Markup> {
    let (id, attempt) = (subject.id, subject.status.info.current_attempt_index.0);
    let mut args = ReadStream::new(id, attempt);
    args.limit = Some(SHOWN_FRAMES);
    let read = async {
        let page = cx.engine.read_stream(args).await?;
        let bytes = joined(&page.frames)?;
        let start = String::from_utf8_lossy(&bytes[..bytes.len().min(SHOWN_BYTES)]).into_owned();
        Ok((start, page.has_more || bytes.len() > SHOWN_BYTES))
    };
    let kept = cx.cached(&format!("output {id} {attempt} {}", subject.state()), SHARED_MS, read).await?;
    let summary = cx.engine.read_summary(ReadSummary::new(id, attempt)).await?.summary;
    let page = cx.links.execution(id);
    // A replay gives the block a new id, so that script follows it again.
    let replays = subject.terms.as_ref().map_or(0, |terms| terms.replays);
    Ok(html! {
        pre.output id={ "output-" (replays) } tabindex="0" role="log" aria-label="Output" hx-morph-skip
            data-follow=(page.clone().at("follow")) data-empty="No output. A handler writes it by emitting frames." {
            span { (kept.0) }
            @if kept.1 { span.remark { "The download has the rest." } }
        }
        @if let Some(summary) = summary {
            header { h2 { "Summary" } small { "version " (summary.version) } }
            (json::value(summary.document_json.unwrap_or_else(|| summary.document.to_string()).as_bytes(), None))
        }
        @if subject.snapshot.total_attempt_count > 0 {
            div.foot {
                a.link.end href=(page.at("download").at("output").with("attempt", attempt)) download {
                    "Download the output of attempt " (u64::from(attempt) + 1)
                }
            }
        }
        (shell(&command(&["tail", &id.plain()])))
    })
}

/// Sends the events `text` and `remark`, and at last `end`. The data of each is a JSON string.
pub(super) async fn follow(cx: &Cx) -> Answer {
    let mut args = FollowExecution::new(id(cx).ok_or_else(EngineError::execution_not_found)?);
    let resumed = cx.headers.get("last-event-id").and_then(|value| value.to_str().ok());
    args.cursor = resumed.or(cx.query.get("cursor")).map(str::to_owned);
    let event = |name, text: &str| Event::default().event(name).data(serde_json::Value::from(text).to_string());
    let mut unfinished = Vec::new();
    let events = cx.engine.follow_execution(args).await?.map(move |item| {
        let shown = item.and_then(|followed| {
            let (name, text) = match followed.item {
                FollowItem::Frame(frame) => ("text", decoded(&mut unfinished, &joined(&[frame])?)),
                FollowItem::Skipped { count } => ("remark", format!("Trimmed: {}.", plural(count, "frame"))),
                FollowItem::Closed { attempt_index, fenced, .. } => {
                    let how = if fenced { "was cut off" } else { "ended" };
                    ("remark", format!("Attempt {} {how}.", u64::from(attempt_index.0) + 1))
                }
                FollowItem::Ended(_) => ("end", String::new()),
                _ => ("text", String::new()),
            };
            Ok(event(name, &text).id(followed.cursor))
        });
        Ok::<_, Infallible>(shown.unwrap_or_else(|error| {
            // The browser connects again after any end but this event.
            let is_final = Denial::of(&error).is_some() || !error.is_retryable();
            if is_final { event("end", &sentence(&error)) } else { Event::default().comment("interrupted") }
        }))
    });
    Ok(Reply::Raw(Sse::new(events).keep_alive(KeepAlive::default()).into_response()))
}

/// Decodes the next bytes. The start of a character at their end waits in `unfinished` for its rest.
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
