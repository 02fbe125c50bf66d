"""Renews the leases of its parent. It runs as a script on the standard library alone.

    input    the settings as JSON, then `+ LEASE EXECUTION HANDLE`, `- LEASE`, and `t` as a sign of life
    output   `LEASE ANSWER` for each lost lease, where ANSWER is the refusal as JSON, or `{}` after a lapse;
             `! CAUSE` when requests begin to fail, and `!` when they begin to succeed

Under a supervisor it also acts for a frozen parent: it reports overdue handlers, and keeps their leases lingering.

It imports little before its first renewal, so it starts quickly.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

STALL = 5
SILENCE_MIN = 3
"""The seconds without a sign of life after which the parent counts as frozen."""
BATCH_MAX = 512
LINGER_MS_MAX = 3_600_000
LAST_SEQUENCE = 2**32 - 1
"""Follows every write of the parent. The server does not store the number of an empty write that lingers."""
LEASE_LOST = ("stale_lease", "lease_expired", "lease_revoked", "execution_not_active", "execution_not_found")


class Keeper:
    def __init__(self, lease: float, blocked_max: float, can_signal: bool, grace: float, link: int) -> None:
        self.lease, self.blocked_max, self.can_signal = lease, blocked_max, can_signal
        self.grace = grace
        self.link = link
        """The descriptor of the supervisor's socket, or -1."""
        self.is_supervised = link >= 0
        self.running: dict[str, str] = {}
        """The execution of each lease that the parent has not dropped, even if it is lost."""
        self.refused: dict[str, float] = {}
        self.lingering: dict[str, tuple[str, str]] = {}
        self.settings = sys.stdin.readline()
        self.held: dict[str, tuple[str, str]] = {}
        self.renewed: dict[str, float] = {}
        self.heard = time.monotonic()
        self.preferred = 0
        self.failure: str | None = None

    def listen(self) -> None:
        try:
            for line in sys.stdin:
                self.heard = time.monotonic()
                match line.split():
                    case ["+", lease, execution, handle]:
                        self.renewed[lease], self.held[lease] = self.heard, (execution, handle)
                        self.running[lease] = execution
                    case ["-", lease]:
                        for leases in self.running, self.held, self.renewed, self.refused, self.lingering:
                            leases.pop(lease, None)
        finally:
            os._exit(0)

    def run(self) -> None:
        period, reported = min(3, self.lease / 3), 0.0
        pause = period
        while True:
            time.sleep(pause)
            began, held = time.monotonic(), list(self.held.copy().items())
            silence = began - self.heard
            if silence > STALL and reported != self.heard:
                reported = self.heard
                self.report_stall(list(self.running.copy().values()), silence)
            batches = [held[at : at + BATCH_MAX] for at in range(0, len(held), BATCH_MAX)]
            is_done = silence > self.blocked_max or all([self.renew(batch) for batch in batches])  # noqa: C419
            self.linger()
            # A frozen parent cannot act on a lapse, and only a refusal lets its supervisor kill it.
            for lease, _ in () if self.is_supervised and self.is_frozen() else held:
                if self.renewed.get(lease, began) < began - self.lease:
                    self.lose(lease, "{}")
            pause = max(began + period - time.monotonic(), 0) if is_done else min(period, 0.2)

    def is_frozen(self) -> bool:
        return time.monotonic() - self.heard > SILENCE_MIN

    def report_overdue(self) -> None:
        """Sends the words of `_supervisor/link.py` for a frozen parent."""
        while True:
            time.sleep(0.2)
            running, now = self.running.copy(), time.monotonic()
            overdue = [id for lease, id in running.items() if now - self.refused.get(lease, now) > self.grace]
            if overdue and self.is_frozen():
                word = "spent" if len(overdue) == len(running) else "frozen"
                try:
                    os.write(self.link, f'{word} "{overdue[0]}"\n'.encode())
                except (BlockingIOError, ConnectionError):  # The supervisor is suspended or dead.
                    continue

    def linger(self) -> None:
        """Holds back the retries, successors and undos of refused leases while their handlers may still run."""
        if not (batch := list(self.lingering.copy().items())[:BATCH_MAX]):
            return
        # Less than a whole lease makes up for the time that the refusal took to arrive.
        linger_ms = min(int(self.lease * 1000 * 5 / 6), LINGER_MS_MAX)
        write = {"sequence": LAST_SEQUENCE, "seen": 0, "entries": [], "linger_ms": linger_ms}
        items = self.post(
            [{"write_steps": {"execution_id": id, "handle": handle, **write}} for _, (id, handle) in batch]
        )
        for (lease, _), item in zip(batch, items, strict=False):
            if item["answer"].get("code") in LEASE_LOST:  # Nothing waits for this lease.
                self.lingering.pop(lease, None)

    def note_refusal(self, lease: str, details: dict[str, Any]) -> None:
        if details.get("terminal_outcome") == "success" and details.get("lease_epoch") == 1:
            # No other worker has had it, so the parent has completed it and has not read the answer yet.
            self.running.pop(lease, None)
        elif self.is_supervised and (held := self.held.get(lease)):
            self.refused[lease] = time.monotonic()
            self.lingering[lease] = held

    def report_stall(self, executions: list[str], silence: float) -> None:
        tasks = ", ".join(executions[:20]) or "code outside its tasks"
        text = (
            f"leasehold: the worker is blocked for {silence:.0f} s while it runs {tasks}. "
            "Either an async def makes a blocking call, which belongs in a thread, "
            "or a call such as a regular expression holds the interpreter lock, and needs a process of its own."
        )
        if not self.is_supervised:
            text += " A time limit ends such a call only in a worker that is started with --processes."
        print(text, file=sys.stderr)
        if self.can_signal:
            os.kill(os.getppid(), signal.SIGURG)

    def lose(self, lease: str, answer: str) -> None:
        self.renewed.pop(lease, None)
        if self.held.pop(lease, None):
            print(lease, answer, flush=True)

    def report(self, failure: str) -> None:
        if failure != self.failure:
            self.failure = failure
            print("!", failure, flush=True)

    def renew(self, batch: list[tuple[str, tuple[str, str]]]) -> bool:
        """Returns false if a lease needs another try."""
        import json

        sent, is_done = time.monotonic(), True
        items = self.post([{"renew": {"execution_id": id, "handle": handle}} for _, (id, handle) in batch])
        for (lease, _), item in zip(batch, items, strict=False):
            if item["outcome"] == "renewed":
                if lease in self.held:
                    self.renewed[lease] = sent
            elif item["answer"].get("code") in LEASE_LOST:
                self.note_refusal(lease, item["answer"].get("details") or {})
                self.lose(lease, json.dumps(item["answer"]))
            else:
                is_done = False
        return is_done and bool(items)

    def post(self, items: list[Any]) -> list[Any]:
        """Returns the answers, or none if this address fails. The parent then tries its own connection."""
        import http.client
        import json
        import ssl
        from urllib.parse import urlsplit

        settings = json.loads(self.settings)
        url, timeout = urlsplit(settings["urls"][self.preferred]), max(self.lease / 6, 1)
        (host, login), path, headers = settings["proxy"] or (url.netloc, {}), url.path, settings["headers"]
        connection = http.client.HTTPConnection(host, timeout=timeout)
        try:
            if url.scheme == "https":
                context = ssl.create_default_context(cafile=settings["ca_file"])
                connection = http.client.HTTPSConnection(host, timeout=timeout, context=context)
                if settings["proxy"]:
                    connection.set_tunnel(url.netloc, headers=login)
            elif settings["proxy"]:
                path, headers = url.geturl(), headers | login
            connection.request("POST", f"{path}/v1/batch", json.dumps({"items": items}), headers)
            if (response := connection.getresponse()).status != 200:
                raise OSError(f"POST /v1/batch is answered with {response.status}")
            answers = list(json.load(response)["items"])
            self.report("")
            return answers
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError) as error:
            self.report(ascii(str(error) or type(error).__name__)[1:-1])
            self.preferred = (self.preferred + 1) % len(settings["urls"])
            return []
        finally:
            connection.close()


if __name__ == "__main__":
    # A signal to the whole group must leave the parent its leases while it stops.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    keeper = Keeper(float(sys.argv[1]), float(sys.argv[2]), sys.argv[3] == "True", float(sys.argv[4]), int(sys.argv[5]))
    threading.Thread(target=keeper.listen, daemon=True).start()
    if keeper.is_supervised:
        threading.Thread(target=keeper.report_overdue, daemon=True).start()
    keeper.run()
