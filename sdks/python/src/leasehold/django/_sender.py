"""Sends Django's tasks to the server, so that sending one twice creates only one execution.

Several processes may send the same row of the outbox, the table of unsent tasks. So `enqueue` chooses the execution's
id in advance, and each send has an idempotency key that derives from that id. Sends often happen inside a web request,
so each has a deadline, and all threads pause together after an outage.
"""

from __future__ import annotations

import logging
import secrets
import time
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any

from .. import _inbox
from .._io import drive
from .._overload import RetryWindow, advised_pause
from .._placement import FRESH
from .._transport import DEADLINE, Servers, is_outage
from .._values import Json
from ..client import Client
from ..errors import LeaseholdError, Refused, Unreachable

KEY_LIFETIME_MS = 7 * 24 * 3600 * 1000
"""The time for which the server remembers a task's idempotency key."""

log = logging.getLogger("leasehold")


class Sender:
    """The connection to one server, with its partitions and its pause, which all threads of a process share."""

    def __init__(self, client: Client) -> None:
        self._transport = client._async._transport
        self.codec = self._transport.codec
        self._partitions = [0]  # Every store has this one.
        self.has_asked_for_partitions = False
        self._fresh_until = 0.0
        self._paused_until = 0.0

    def new_id(self) -> str:
        """Returns an execution id without calling the server. Its prefix `fpN` selects the partition."""
        return f"fp{secrets.choice(self._partitions)}-{_inbox.uuid7()}"

    def refresh_partitions(self, deadline: float = DEADLINE) -> None:
        """Reads the list of partitions that `new_id` chooses from, unless the cached list is still fresh."""
        if time.monotonic() < self._fresh_until:
            return
        try:
            with suppress(Refused):  # A proxy may lack the route. The create itself reports any other refusal.
                self._partitions = self._call("placement", {}, deadline)["partitions"] or [0]
        finally:
            self.has_asked_for_partitions = True
        self._fresh_until = time.monotonic() + FRESH

    def create(self, body: Json, deadline: float = DEADLINE) -> None:
        # The id alone stops a duplicate only until retention removes the execution.
        policy = body.get("policy", {}) | {"dedup_window_ms": KEY_LIFETIME_MS}
        keyed = body | {"idempotency_key": f"django:{body['execution_id']}", "policy": policy}
        self._call("create_execution", keyed, deadline)

    def confirms(self, id: str, deadline: float) -> bool:
        """Returns true if the server responds in time and has this execution."""
        try:
            self._call("read_execution_info", {"execution_id": id}, deadline)
        except LeaseholdError:
            return False
        return True

    def is_available(self, deadline: float) -> bool:
        """Returns true if the server responds and accepts the token."""
        try:
            self._call("placement", {}, deadline)
        except LeaseholdError as error:
            return isinstance(error, Refused) and error.status != 401 and not is_outage(error)
        return True

    @property
    def is_paused(self) -> bool:
        return time.monotonic() < self._paused_until

    def pause(self, seconds: float) -> None:
        """Asks all users of this sender not to send for this long. They check `is_paused` themselves."""
        self._paused_until = time.monotonic() + seconds

    def retry(self, call: Callable[[], None], limit: float) -> None:
        """Repeats a call through an outage of up to `limit` seconds."""
        window = RetryWindow(limit)
        while True:
            try:
                return call()
            except LeaseholdError as error:
                if not (is_outage(error) and drive(window.wait(self._transport.io(), advised_pause(error)))):
                    raise
                log.warning("retrying the enqueue of a task that is not in the outbox: %s", error)

    def _call(self, operation: str, arguments: Json, deadline: float) -> Any:
        """Makes a call that gives up after `deadline` seconds, and does not wait for an overloaded server."""
        end = time.monotonic() + deadline

        def check_deadline() -> None:
            if time.monotonic() >= end:
                raise Unreachable(f"the server did not acknowledge {operation} within {deadline:g} s")

        options = {"repeat": True, "deadline": deadline, "overload_max": 0, "before_retry": check_deadline}
        return drive(self._transport.call(operation, arguments, **options))


def sender_of(client: Client) -> Sender:
    return _shared_sender(client, client._async._transport.servers())


@lru_cache(maxsize=32)
def _shared_sender(client: Client, servers: Servers) -> Sender:
    """`servers` is part of the cache key, because a client follows changes of `LEASEHOLD_URL`."""
    return Sender(client)
