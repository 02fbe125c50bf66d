"""Sends calls to the server: chooses an address, and decides whether a failed call may be retried.

A call first tries each address once. Further rounds follow while connections break, partitions move or the server is
overloaded. Once a write may have taken effect, a later temporary error is reported as `OutcomeUnknown`.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import suppress
from difflib import get_close_matches
from functools import cache
from importlib import resources
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from ._io import AsyncIo, BlockingIo, Io, Proxy, Response, Unanswered, tls
from ._overload import OVERLOAD_MAX, RetryWindow, is_overload, retry_after_ms, subject_of
from ._overload import advised_pause as advised_pause
from ._values import Json, dumps
from .errors import LeaseholdError, OutcomeUnknown, Refused, Unreachable

VERSION = "0.7.0"

DEADLINE = 30
"""The seconds that one address has to answer."""

PATIENCE = 10
"""The seconds for which a call is retried while partitions move."""

BREAKS_MAX = 4
"""The rounds over all addresses that a call makes while connections break."""

OUTAGE_MAX = 90
"""The seconds for which a wait or a stream outlasts a server that has answered before."""

WAIT_MAX = 25
"""The seconds of one request that waits. Proxies end longer ones."""

SEPARATOR = b"\x1e"
"""Ends the JSON part of a body of the `exchange` route, the workers' compact format. Raw bytes follow it."""


@cache
def operations() -> dict[str, list[str]]:
    """Returns the method, the path and the query parameters of each operation.

    A further `@` says that it takes a namespace, and `@filter` that this member of its body does.
    """
    table: dict[str, str] = json.loads(resources.files(__package__).joinpath("operations.json").read_bytes())
    return {"advance_clock": ["POST", "/v1/test/advance"]} | {name: row.split() for name, row in table.items()}


def missing_namespace(operation: str, arguments: Json) -> str | None:
    """Returns the argument that should name the operation's namespace and does not, such as `filter`."""
    for mark in operations().get(operation, []):
        if mark.startswith("@"):
            given = arguments if mark == "@" else arguments.get(mark[1:])
            holders = given if isinstance(given, list) else [given]
            if any(isinstance(holder, dict) and "namespace" not in holder for holder in holders):
                return mark[1:] or "the arguments"
    return None


def is_outage(error: BaseException) -> bool:
    """Returns true if the same call may succeed later."""
    if isinstance(error, Refused):
        return error.code != "unavailable" and (error.status >= 500 or error.status in (408, 429))
    return isinstance(error, Unreachable | OutcomeUnknown)


def is_unconfirmed(answer: object) -> bool:
    """Returns true if the server itself does not know whether a write has taken effect."""
    if isinstance(answer, OutcomeUnknown):
        return answer._has_response
    return isinstance(answer, Refused) and answer.code in ("outcome_unknown", "transport", "timeout")


class Servers:
    """The addresses of one engine, with its token."""

    def __init__(self, url: str, token: str, ca_file: str | None, proxy: Proxy | None) -> None:
        self.urls = [_address(part) for part in url.split(",") if part.strip()] or [_address(url)]
        self.ca_file, self.proxy = ca_file, proxy
        self.headers = {"Content-Type": "application/json", "User-Agent": f"leasehold-python/{VERSION}"}
        if token := token.strip():
            if not all("!" <= character <= "~" for character in token):
                raise ValueError(
                    "the token contains a character that is not allowed in an HTTP header; check LEASEHOLD_TOKEN"
                )
            self.headers["Authorization"] = f"Bearer {token}"
        self.preferred = 0
        """The index of the address to try first. It moves on when that address fails."""
        self.is_proven = False
        """True once a Leasehold server has responded. From then on, a failure means an outage rather than a wrong
        address.
        """
        self.store_id: str | None = None


def _address(url: str) -> str:
    url = url.strip().rstrip("/")
    if "@" in url or "?" in url:
        raise ValueError("the server URL must not contain a user, password or query; pass the token in LEASEHOLD_TOKEN")
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and not {*url} & {" ", "#"}:
            return parts.geturl()
    raise ValueError(f"{url!r} is not a valid server URL; set LEASEHOLD_URL to http://host:port or https://host:port")


