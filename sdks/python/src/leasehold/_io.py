"""Provides HTTP and waiting for both clients: `AsyncIo` on aiohttp, and `BlockingIo` on urllib3.

All logic of the client is written once, as coroutines that use an `Io`. The methods of `BlockingIo` block and never
suspend, so `drive` can run those coroutines to their end without an event loop.
"""

from __future__ import annotations

import asyncio
import base64
import os
import ssl
import threading
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar
from urllib.parse import unquote_to_bytes, urlsplit

T = TypeVar("T")

CONNECT_TIME = 5
"""The seconds allowed for opening a connection."""


class Unanswered(Exception):
    """A request got no response. `was_sent` is false only if it cannot have arrived, and `is_late` means a timeout."""

    def __init__(self, error: BaseException, *, was_sent: bool, is_late: bool = False) -> None:
        while cause := error.__cause__:
            error = cause
        text = getattr(error, "strerror", None) or str(error) or type(error).__name__
        super().__init__("the request timed out" if is_late else text)
        self.was_sent, self.is_late, self.is_tls = was_sent, is_late, isinstance(error, ssl.SSLError)


@dataclass(frozen=True, slots=True)
class Response:
    status: int
    headers: Mapping[str, str]
    read: Callable[[], Awaitable[bytes]]
    """Returns the whole body."""
    read_some: Callable[[], Awaitable[bytes]]
    """Returns the next bytes as they arrive, and none at the end."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """An HTTP proxy. Its password is only in `headers`, so that no error shows it."""

    host: str
    headers: dict[str, str]

    @classmethod
    def of(cls, url: str) -> Proxy:
        with suppress(ValueError):
            parts = urlsplit(url)
            if parts.scheme == "http" and parts.hostname and parts.port != 0:
                login = base64.b64encode(unquote_to_bytes(f"{parts.username}:{parts.password or ''}")).decode()
                host = parts.netloc.rpartition("@")[2] + ("" if parts.port else ":80")
                return cls(host, {"Proxy-Authorization": f"Basic {login}"} if parts.username else {})
        raise ValueError("the proxy option must have the form http://host:port or http://user:password@host:port")


class Event(Protocol):
    """A wait also ends after the timeout with which the event was created."""

    def set(self) -> None: ...
    async def wait(self) -> object: ...


class Io(Protocol):
    """The connections of one process, or of one event loop."""

    def request(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None, timeout: float
    ) -> AbstractAsyncContextManager[Response]: ...
    async def sleep(self, seconds: float) -> None: ...
    async def shield(self, work: Coroutine[Any, Any, None]) -> None: ...
    def event(self, timeout: float | None = None) -> Event: ...
    async def close(self) -> None: ...


def drive(work: Awaitable[T]) -> T:
    """Runs a coroutine that never suspends."""
    steps = work.__await__()
    try:
        next(steps)
    except StopIteration as stop:
        result: T = stop.value
        return result
    steps.close()
    raise TypeError("a blocking call cannot wait for an asyncio object; use AsyncClient or an async handler")


def tls(ca_file: str | None) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cafile=ca_file)
    except OSError as error:
        raise ValueError(
            f"cannot read the CA file {ca_file} ({error}); set LEASEHOLD_CA_FILE or ca_file to a PEM certificate file"
        ) from None


class _BlockingEvent:
    def __init__(self, timeout: float | None) -> None:
        self._event, self._timeout = threading.Event(), timeout
        self.set = self._event.set

    async def wait(self) -> None:
        self._event.wait(self._timeout)


class BlockingIo:
    """The connection pool of one process. `forget` removes it from its transport when it closes."""

    owner = staticmethod(os.getpid)
    """Returns the key under which a transport keeps this pool. A forked child must not use its parent's sockets."""

    def __init__(self, context: ssl.SSLContext | None, proxy: Proxy | None, forget: Callable[[], object]) -> None:
        import urllib3

        options: dict[str, Any] = {"maxsize": 64, "retries": False, "ssl_context": context}
        self._pool = (
            urllib3.ProxyManager(f"http://{proxy.host}", proxy_headers=proxy.headers, **options)
            if proxy
            else urllib3.PoolManager(**options)
        )
        self._forget = forget

    @asynccontextmanager
    async def request(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None, timeout: float
    ) -> AsyncIterator[Response]:
        import urllib3

        async def read() -> bytes:
            return response.read()

        async def read_some() -> bytes:
            return response.read1(1 << 16) or b""

        limits = urllib3.Timeout(connect=min(timeout, CONNECT_TIME), read=timeout)
        with self._translated():
            response = self._pool.urlopen(
                method, url, redirect=False, body=body, headers=headers, timeout=limits, preload_content=False
            )
            try:
                yield Response(response.status, response.headers, read, read_some)
            finally:
                # A body that was read to its end has returned its connection already.
                response.close()
                response.release_conn()

    @contextmanager
    def _translated(self) -> Iterator[None]:
        """Converts urllib3's errors to `Unanswered`, and decides whether the request may have been sent."""
        from urllib3 import exceptions

        try:
            yield
        except (exceptions.NewConnectionError, exceptions.ConnectTimeoutError) as error:
            raise Unanswered(error, was_sent=False) from None
        except exceptions.ProxyError as error:
            inner = error.original_error
            is_unsent = isinstance(inner, exceptions.ConnectTimeoutError) or "Tunnel connection failed" in str(inner)
            raise Unanswered(inner, was_sent=not is_unsent) from None
        except exceptions.SSLError as error:
            cause = error.args[0] if isinstance(error.args[0], BaseException) else error
            is_handshake = isinstance(cause, ssl.SSLCertVerificationError) or "WRONG_VERSION" in str(cause)
            raise Unanswered(cause, was_sent=not is_handshake) from None
        except exceptions.HTTPError as error:
            raise Unanswered(error, was_sent=True, is_late=isinstance(error, exceptions.ReadTimeoutError)) from None

    async def sleep(self, seconds: float) -> None:
        if seconds:
            time.sleep(seconds)

    async def shield(self, work: Coroutine[Any, Any, None]) -> None:
        await work

    def event(self, timeout: float | None = None) -> Event:
        return _BlockingEvent(timeout)

    async def close(self) -> None:
        self._forget()
        self._pool.clear()


