"""Lists the members of requests and responses that hold users' values, which a codec must encode and decode.

`REQUESTS` and `ANSWERS` map each operation to a tree with the shape of its JSON, whose leaves are `Place`s. Lists do
not appear in the tree: an entry applies to each item. A test compares the tables with the OpenAPI document.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal, NamedTuple

from .._values import Composed, Json


class Place(NamedTuple):
    """Describes one member that holds a user's value.

    `form` is how the API spells the value: as JSON, as base64, or as `text` whose encoding is given by the member
    `encoding` beside it. `role` is how the codec treats it:

    * `value`: passes the layers, and moves to the codec's store if it is large.
    * `payload`: also gets digests, because the engine compares it with earlier submits.
    * `inline`: never moves to the codec's store. No read lists all such values, so `remove_unused` could not tell that
      their objects are in use.
    * `state`: an actor's state, whose public fields stay readable.
    * `reason`: an error message, which is encoded only if the codec has `reasons`.
    """

    form: Literal["json", "base64", "text"]
    role: Literal["payload", "value", "inline", "state", "reason"] = "value"


def _create(role: Literal["payload", "value", "inline"]) -> Json:
    """Returns the places of a create request, which can spell its payload in three ways."""
    return {"payload": Place("json", role), "payload_json": Place("json", role), "input_payload": Place("base64", role)}


JSON, BASE64, _REASON = Place("json"), Place("base64"), Place("text", "reason")
_CREATE, _STATE = _create("payload"), {"state": Place("json", "state")}
_SCHEDULE = {"execution": _CREATE, "flow": {"members": _CREATE}}
_SIGNAL = {"payload": Place("base64", "inline"), "payload_json": Place("json", "inline")}
_FRAME = {"payload": Place("text", "inline")}
ENTRY = {"value": JSON, "value_base64": BASE64, "reason": _REASON}
SUSPENSION = {"signals": {"payload": BASE64}}
_STEP = ENTRY | {"child": _CREATE, "undo": _create("value")}
_FINISHED = {
    "result": JSON,
    "rejected": {"reason": _REASON},
    "tells": _create("value"),
    "reminders": {"message": _create("inline")},
}

REQUESTS: Json = {
    "create_execution": _CREATE,
    "create_executions": {"executions": _CREATE},
    "compare_execution": _CREATE,
    "create_flow": {"members": _CREATE},
    "put_schedule": _SCHEDULE,
    "declare_schedules": {"schedules": _SCHEDULE},
    "deliver_signal": _SIGNAL,
    "send_message": ENTRY,
    "send_to_actor": {"items": _CREATE},
    "put_actor": _STATE,
    "import_actors": {"items": _STATE},
    "append_frame": {"frames": _FRAME},
    "write_steps": {"entries": _STEP},
    "finish_messages": _STATE | {"messages": _FINISHED},
    "complete": {"result": JSON, "result_json": JSON, "result_payload": BASE64},
    "fail": {"failure_reason": _REASON},
}
REQUESTS["batch"] = {"items": dict(REQUESTS)}

ANSWERS: Json = {
    "read_execution_context": _CREATE,
    "read_execution_info": {"failure_reason": _REASON, "reason": _REASON},
    "list_attempts": {"attempts": {"failure_reason": _REASON}},
    "list_steps": {"items": _STEP},
    "read_suspension": {"signals": _SIGNAL},
    "follow_execution": _FRAME | {"result": Place("text"), "failure_reason": _REASON},
    "read_stream": {"frames": _FRAME},
    "tail_stream": {"frames": _FRAME},
    "send_to_actor": {"items": {"result": JSON, "reason": _REASON}},
    "read_actor": _STATE,
    "watch_actor": _STATE,
    "export_actors": {"items": _STATE},
    "get_schedule": _SCHEDULE,
}


def changed(node: Any, places: Json, change: Callable[[Json, str, Place], Json | None]) -> Any:
    """Calls `change` for each value in `node`, and returns a copy with the members that those calls return.

    `change` gets the object that holds the value, the member's name and its place. If no call returns anything, the
    result is `node` itself.
    """
    if isinstance(node, list | tuple):
        items = [changed(item, places, change) for item in node]
        return node if all(new is old for new, old in zip(items, node, strict=True)) else items
    holder, news = node.members if isinstance(node, Composed) else node, Json()
    for name, place in places.items() if isinstance(holder, dict) else ():
        if (old := holder.get(name)) is None:
            continue
        if isinstance(place, Place):
            news |= change(holder, name, place) or {}
        elif (new := changed(old, place, change)) is not old:
            news[name] = new
    return holder | news if news else node