class Transport:
    """Sends calls. It reads the environment and opens connections only then, and anew after a fork."""

    overload_max: float = 0
    """The seconds for which a call retries a 429. A worker retries in its own loops, which know its leases."""

    def __init__(
        self,
        io: type[AsyncIo | BlockingIo],
        url: str | None,
        token: str | None,
        ca_file: str | None,
        proxy: str | None = None,
    ) -> None:
        self._proxy = Proxy.of(proxy) if proxy else None
        self._io, self._given = io, (url, token, ca_file and os.fspath(ca_file))
        self._servers: dict[tuple[str, str, str | None], Servers] = {}
        self._open: dict[object, Io] = {}
        if url is not None:
            self.servers()

    def servers(self) -> Servers:
        """Returns the addresses and the token in effect, which follow changes to the environment variables."""
        url, token, ca_file = self._given
        key = (
            os.environ.get("LEASEHOLD_URL", "").strip() or "http://127.0.0.1:7420" if url is None else url,
            os.environ.get("LEASEHOLD_TOKEN", "") if token is None else token,
            ca_file or os.environ.get("LEASEHOLD_CA_FILE") or None,
        )
        return self._servers.get(key) or self._servers.setdefault(key, Servers(*key, self._proxy))

    def io(self) -> Io:
        """Returns the connection pool of this process or event loop, and creates it on first use."""
        owner = self._io.owner()
        if owner not in self._open:
            servers = self.servers()
            context = tls(servers.ca_file) if any(url.startswith("https") for url in servers.urls) else None
            return self._open.setdefault(owner, self._io(context, self._proxy, lambda: self._open.pop(owner, None)))
        return self._open[owner]

    async def close(self) -> None:
        if io := self._open.get(self._io.owner()):
            await io.close()

    async def store_id(self) -> str | None:
        """Returns the id of the engine's store, or `None` if the server is unreachable.

        A codec records it as the owner of the large values that it uploads. A failure is ignored, because a submit in a
        transaction must work without a server. A value without an owner is merely never removed.
        """
        servers = self.servers()
        if servers.store_id is None:
            with suppress(LeaseholdError):
                servers.store_id = (await self.call("whoami", {}, deadline=2))["store_id"]
        return servers.store_id

    async def version_error(self) -> Refused | None:
        """Reads the server's version, and returns the error `server_too_old` if its release is before this SDK's."""
        version = (await self.call("capabilities", {}))["identity"]["version"]
        major, minor = map(int, VERSION.split(".")[:2])
        if (version["major"], version["minor"]) >= (major, minor):
            return None

        message = (
            f"the server has version {version['major']}.{version['minor']}.{version['patch']}, but this SDK has "
            f"version {VERSION} and needs a server of {major}.{minor} or later: upgrade the server first"
        )
        return Refused(400, {"code": "server_too_old", "message": message, "retryable": False})

    async def call(
        self,
        operation: str,
        arguments: Json,
        *,
        repeat: bool = False,
        may_repeat: Callable[[], Awaitable[bool]] | None = None,
        before_retry: Callable[[], None] | None = None,
        deadline: float = DEADLINE,
        overload_max: float | None = None,
        read: Callable[[bytes], Any] = json.loads,
        on_headers: Callable[[Mapping[str, str]], object] | None = None,
    ) -> Any:
        """Returns the answer, or none for an empty one. `repeat` says that a write may be sent twice.

        `may_repeat` must confirm that before each try that follows one with an unknown outcome.
        `before_retry` runs before each try but the first, and ends the call if it raises.
        """
        method, path, body = _request(operation, arguments)
        servers, began = self.servers(), time.monotonic()
        unknown: LeaseholdError | None = None
        window = RetryWindow(min(self.overload_max, deadline) if overload_max is None else overload_max)
        rounds = 0
        is_retry = False

        while True:
            # `pause` stays `None` unless some error of this round is worth another round.
            pause, first = None, servers.preferred
            overload: Refused | None = None
            for step in range(len(servers.urls)):
                index = (first + step) % len(servers.urls)
                url, error = servers.urls[index], None
                if unknown and may_repeat and not await may_repeat():
                    raise unknown
                if is_retry and before_retry:
                    before_retry()
                is_retry = True

                try:
                    return await self._send(servers, url, method, path, body, deadline, read, on_headers)
                except Unanswered as cause:
                    error = _unanswered(operation, url, cause, is_write=method != "GET")
                    if cause.was_sent and not cause.is_late and rounds + 1 < BREAKS_MAX:
                        pause = 0.05 * rounds
                except Refused as refusal:
                    error = refusal
                    if _is_a_move(refusal):
                        pause = max(advised_pause(refusal), 0.05)
                    elif is_overload(refusal):
                        overload = refusal
                    elif is_unconfirmed(refusal) and method != "GET":
                        error = OutcomeUnknown(f"{operation} may have taken effect: {refusal}")
                        error._has_response = True
                        if rounds + 1 < BREAKS_MAX:
                            pause = max(advised_pause(refusal), 0.05 * rounds)
                    elif unknown and (is_outage(refusal) or refusal.status == 401):
                        # Such an answer does not judge the call, so an earlier try may still have taken effect.
                        raise unknown from None
                    else:
                        raise await self._explained(operation, url, refusal) from None

                if servers.preferred == index:
                    servers.preferred = (index + 1) % len(servers.urls)
                if isinstance(error, OutcomeUnknown):
                    unknown = error
                    if not repeat:
                        raise error

            if overload:
                if not await window.wait(self.io(), advised_pause(overload)):
                    raise unknown or overload
                began = time.monotonic()  # A long overload must not use up the retries for a restart.
                continue
            if pause is None or time.monotonic() + pause > began + PATIENCE + max(deadline - DEADLINE, 0):
                assert error
                raise unknown or error
            rounds += 1
            await self.io().sleep(pause)

    async def _send(
        self,
        servers: Servers,
        url: str,
        method: str,
        path: str,
        body: bytes | None,
        deadline: float,
        read: Callable[[bytes], Any],
        on_headers: Callable[[Mapping[str, str]], object] | None,
    ) -> Any:
        """Sends one HTTP request to one address, and parses the response with `read`."""
        headers = servers.headers
        if path == "/v1/exchange":
            headers = headers | {"Content-Type": "application/octet-stream"}
        async with self.io().request(method, url + path, headers, body, deadline) as response:
            status, data = response.status, await response.read()
        if not 200 <= status < 300:
            raise _refusal(url, path, response, data, is_proven=servers.is_proven)
        try:
            answer = None if status == 204 else read(data)
        except ValueError as error:
            raise Unanswered(error, was_sent=True) if servers.is_proven else _foreign(url, path, status) from None
        servers.is_proven = True
        if on_headers:
            on_headers(response.headers)
        return answer

    async def _explained(self, operation: str, url: str, refusal: Refused) -> Refused:
        """Returns a clearer error if the token or the server's version has caused the refusal."""
        if refusal.status == 401:
            message = (
                f"the server at {url} rejected the token; "
                "set LEASEHOLD_TOKEN to a valid API key or the server's http.token"
            )
            return Refused(401, {**refusal.envelope, "code": "unauthorized", "message": message})

        is_unknown = refusal.code == "route_not_found" or refusal.cause == "unknown_field"
        if is_unknown and operation != "capabilities":
            with suppress(LeaseholdError):
                return await self.version_error() or refusal
        return refusal

    async def events(self, operation: str, arguments: Json) -> AsyncGenerator[Json]:
        """Yields server-sent events. After an interruption it goes on from the last `cursor`, if they have one."""
        servers, heard = self.servers(), time.monotonic()
        window: RetryWindow | None = None
        while True:
            url = servers.urls[servers.preferred]
            method, path, _ = _request(operation, arguments)
            try:
                async with self.io().request(method, url + path, servers.headers, None, 2 * DEADLINE) as response:
                    if response.status == 204:
                        return
                    if response.status != 200:
                        raise _refusal(url, path, response, await response.read(), is_proven=servers.is_proven)

                    rest = b""
                    while chunk := await response.read_some():
                        *lines, rest = (rest + chunk).split(b"\n")
                        for line in lines:
                            if line.startswith(b"data:"):
                                # An event without these fields is the error with which the server ends the stream.
                                if not (event := json.loads(line[5:])).keys() & {"cursor", "version", "item"}:
                                    raise Refused(
                                        event.get("status") or (503 if event.get("retryable") else 409), event
                                    )
                                arguments = {**arguments, "cursor": event.get("cursor", arguments.get("cursor"))}
                                yield event
                            if line.startswith((b"data:", b":")):  # A line with a colon is a keep-alive.
                                servers.is_proven, heard = True, time.monotonic()
                                window = None
                raise Unanswered(EOFError("the server's event stream ended early"), was_sent=True)
            except (Unanswered, Refused) as cause:
                if isinstance(cause, Refused) and not is_outage(cause):
                    raise await self._explained(operation, url, cause) from None

                servers.preferred = (servers.preferred + 1) % len(servers.urls)
                if is_overload(cause):
                    window = window or RetryWindow(OUTAGE_MAX if servers.is_proven else OVERLOAD_MAX)
                    if not await window.wait(self.io(), advised_pause(cause)):
                        raise
                    continue
                if time.monotonic() > heard + (OUTAGE_MAX if servers.is_proven else 1):
                    raise _unanswered(operation, url, cause, is_write=False) from None
                await self.io().sleep(max(advised_pause(cause), 0.1))


