"""Writes a reply in the form of the Responses API."""

from collections.abc import Iterator

from replies import INPUT_TOKENS, OUTPUT_TOKENS, TOKENS, Json, Reply

USAGE = {
    "input_tokens": INPUT_TOKENS,
    "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
    "output_tokens": OUTPUT_TOKENS,
    "output_tokens_details": {"reasoning_tokens": 0},
    "total_tokens": TOKENS,
}


def whole(reply: Reply, request: Json) -> Json:
    """Returns the body of a response that is not streamed."""
    reason = "max_output_tokens" if reply.finish == "length" else reply.finish
    return {
        "id": f"resp_{reply.id}",
        "object": "response",
        "created_at": 1,
        "model": request.get("model", "main"),
        "status": "incomplete" if reason else "completed",
        "incomplete_details": {"reason": reason} if reason else None,
        "error": None,
        "output": list(_items(reply)),
        "parallel_tool_calls": True,
        "tool_choice": "auto",
        "tools": [],
        "usage": USAGE,
        **reply.extra,
    }


def events(reply: Reply, request: Json) -> Iterator[Json]:
    """Yields the events of a stream, as far as the reply's fault allows."""
    for number, event in enumerate(_events(reply, whole(reply, request))):
        yield {**event, "sequence_number": number}


def _items(reply: Reply) -> Iterator[Json]:
    if reply.reasoning:
        summary = [{"type": "summary_text", "text": reply.reasoning}]
        yield {"type": "reasoning", "id": f"rs_{reply.id}", "summary": summary}
    yield from reply.items
    if reply.text or reply.refusal:
        text = {"type": "output_text", "text": reply.text, "annotations": []}
        content = [{"type": "refusal", "refusal": reply.refusal} if reply.refusal else text]
        status = "incomplete" if reply.finish else "completed"
        yield {"type": "message", "id": f"msg_{reply.id}", "role": "assistant", "status": status, "content": content}
    for name, arguments, id in reply.calls:
        call = {"call_id": id, "name": name, "arguments": arguments}
        yield {"type": "function_call", "id": f"fc_{reply.id}_{id}", "status": "completed", **call}


def _events(reply: Reply, response: Json) -> Iterator[Json]:
    begun: Json = {**response, "status": "in_progress", "incomplete_details": None, "output": [], "usage": None}
    yield _event("created", response=begun)
    for index, item in enumerate(response["output"]):
        for event in _growth(reply, item):
            if reply.is_whole or not event["type"].endswith(".done"):
                yield {**event, "output_index": index, "item_id": item.get("id")}
        if reply.is_whole:
            yield _event("output_item.done", output_index=index, item=item)
    if reply.in_stream:
        yield {"type": "error", "error": reply.error}
        error = {"code": reply.code or "server_error", "message": reply.message}
        yield _event("failed", response={**begun, "status": "failed", "error": error})
    elif reply.is_whole and "finish" not in reply.lacks:
        usage = None if "usage" in reply.lacks else response["usage"]
        yield _event(response["status"], response={**response, "usage": usage})


def _growth(reply: Reply, item: Json) -> Iterator[Json]:
    """Yields the events that build one item."""
    if item in reply.items:
        yield _event("output_item.added", item=item)
    elif item["type"] == "reasoning":
        (part,) = item["summary"]
        yield _event("output_item.added", item={**item, "summary": []})
        yield _event("reasoning_summary_part.added", summary_index=0, part={**part, "text": ""})
        yield _event("reasoning_summary_text.delta", summary_index=0, delta=part["text"])
        yield _event("reasoning_summary_text.done", summary_index=0, text=part["text"])
        yield _event("reasoning_summary_part.done", summary_index=0, part=part)
    elif item["type"] == "function_call":
        arguments = item["arguments"]
        sent = arguments if reply.is_whole else arguments[: len(arguments) // 2]
        yield _event("output_item.added", item={**item, "status": "in_progress", "arguments": ""})
        yield _event("function_call_arguments.delta", delta=sent)
        yield _event("function_call_arguments.done", name=item["name"], arguments=arguments)
    else:
        (part,) = item["content"]
        member = "refusal" if reply.refusal else "text"
        yield _event("output_item.added", item={**item, "status": "in_progress", "content": []})
        yield _event("content_part.added", content_index=0, part={**part, member: ""})
        for word in [reply.refusal] if reply.refusal else reply.words[: reply.breaks_after]:
            yield _event(f"{part['type']}.delta", content_index=0, logprobs=[], delta=word)
        yield _event(f"{part['type']}.done", content_index=0, logprobs=[], **{member: part[member]})
        yield _event("content_part.done", content_index=0, part=part)


def _event(name: str, /, **members: object) -> Json:
    return {"type": f"response.{name}", **members}
