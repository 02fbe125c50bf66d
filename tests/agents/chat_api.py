"""Writes a reply in the form of Chat Completions."""

from collections.abc import Iterator

from replies import INPUT_TOKENS, OUTPUT_TOKENS, TOKENS, Json, Reply

USAGE = {"prompt_tokens": INPUT_TOKENS, "completion_tokens": OUTPUT_TOKENS, "total_tokens": TOKENS}


def whole(reply: Reply, request: Json) -> Json:
    """Returns the body of a response that is not streamed."""
    message: Json = {"role": "assistant", "content": reply.text or None, **_asides(reply)}
    if reply.calls:
        message["tool_calls"] = [_call(*call) for call in reply.calls]
    choice = {"index": 0, "message": message, "finish_reason": _finish(reply)}
    return {**_head(reply, request), "object": "chat.completion", "choices": [choice], "usage": USAGE, **reply.extra}


def events(reply: Reply, request: Json) -> Iterator[Json | str]:
    """Yields the events of a stream, as far as the reply's fault allows."""
    head = {**_head(reply, request), "object": "chat.completion.chunk"}

    def chunk(delta: Json, finish: str | None = None) -> Json:
        return {**head, "choices": [{"index": 0, "delta": delta, "finish_reason": finish}], **reply.extra}

    yield chunk({"role": "assistant", **_asides(reply)})
    for word in reply.words[: reply.breaks_after]:
        yield chunk({"content": word})
    for index, (name, arguments, id) in enumerate(reply.calls):
        half = len(arguments) // 2
        yield chunk({"tool_calls": [{"index": index, **_call(name, arguments[:half], id)}]})
        if not reply.is_whole:
            break
        yield chunk({"tool_calls": [{"index": index, "function": {"arguments": arguments[half:]}}]})
    if reply.in_stream:
        yield {"error": reply.error}
    if not reply.is_whole:
        return
    if "finish" not in reply.lacks:
        yield chunk({}, _finish(reply))
    if "usage" not in reply.lacks and (request.get("stream_options") or {}).get("include_usage"):
        yield {**head, "choices": [], "usage": USAGE, **reply.extra}
    yield "[DONE]"


def _head(reply: Reply, request: Json) -> Json:
    return {"id": f"chatcmpl-{reply.id}", "created": 1, "model": request["model"]}


def _asides(reply: Reply) -> Json:
    return {name: text for name, text in (("reasoning_content", reply.reasoning), ("refusal", reply.refusal)) if text}


def _call(name: str, arguments: str, id: str) -> Json:
    return {"id": id, "type": "function", "function": {"name": name, "arguments": arguments}}


def _finish(reply: Reply) -> str:
    return reply.finish or ("tool_calls" if reply.calls else "stop")
