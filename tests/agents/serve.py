"""Offers the provider, the table and the judge to a runner in another language. Ends when its input closes."""

import json
import sys
import time
from dataclasses import asdict
from functools import cache, partial
from urllib.request import ProxyHandler, build_opener

from judge import Judge
from provider import Handler, Provider
from replies import Json, Reply
from table import Case, cases

judges: dict[str, Judge] = {}
"""By the id of the case."""

judged: dict[str, tuple[Judge, str]] = {}
"""The judge and the mode, by the address of the play."""


@cache
def _cases(framework: str) -> dict[str, Case]:
    return {case.id: case for case in cases(framework)}


def _time_of(engine: str) -> float:
    with build_opener(ProxyHandler({})).open(f"{engine}/v1/time") as response:
        return float(json.load(response)["server_time_ms"] / 1000)


class Control(Handler):
    """Adds the routes of a runner."""

    def route(self, first: str, path: str, request: Json) -> None:
        if first == "cases":
            self.send_json([asdict(case) for case in _cases(path[1:]).values()], Reply())
        elif first == "plays":
            self.send_json({"url": self._start(request)}, Reply())
        elif not path:
            self.send_json(self.server.plays[first].report(), Reply())
        elif path == "/verdict":
            play = self.server.plays[first]
            judge, mode = judged[play.url]
            self.send_json({"faults": judge.faults(mode, request, play.report())}, Reply())
        else:
            super().route(first, path, request)

    def _start(self, request: Json) -> str:
        now = partial(_time_of, request["clock"]) if request.get("clock") else time.monotonic
        if "script" in request:
            return self.server.play(request["script"], now).url
        case = _cases(request["case"].partition("-")[0])[request["case"]]
        url = self.server.play(case.script, now).url
        judged[url] = judges.setdefault(case.id, Judge(case)), request["mode"]
        return url


if __name__ == "__main__":
    with Provider(Control) as provider:
        print(provider.url, flush=True)
        sys.stdin.read()