def _request(operation: str, arguments: Json) -> tuple[str, str, bytes | None]:
    """Returns the HTTP method, the path with its query, and the body for an operation."""
    if operation == "exchange":
        return "POST", "/v1/exchange", b"".join([dumps(arguments["head"]), SEPARATOR, *arguments["tail"]])
    if operation not in operations():
        hint = "".join(f"; did you mean {near!r}?" for near in get_close_matches(operation, operations(), 1))
        raise ValueError(f"unknown operation {operation!r}{hint}")
    method, path, *query_names = operations()[operation]
    rest = dict(arguments)
    if "{" in path:
        parts = path.split("/")
        for at, part in enumerate(parts):
            if part.startswith("{"):
                given = rest.pop(part[1:-1], None)
                if given in (None, "", ".", ".."):
                    raise ValueError(f"{operation} needs a valid value for the argument {part[1:-1]}, got {given!r}")
                parts[at] = quote(str(given), safe="")
        path = "/".join(parts)
    has_body = method not in ("GET", "DELETE")
    query = {name: rest.pop(name) for name in list(rest) if name in query_names or not has_body}
    query = {name: str(value).lower() if isinstance(value, bool) else value for name, value in query.items()}
    if query := {name: value for name, value in query.items() if value is not None}:
        path += "?" + urlencode(query, doseq=True, quote_via=quote)
    return method, path, dumps(rest) if has_body else None


