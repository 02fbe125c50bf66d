"""One play of a script: chooses the reply to each request, and keeps the bill."""

import json
import math
import threading
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import Any

from replies import Json, Reply

TRANSPORT = ("stream", "stream_options", "prompt_cache_key")
"""The members of a request that do not change what the model reads."""


@dataclass
class _Queue:
    replies: list[Reply]
    answered: int = 0
    calls: int = 0
    first_asked: float | None = None
    doubtful: dict[str, Reply] = field(default_factory=dict)
    """The replies whose streams lacked something, by their requests."""

    def take(self, now: Callable[[], float]) -> Reply:
        reply = self.replies[0]
        if len(self.replies) == 1:
            return reply
        if not reply.lasts:
            return self.replies.pop(0)
        time = now()
        if self.first_asked is None:
            self.first_asked = time
        if (left := reply.lasts - (time - self.first_asked)) > 0:
            return replace(reply, retry_after=reply.retry_after and min(reply.retry_after, math.ceil(left)))
        self.first_asked = None
        self.replies.pop(0)
        return self.take(now)


class Play:
    """`url` is the base address for a client. `now` returns the seconds of the clock by which faults end."""

    def __init__(self, url: str, script: Json, now: Callable[[], float]) -> None:
        self.url = url
        self.bodies: list[Json] = []
        self.paid = 0
        self.tokens = 0
        self.unscripted: list[str] = []
        self._queues = {key: _Queue([Reply(**reply) for reply in replies]) for key, replies in script.items()}
        self._now = now
        self._lock = threading.Lock()

    def reply_to(self, path: str, request: Json) -> Reply:
        """Takes the next reply, and fills in its ids and the results of tools."""
        prompts = [_text(item["content"]) for item in _conversation(request) if item.get("role") == "user"]
        keys = [path, *prompts[-1:], request.get("model", "")]
        with self._lock:
            self.bodies.append(request)
            key = next((key for key in keys if key in self._queues), None)
            if key is None:
                self.unscripted.append(f"the script has none of the keys {keys}")
                return Reply(status=404, message=self.unscripted[-1])
            queue = self._queues[key]
            reply = queue.doubtful.pop(_read(request), None) or self._next(key, request)
            if reply.lacks and request.get("stream"):
                queue.doubtful[_read(request)] = reply
            if reply.status == 200 and (reply.body is None or "usage" in reply.body):
                self.paid += 1
            return reply

    def _next(self, key: str, request: Json) -> Reply:
        queue = self._queues[key]
        reply = queue.take(self._now)
        filled = replace(
            reply,
            id=reply.id or f"{sha256(key.encode()).hexdigest()[:6]}{queue.answered}",
            text=reply.text.replace("{results}", " ".join(_results(request))),
            calls=reply.numbered_calls(queue.calls),
        )
        # A fault uses no ids, so that a play with a retry stays comparable.
        if reply.is_whole:
            queue.answered += 1
            queue.calls += len(reply.calls)
        return filled

    def count(self, sent: Json) -> None:
        """Adds the usage that a body or an event reports."""
        with self._lock:
            self.tokens += (sent.get("response", sent).get("usage") or {}).get("total_tokens", 0)

    def report(self) -> Json:
        """Returns what the provider has seen."""
        read = sorted(set(map(_read, self.bodies)))
        bill = {"requests": len(self.bodies), "paid": self.paid, "tokens": self.tokens}
        return {**bill, "read": read, "bodies": self.bodies, "unscripted": self.unscripted}


def _conversation(request: Json) -> list[Json]:
    items = request.get("messages") or request.get("input") or []
    return [{"role": "user", "content": items}] if isinstance(items, str) else items


def _results(request: Json) -> list[str]:
    items = _conversation(request)
    results = [item["content"] for item in items if item.get("role") == "tool"]
    results += [item["output"] for item in items if item.get("type") == "function_call_output"]
    return sorted(map(_text, results))


def _text(content: str | list[Json]) -> str:
    return content if isinstance(content, str) else "".join(part.get("text", f"<{part['type']}>") for part in content)


def _read(request: Json) -> str:
    return json.dumps(_filled({key: value for key, value in request.items() if key not in TRANSPORT}), sort_keys=True)


def _filled(value: Any) -> Any:
    """Drops empty members, which a library sends or not depending on whether the response was streamed."""
    if isinstance(value, dict):
        return {key: _filled(member) for key, member in value.items() if member not in (None, "", [])}
    return list(map(_filled, value)) if isinstance(value, list) else value
