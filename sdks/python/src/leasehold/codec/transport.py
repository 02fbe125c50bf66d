"""Passes all calls of a client through its codec, which encodes requests and decodes responses.

It also corrects the server's verdict on duplicates. When an idempotency key is already taken, the server lists in
`differs` the parts of the submit that differ from the first one. It cannot decrypt payloads, so it may list `payload`
although the plain values are equal, for example if the first submit had no codec. The client then reads the stored
payload and compares the two itself.
"""

from __future__ import annotations

import base64
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, TypeVar
from uuid import uuid4

from .._io import BlockingIo
from .._overload import OVERLOAD_MAX
from .._transport import Transport
from .._values import Json, dumps
from ..errors import CodecError, LeaseholdError, Refused
from .calls import Coder
from .canonical import canonical
from .envelope import Codec, checked
from .places import ANSWERS, REQUESTS

if TYPE_CHECKING:
    from ..task import Request

T = TypeVar("T")


class CodedTransport(Transport):
    overload_max = OVERLOAD_MAX

    def __init__(self, codec: Codec | None, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.codec = checked(codec)

    async def _coded(self, work: Callable[[Coder], T]) -> T:
        """Runs decoding work. Only the blocking client may do slow work in the caller's thread."""
        return await Coder.run(self.codec, work, may_block=self._io is BlockingIo)

    async def _encoded(self, operation: str, arguments: Json) -> Json:
        def work(coder: Coder) -> Json:
            return coder.request(arguments, REQUESTS[operation])

        return await Coder.run(self.codec, work, owner=self.store_id, may_block=self._io is BlockingIo)

    async def call(self, operation: str, arguments: Json, **options: Any) -> Any:
        sent = await self._encoded(operation, arguments) if operation in REQUESTS else arguments
        try:
            answer = await super().call(operation, sent, **options)
        except Refused as refusal:
            found = dict(refusal.details)
            if operation != "create_execution" or refusal.code != "idempotency_conflict":
                raise
            await self._compare(arguments, found)
            if found.get("differs") != []:
                raise
            # The conflict was only in the encoding, so this is an ordinary duplicate.
            return {"Duplicate": found}
        if operation == "create_execution":
            await self._compare(arguments, answer.get("Duplicate"))
        elif operation == "create_executions" and self.codec._is_set:
            for create, item in zip(arguments["executions"], answer, strict=True):
                await self._compare(create, item.get("Duplicate"))
        elif operation == "send_to_actor" and self.codec._is_set:
            for message, item in zip(arguments["items"], answer["items"], strict=True):
                await self._compare(message, item)
        return await self._decoded(operation, answer)

    async def _decoded(self, operation: str, answer: Any) -> Any:
        if operation == "get_execution_result" and answer:
            return await self._coded(lambda coder: coder.value(answer))
        try:
            places = ANSWERS.get(operation)
            return await self._coded(lambda coder: coder.answer(answer, places)) if places else answer
        except CodecError:
            if operation != "send_to_actor":
                raise
        # A result could not be decoded, but all messages were accepted, so the whole call must not fail. Without
        # `public_state` a message looks unfinished, so each caller reads its own result, and only the affected one
        # fails.
        return answer | {"items": [item | {"public_state": None} for item in answer["items"]]}

    async def _compare(self, create: Json, duplicate: Json | None) -> None:
        """Removes "payload" from `duplicate["differs"]`, in place, if the decoded payloads are equal."""
        if self.codec._is_set and duplicate and "payload" in (duplicate.get("differs") or ()):
            # The API key may lack the `payloads` scope. The server's verdict then stands.
            with suppress(LeaseholdError):
                id = duplicate.get("id") or duplicate["execution_id"]
                stored = await self.call("read_execution_context", {"execution_id": id})
                if canonical(base64.b64decode(stored["input_payload"])) == canonical(_payload(create)):
                    duplicate["differs"] = [part for part in duplicate["differs"] if part != "payload"]

    async def events(self, operation: str, arguments: Json, **options: Any) -> AsyncGenerator[Json]:
        async with aclosing(super().events(operation, arguments, **options)) as events:
            async for event in events:
                yield await self._decoded(operation, event)

    async def for_inbox(self, request: Request, body: Json) -> Request:
        """Encodes the payload of a submit that goes into the inbox table, and so does not pass through `call`."""
        # The payload's salt comes from the idempotency key. If there is none, a random one serves only as the salt.
        keyed = {"idempotency_key": uuid4().hex} | body
        encoded = await self._encoded("create_execution", keyed)
        return replace(request, payload=replace(request.payload, data=_payload(encoded)))


def _payload(create: Json) -> bytes:
    return dumps(create["payload"]) if "payload" in create else base64.b64decode(create.get("input_payload", ""))
