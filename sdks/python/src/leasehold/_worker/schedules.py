"""Declares a worker's schedules to the server when it starts, and again every minute.

Schedules are declared as a whole set for each owner, which names a service. The server retires the schedules that a
newer set no longer has, so deleting one from the code is enough to stop it.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from .._transport import PATIENCE, Transport, is_outage
from .._values import Json, present
from ..codec.calls import encode_request
from ..errors import LeaseholdError, Refused

if TYPE_CHECKING:
    from ..worker import Worker


class Schedules:
    def __init__(self, worker: Worker, transport: Transport) -> None:
        self._worker, self._transport, self._log = worker, transport, worker._log
        self._declared: dict[tuple[str, str | None], list[str]] = {}
        """The last warnings of each set of schedules that the server has accepted."""

    async def keep_declared(self, pause: float) -> None:
        """Repeats the declaration, so that the server can tell a rollback from an old worker that is about to stop."""
        while self._worker._schedules:
            await asyncio.sleep(pause)
            pause = await self.declare()

    async def declare(self) -> float:
        """Returns the pause before the next declaration. Raises the refusal of a set that was never accepted."""
        pause = 60
        for (owner, namespace), schedules in self._worker._schedules.items():
            declaration = present(owner=owner, namespace=namespace, schedules=[one._body for one in schedules])
            try:
                codec, store_id = self._worker._codec, self._transport.store_id
                declaration = await encode_request(codec, store_id, "declare_schedules", declaration)
                answer = await self._transport.call(
                    "declare_schedules", declaration, repeat=True, deadline=10, overload_max=PATIENCE
                )
                warnings = _schedule_warnings(owner, answer)
                for warning in warnings:
                    if warning not in self._declared.get((owner, namespace), ()):
                        self._log.warning("%s", warning)
                self._declared[owner, namespace] = warnings
            except LeaseholdError as error:
                if isinstance(error, Refused) and not is_outage(error) and (owner, namespace) not in self._declared:
                    raise
                self._log.debug("cannot declare the schedules of %s yet, and will retry: %s", owner, error)
                pause = 10
        return pause


def _schedule_warnings(owner: str, answer: Json) -> list[str]:
    warnings = list(answer.get("warnings") or ())
    subject, remedy = f'the schedules of the owner "{owner}"', "use a different owner for each service"
    if retired := ", ".join(answer.get("retired") or ()):
        warnings.append(
            f"{subject} no longer include {retired}, which are retired; if another service declares them, {remedy}"
        )
    if answer.get("outcome") == "superseded":
        fault = "are superseded by a newer set, so this worker's schedules are ignored"
        warnings.append(f"{subject} {fault}; that is normal during a deployment, otherwise {remedy}")
    return warnings
