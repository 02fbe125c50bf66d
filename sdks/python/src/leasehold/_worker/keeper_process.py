"""Renews the leases of its parent. It runs as a script on the standard library alone.

    input    the settings as JSON, and then these lines, with times on the monotonic clock:
             `+ LEASE EXECUTION HANDLE`        the parent holds this lease
             `w LEASE HELD_UNTIL RENEW_UNTIL`  its task has a time limit, and waits for its start
             `s LEASE TIMEOUT_AT`              that task has started
             `p LEASE FROM UNTIL`              it must not be renewed between these times
             `r LEASE DUE ITEM`                it has finished, and this batch item is its report
             `- LEASE`                         the parent has dropped it
             `t`                               the parent's event loop runs
    output   `LEASE ANSWER` for each lost lease, where ANSWER is the refusal as JSON, or `{}` after a lapse;
             `LEASE renewed` when a lapsed lease has been renewed after all;
             `! CAUSE` when requests begin to fail, and `!` when they begin to succeed

It renews a started task at its timeout, because the server applies a timeout only at a renewal.
It also acts for a frozen parent: it gives waiting tasks back, sends finished reports, keeps the leases of cancelled
handlers lingering, and tells a supervisor about overdue handlers.

A task is never both started and given back. The parent starts it only if it has written `s` before HELD_UNTIL.
The keeper gives it back only if it has read all that was written until then, and has found no `s`.

It imports little before its first renewal, so it starts quickly.

The keeper is a separate process so that leases are renewed even while the parent, a worker, is held up by a handler
that blocks its event loop or holds the GIL.
"""

from __future__ import annotations

import os
import select
import signal
import sys
import threading
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

STALL = 5
"""The seconds of a blocked event loop after which that is logged."""
SILENCE_MIN = 3
"""The seconds without a sign of life after which the parent counts as frozen."""
CHECK_PAUSE = 0.05
"""The seconds between two checks of the time limits."""
READ_PAUSE = 0.005
"""The seconds for which input gathers, so that a busy parent does not wake this process with each write."""
READ_BYTES = 1 << 16
RETRY_PAUSE = 0.2
ADVICE_MAX = 2
"""The longest pause on the server's advice. A report must arrive within the grace that follows an outage."""
BATCH_MAX = 512
LINGER_MS_MAX = 3_600_000
LAST_SEQUENCE = 2**32 - 1
"""A sequence number above all of the parent's writes. The server does not store it for an empty write that lingers."""
LEASE_LOST = ("stale_lease", "lease_expired", "lease_revoked", "execution_not_active", "execution_not_found")
"""The error codes with which the server rejects a lease for good."""


def capped_advice(seconds: float, lease: float) -> float:
    """Shortens the server's `Retry-After`, so that several tries fit into one lease."""
    return min(seconds, ADVICE_MAX, lease / 6)


def is_retryable(item: dict[str, Any]) -> bool:
    return bool(item["outcome"] == "refused" and (item["answer"]["status"] >= 500 or item["answer"]["status"] == 429))