class AsyncIo:
    """The connection pool of one event loop. `forget` removes it from its transport when it closes."""

    @staticmethod
    def owner() -> object:
        return os.getpid(), asyncio.get_running_loop()

    def __init__(self, context: ssl.SSLContext | None, proxy: Proxy | None, forget: Callable[[], object]) -> None:
        import aiohttp

        # A node that shuts down accepts requests on its open connections for a little longer than this keep-alive time,
        # so a reused connection does not meet a closed socket.
        connector = aiohttp.TCPConnector(limit=0, keepalive_timeout=3, ssl=context or True)
        self._session = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar())
        self._proxy = proxy
        self._life = self._live(forget)
        drive(anext(self._life))

    async def _live(self, forget: Callable[[], object]) -> AsyncGenerator[None]:
        """Closes the session when this generator is closed.

        An event loop closes its open async generators when it ends, so an application need not close the client.
        """
        try:
            yield
        finally:
            forget()
            await self._session.close()

    @asynccontextmanager
    async def request(
        self, method: str, url: str, headers: dict[str, str], body: bytes | None, timeout: float
    ) -> AsyncIterator[Response]:
        import aiohttp
        from yarl import URL

        limits = aiohttp.ClientTimeout(sock_connect=min(timeout, CONNECT_TIME))
        via: dict[str, Any] = {}
        if proxy := self._proxy:
            via = {"proxy": f"http://{proxy.host}", "proxy_headers": proxy.headers}
            # Without TLS there is no CONNECT request, so the proxy's login has to go with the request itself.
            headers = headers if url.startswith("https") else headers | proxy.headers
        try:
            # The limit on silence is our own, because that of aiohttp begins only once the body is sent.
            async with asyncio.timeout(timeout):
                response = await self._session.request(
                    method,
                    URL(url, encoded=True),
                    data=body,
                    headers=headers,
                    timeout=limits,
                    allow_redirects=False,
                    **via,
                )

            async def limited(read: Callable[[], Awaitable[bytes]]) -> bytes:
                async with asyncio.timeout(timeout):
                    return await read()

            async with response:
                yield Response(
                    response.status,
                    response.headers,
                    lambda: limited(response.read),
                    lambda: limited(response.content.readany),
                )
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError, aiohttp.ClientHttpProxyError) as error:
            raise Unanswered(error, was_sent=False) from None
        except (aiohttp.ClientError, OSError) as error:
            raise Unanswered(error, was_sent=True, is_late=isinstance(error, TimeoutError)) from None

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def shield(self, work: Coroutine[Any, Any, None]) -> None:
        await asyncio.shield(work)

    def event(self, timeout: float | None = None) -> Event:
        event = asyncio.Event()
        if timeout is not None:
            asyncio.get_running_loop().call_later(timeout, event.set)
        return event

    async def close(self) -> None:
        await self._life.aclose()