def _refusal(url: str, path: str, response: Response, data: bytes, *, is_proven: bool) -> Refused | Unanswered:
    """Converts an error response, which may come from the server, from a proxy or from another program.

    Once the address `is_proven`, a bare 404 counts as an outage, because some proxies return it while no node is up.
    """
    status = response.status
    envelope: Json = {}
    with suppress(ValueError, TypeError):
        envelope = dict(json.loads(data))
    is_own = "code" in envelope and "error" in envelope

    if status == 429:
        if not is_own:
            message = f"a proxy at {url} returned HTTP 429; send fewer requests, or raise the proxy's rate limit"
            envelope = {"code": "resource_exhausted", "message": message}
        if envelope.get("retry_after_ms") is None:
            envelope["retry_after_ms"] = retry_after_ms(response.headers)
        return Refused(status, envelope)
    if is_own:
        return Refused(status, envelope)
    # A proxy's own page is not repeated, because it may echo the token.
    if status >= 500:
        return Unanswered(OSError(f"a proxy returned HTTP {status}"), was_sent=True)
    if status == 404 and is_proven and "error" not in envelope:
        fault = f"a proxy returned HTTP 404; check that it lets {urlsplit(path).path} through"
        return Unanswered(OSError(fault), was_sent=True)
    return _foreign(url, path, status)


def _foreign(url: str, path: str, status: int) -> Refused:
    """Returns the error for a response that does not come from a Leasehold server."""
    message = (
        f"{url} returned HTTP {status}, but the response is not from a Leasehold server; "
        f"check LEASEHOLD_URL, and that any proxy in between lets {urlsplit(path).path} through"
    )
    return Refused(status, {"message": message})


def _is_a_move(refusal: Refused) -> bool:
    """Returns true if a node did nothing, and another node or a later try may answer better."""
    return refusal.code in ("partition_unavailable", "too_many_connections") or subject_of(refusal) == "draining"


def _unanswered(operation: str, url: str, cause: Unanswered | Refused, *, is_write: bool) -> LeaseholdError:
    """Converts a missing response to the caller's error. A write that may have arrived gives `OutcomeUnknown`."""
    if isinstance(cause, Refused):
        return cause
    if cause.was_sent and is_write:
        return OutcomeUnknown(f"{operation} got no response from {url} ({cause}), and may have taken effect")
    if cause.was_sent and cause.is_late:
        return Unreachable(f"{operation} got no response from {url} in time; run `leasehold doctor` to find the cause")
    remedy = "start a server with `leasehold dev`, or check LEASEHOLD_URL"
    if any(name.lower() in ("http_proxy", "https_proxy") for name in os.environ):
        remedy += "; to use a proxy, pass proxy=, because HTTP_PROXY is ignored"
    if cause.is_tls:
        remedy = "check that the server uses TLS with this host name, and set LEASEHOLD_CA_FILE if you use a private CA"
    return Unreachable(f"no response from {url} ({cause}); {remedy}")