class Keeper:
    """The state that the keeper's threads share. The dictionaries are keyed by LEASE.

    One thread reads the input (`listen`), one renews all leases in rounds (`run`), and one for each kind of time limit
    acts on it (`repeat`). They iterate over copies, because the others change the dictionaries meanwhile.
    """

    def __init__(self, lease: float, blocked_max: float, can_signal: bool, grace: float, link: int) -> None:
        self.lease, self.blocked_max, self.can_signal = lease, blocked_max, can_signal
        self.grace = grace
        self.link = link
        """The descriptor of the supervisor's socket, or -1."""
        self.is_supervised = link >= 0

        self.running: dict[str, str] = {}
        """The execution of each lease that the parent has not dropped, even if it is lost."""
        self.refused: dict[str, float] = {}
        """The time at which the server rejected each lease's renewal."""
        self.lingering: dict[str, tuple[str, str]] = {}
        """The execution and handle of each rejected lease whose handler may still be running."""
        self.waiting: dict[str, tuple[float, float]] = {}
        """HELD_UNTIL and RENEW_UNTIL of each unstarted task with a time limit."""
        self.timeouts: dict[str, float] = {}
        """TIMEOUT_AT of each started task with a time limit."""
        self.pauses: dict[str, tuple[float, float]] = {}
        """FROM and UNTIL of each lease's pause in renewals."""
        self.lapsed: set[str] = set()
        """The leases that expired without a response. They are still renewed, so that no second copy of a handler
        starts.
        """
        self.reports: dict[str, tuple[float, str]] = {}
        """DUE and ITEM of each report that has not been delivered."""
        self.finished: set[str] = set()
        """The leases whose handlers have returned."""

        self.has_limits = threading.Event()
        """Set once any task has had a time limit. The threads that check those limits sleep until then."""
        self.read_until = 0.0
        """All that the parent has written before this time has been read."""
        self.retry_at = 0.0
        """The time that the last `Retry-After` has advised."""

        self.output = threading.Lock()
        self.settings = ""
        self.held: dict[str, tuple[str, str]] = {}
        """The execution and handle of each lease that is being renewed."""
        self.renewed: dict[str, float] = {}
        """The time at which the last successful renewal of each lease was sent."""
        self.heard = time.monotonic()
        """The last time at which the parent's event loop was known to run."""
        self.preferred = 0
        """The index of the server address in use."""
        self.failure: str | None = None

    def listen(self) -> None:
        """Reads the input until the parent closes it or dies, and then ends this process."""
        unread = bytearray()
        try:
            while data := self.read():
                unread += data
                if b"\n" in data:
                    *lines, unread = unread.split(b"\n")
                    for line in lines:
                        self.learn(line.decode())
                if len(data) < READ_BYTES // 16 and self.has_limits.is_set():
                    time.sleep(READ_PAUSE)
        finally:
            os._exit(0)

    def read(self) -> bytes:
        """Waits for input. While tasks wait for their start, it advances `read_until` whenever the pipe is empty.

        Windows cannot show that a pipe is empty, so there the leases of waiting tasks expire instead.
        """
        while self.waiting and sys.platform != "win32":
            now = time.monotonic()
            if select.select([0], [], [], CHECK_PAUSE)[0]:
                break
            self.read_until = now
        return os.read(0, READ_BYTES)

    def learn(self, line: str) -> None:
        """Applies one line of input."""
        match line.split(" ", 3):
            case _ if not self.settings:
                self.settings = line
            case ["t"]:
                self.heard = time.monotonic()
            case ["+", lease, execution, handle]:
                self.note_renewal(lease, time.monotonic())
                self.held[lease] = (execution, handle)
                self.running[lease] = execution
            case ["-", lease]:
                self.forget(lease)

            case ["w", lease, held_until, renew_until]:
                self.waiting[lease] = (float(held_until), float(renew_until))
                self.timeouts.pop(lease, None)
                self.has_limits.set()
            case ["s", lease, timeout_at]:
                self.timeouts[lease] = float(timeout_at)
                self.waiting.pop(lease, None)
                self.reports.pop(lease, None)
                self.finished.discard(lease)
                self.has_limits.set()
            case ["p", lease, begins_at, ends_at]:
                self.pauses[lease] = (float(begins_at), float(ends_at))
            case ["r", lease, due, item]:
                self.reports[lease] = (float(due), item)
                self.finished.add(lease)

    def forget(self, lease: str) -> None:
        for leases in self.running, self.held, self.renewed, self.refused, self.lingering:
            leases.pop(lease, None)
        for limits in self.waiting, self.timeouts, self.pauses, self.reports:
            limits.pop(lease, None)
        self.lapsed.discard(lease)
        self.finished.discard(lease)

    def run(self) -> None:
        """Renews all leases three times per lease period, and at least every 3 s."""
        period, reported = min(3, self.lease / 3), 0.0
        pause = period
        while True:
            time.sleep(pause)
            began, held = time.monotonic(), list(self.held.copy().items())
            silence = began - self.heard
            if silence > STALL and reported != self.heard:
                reported = self.heard
                self.report_stall(list(self.running.copy().values()), silence)

            # A prefetched task starts or goes back before it needs a renewal, which a paused machine could make late.
            fresh = {lease for lease in self.waiting.copy() if began - self.renewed.get(lease, began) < period / 2}
            is_done = self.renew_all([lease for lease, _ in held if lease not in fresh])
            self.linger()

            # A frozen parent cannot act on a lapse, and only a refusal lets its supervisor kill it.
            for lease, _ in () if self.is_supervised and self.is_frozen() else held:
                self.check_lapse(lease, began)
            pause = max(began + period - time.monotonic(), 0) if is_done else min(period, self.retry_pause())

    def has_expired(self, lease: str, now: float) -> bool:
        return self.renewed.get(lease, now) < now - self.lease

    def check_lapse(self, lease: str, now: float) -> None:
        with self.output:
            if self.has_expired(lease, now) and lease not in self.lapsed:
                self.lapsed.add(lease)
                print(lease, "{}", flush=True)

    def note_renewal(self, lease: str, sent: float) -> None:
        with self.output:
            self.renewed[lease] = sent
            if lease in self.lapsed:
                self.lapsed.discard(lease)
                print(lease, "renewed", flush=True)

    def retry_pause(self) -> float:
        return max(self.retry_at - time.monotonic(), RETRY_PAUSE)

    def repeat(self, check: Callable[[], bool]) -> None:
        """Runs a check of the time limits for ever. The check returns false if a request has failed."""
        self.has_limits.wait()
        while True:
            time.sleep(CHECK_PAUSE if check() else self.retry_pause())

    def renew_timed_out(self) -> bool:
        """Renews the tasks that are past their timeout, which makes the server time them out."""
        now = time.monotonic()
        due = []
        for lease, timeout_at in self.timeouts.copy().items():
            # After an outage the server defers the timeout, so the renewals slow down to one a second.
            renewed = self.renewed.get(lease, now)
            if now >= max(timeout_at, renewed + min(renewed - timeout_at, 1)):
                due.append(lease)
        return self.renew_all(due)

    def give_back_waiting(self) -> bool:
        """Gives back the unstarted tasks whose HELD_UNTIL the parent has failed to extend."""
        read_until = self.read_until  # Comes first, so that `waiting` is at least as recent.
        for lease, (held_until, _) in self.waiting.copy().items():
            if held_until < read_until and (held := self.held.get(lease)):
                import json

                body = json.dumps({"handle": held[1], "started": False})
                if self.request(f"/v1/executions/{held[0]}/give-back", body, refusals=(404, 409)) is None:
                    return False
                self.forget(lease)
        return True

    def send_reports(self) -> bool:
        """Sends the reports of finished tasks that are due, or all of them if the parent is frozen."""
        is_done = True
        for lease, (due, item) in self.reports.copy().items():
            if (due <= time.monotonic() or self.is_frozen()) and lease in self.reports:
                items = self.post_text(f'{{"items":[{item}]}}')
                if not items or is_retryable(items[0]):
                    is_done = False
                else:  # The parent sends the report too, and handles a refusal.
                    self.reports.pop(lease, None)
        return is_done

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
        batch = [(lease, held) for lease, held in self.lingering.copy().items() if self.must_linger(lease)][:BATCH_MAX]
        if not batch:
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

    def must_linger(self, lease: str) -> bool:
        """Without a supervisor nothing kills the handler, so a blocked parent's lease lingers only for the grace."""
        now = time.monotonic()
        is_silent = now - self.heard > min(SILENCE_MIN, self.lease / 3)
        return self.is_supervised or (is_silent and now - self.refused.get(lease, now) < self.grace)

    def note_refusal(self, lease: str, details: dict[str, Any]) -> None:
        """Records a rejected renewal. The lease lingers, unless its handler is known to have finished."""
        # If no other worker has had it, the parent has completed it and has not read the response yet.
        is_completed = details.get("terminal_outcome") == "success" and details.get("lease_epoch") == 1
        if is_completed or lease in self.finished:
            self.running.pop(lease, None)
        elif held := self.held.get(lease):
            self.refused[lease] = time.monotonic()
            self.lingering[lease] = held

    def report_stall(self, executions: list[str], silence: float) -> None:
        """Logs that the parent is blocked, and makes it print its stack traces."""
        tasks = ", ".join(executions[:20]) or "code outside its tasks"
        text = (
            f"leasehold: the worker has been blocked for {silence:.0f} s while running {tasks}. "
            "If an async def makes a blocking call, move that call to a thread. "
            "If a call holds the GIL, as a slow regular expression does, move it to a separate process."
        )
        if not self.is_supervised:
            text += " A timeout can only stop such a call if you start the worker with --processes."
        print(text, file=sys.stderr)
        if self.can_signal:
            os.kill(os.getppid(), signal.SIGURG)

    def lose(self, lease: str, answer: str) -> None:
        self.renewed.pop(lease, None)
        if self.held.pop(lease, None):
            with self.output:
                print(lease, answer, flush=True)

    def report(self, failure: str) -> None:
        """Tells the parent why requests fail, or with "" that they succeed, if that has changed."""
        with self.output:
            if failure != self.failure:
                self.failure = failure
                print("!", failure, flush=True)

    def renew_all(self, leases: list[str]) -> bool:
        """Renews leases in batches. Returns false if any needs another try."""
        now = time.monotonic()
        # The parent has been frozen for too long. Let its leases expire, so that the tasks run elsewhere.
        if now - self.heard > self.blocked_max:
            return True

        # The list makes sure that a failed batch does not skip the later ones.
        return all([self.renew(leases[at : at + BATCH_MAX]) for at in range(0, len(leases), BATCH_MAX)])  # noqa: C419

    def may_renew(self, lease: str) -> bool:
        now = time.monotonic()
        if (waiting := self.waiting.get(lease)) and now >= waiting[1]:
            return False

        begins_at, ends_at = self.pauses.get(lease, (now, now))
        if not begins_at <= now < ends_at:
            return True
        # A frozen parent cannot end the pause, and only a refusal lets its supervisor kill it.
        return self.is_supervised and self.is_frozen() and self.has_expired(lease, now) and lease not in self.finished

    def renew(self, leases: list[str]) -> bool:
        """Returns false if a lease needs another try."""
        batch = [(lease, held) for lease in leases if (held := self.held.get(lease)) and self.may_renew(lease)]
        if not batch:
            return True

        import json

        sent, is_done = time.monotonic(), True
        items = self.post([{"renew": {"execution_id": id, "handle": handle}} for _, (id, handle) in batch])
        for (lease, _), item in zip(batch, items, strict=False):
            if item["outcome"] == "renewed":
                if lease in self.held:
                    self.note_renewal(lease, sent)
            elif item["answer"].get("code") in LEASE_LOST:
                self.note_refusal(lease, item["answer"].get("details") or {})
                self.lose(lease, json.dumps(item["answer"]))
            else:
                is_done = False
        return is_done and bool(items)

    def post(self, items: list[Any]) -> list[Any]:
        import json

        return self.post_text(json.dumps({"items": items}))

    def post_text(self, body: str) -> list[Any]:
        """Sends a batch. Returns its responses, or an empty list if the request fails."""
        return self.request("/v1/batch", body) or []

    def request(self, route: str, body: str, refusals: tuple[int, ...] = ()) -> list[Any] | None:
        """Returns the items of the response, or none if this address fails. The parent then tries its own connection.

        The statuses in `refusals` are final responses, and not failures.
        """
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
            connection.request("POST", path + route, body.encode(), headers)
            response = connection.getresponse()
            if (advice := response.getheader("Retry-After", "")).isdecimal():
                self.retry_at = time.monotonic() + capped_advice(int(advice), self.lease)
            if response.status not in (200, *refusals):
                raise OSError(f"POST {route} returned HTTP {response.status}")
            answers = list(json.load(response)["items"]) if route == "/v1/batch" else []
            self.report("")
            return answers
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError) as error:
            self.report(ascii(str(error) or type(error).__name__)[1:-1])
            self.preferred = (self.preferred + 1) % len(settings["urls"])
            return None
        finally:
            connection.close()


if __name__ == "__main__":
    # A signal to the whole group must leave the parent its leases while it stops.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    keeper = Keeper(float(sys.argv[1]), float(sys.argv[2]), sys.argv[3] == "True", float(sys.argv[4]), int(sys.argv[5]))
    threading.Thread(target=keeper.listen, daemon=True).start()
    for check in keeper.renew_timed_out, keeper.give_back_waiting, keeper.send_reports:
        threading.Thread(target=keeper.repeat, args=[check], daemon=True).start()
    if keeper.is_supervised:
        threading.Thread(target=keeper.report_overdue, daemon=True).start()
    keeper.run()
