"""Gives a test's server an address before it runs, so that the first connection of any program can start it.

Starting a server takes time, and most tests of a Django project never submit a task. So the test kit hands out this
relay's address, and starts the real server only when something connects.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from urllib.parse import urlsplit


class Relay:
    """Listens on loopback, and forwards each connection to the URL that `target` returns. `None` closes it."""

    def __init__(self, target: Callable[[], str | None]) -> None:
        self._target, self._is_closed = target, False
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._address = self._listener.getsockname()
        self.url = f"http://127.0.0.1:{self._address[1]}"
        self._accepting = _start(self._accept)

    def _accept(self) -> None:
        with self._listener:
            while True:
                client, _ = self._listener.accept()
                if self._is_closed:
                    client.close()
                    return
                _start(self._serve, client)

    def _serve(self, client: socket.socket) -> None:
        with client, suppress(OSError):  # The client reports a broken connection.
            if url := self._target():
                with socket.create_connection((urlsplit(url).hostname, urlsplit(url).port or 80)) as server:
                    answers = _start(_copy, server, client)
                    _copy(client, server)
                    answers.join()

    def close(self) -> None:
        self._is_closed = True
        with suppress(OSError):  # Another connection has ended it already.
            socket.create_connection(self._address).close()  # Nothing else wakes `accept` on every system.
        self._accepting.join()


def _start(function: Callable[..., None], *arguments: socket.socket) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, name="leasehold-relay", daemon=True)
    thread.start()
    return thread


def _copy(source: socket.socket, sink: socket.socket) -> None:
    """Copies until either side hangs up, and passes that on."""
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
