"""Schedules: executions or flows at set times."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Literal, Unpack

from ._options import refuse_start_by
from ._values import Duration, instant, ms, present, time_of
from .flow import Flow
from .task import In, Options, Request, Task


class Schedule:
    """Submits a task or a flow at set times. Give it to `Worker.schedules` or `Client.put_schedule`.

    * `name` identifies it, so that a new definition replaces the old one.
    * Give `cron`, which is read in `time_zone` or else in UTC, or an interval of at least a second as `every`.
    * `overlap` applies to a time at which the last run is open. The default is `skip`.
    * After an outage, `catch_up` runs the `latest` due time, which is the default, or `all`.
    * `catch_up_window` drops due times that are older. `starts_at` and `ends_at` bound all times.
    * `jitter` delays each run by less than this duration.
    * `replace_unclaimed` cancels a last run that no worker has started, in favour of the next time.
    """

    def __init__(
        self,
        name: str,
        task: Task[In, Any] | Flow[Any] | str,
        payload: In | None = None,
        *,
        cron: str | None = None,
        every: Duration | None = None,
        time_zone: str | None = None,
        overlap: Literal["skip", "allow", "queue", "replace"] | None = None,
        catch_up: Literal["latest", "all"] | None = None,
        catch_up_window: Duration | None = None,
        jitter: Duration | None = None,
        starts_at: datetime | None = None,
        ends_at: datetime | None = None,
        replace_unclaimed: bool = False,
        **options: Unpack[Options],
    ) -> None:
        if (cron is None) == (every is None):
            raise ValueError(f"schedule {name!r} needs either cron or every, but not both")
        if isinstance(task, Flow) and (options or payload is not None):
            raise ValueError(
                f"schedule {name!r}: set payloads and options on the members of the flow, not on the schedule"
            )
        refuse_start_by(options, f"the schedule {name!r}")
        target = (
            {"flow": task._body()}
            if isinstance(task, Flow)
            else {"execution": Request.of(task, payload, options).body()}
        )
        durations = present(every=every, catch_up_window=catch_up_window, jitter=jitter)
        times = present(starts_at=starts_at, ends_at=ends_at)
        self.name = name
        self._body = {
            **present(name=name, cron=cron, time_zone=time_zone and str(time_zone), overlap=overlap, catch_up=catch_up),
            **{f"{option}_ms": ms(duration, option) for option, duration in durations.items()},
            **{option: time_of(instant(time, option)).isoformat() for option, time in times.items()},
            **present(replace_unclaimed=replace_unclaimed or None),
            **target,
        }

    def __repr__(self) -> str:
        return f"Schedule({self.name!r})"
