"""A scripted provider of language models on loopback."""

import json
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self
from urllib.parse import urlsplit
from uuid import uuid4

import chat_api
import responses_api
from plays import Play
from replies import Json, Reply


class Handler(BaseHTTPRequestHandler):
    """Serves the APIs below the address of each play."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Provider"

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        first, slash, rest = urlsplit(self.path).path[1:].partition("/")
        with suppress(ConnectionError):  # A client may hang up at any time.
            self.route(first, slash + rest, request)

    do_GET = do_POST
    do_DELETE = do_POST

    def route(self, first: str, path: str, request: Json) -> None:
        """Answers a request to `path` of the play `first`."""
        play = self.server.plays[first]
        reply = play.reply_to(path, request)
        api = chat_api if path == "/chat/completions" else responses_api
        if request.get("stream") and reply.body is None and (reply.status == 200 or reply.in_stream):
            self._stream(play, reply, api.events(reply, request))
        elif reply.status != 200:
            self.send_json({"error": reply.error}, reply)
        else:
            body = api.whole(reply, request) if reply.body is None else reply.body
            if reply.is_whole:
                play.count(body)
            self.send_json(body, reply)

    def send_json(self, body: object, reply: Reply) -> None:
        """Sends a body with the status and the fault of the reply."""
        text = json.dumps(body)
        self._begin(reply.status, "application/json", reply)
        self._write(text if reply.breaks_after is None else text[: len(text) // 2])
        self._end(reply)

    def _stream(self, play: Play, reply: Reply, events: Iterable[Json | str]) -> None:
        self._begin(200, "text/event-stream", reply)
        for event in events:
            if isinstance(event, str):
                self._write(f"data: {event}\n\n")
                continue
            if reply.pace and ("delta" in event or event.get("choices")):
                time.sleep(reply.pace)
            play.count(event)
            name = f"event: {event['type']}\n" if "type" in event else ""
            self._write(f"{name}data: {json.dumps(event)}\n\n")
        self._end(reply)

    def _begin(self, status: int, content_type: str, reply: Reply) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Transfer-Encoding", "chunked")
        self.send_header("Connection", "close")
        if reply.retry_after is not None:
            self.send_header("Retry-After", str(reply.retry_after))
        self.end_headers()

    def _write(self, text: str) -> None:
        data = text.encode()
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))

    def _end(self, reply: Reply) -> None:
        if reply.stall is not None:
            self.rfile.read()
        elif reply.drop is None:
            self._write("")

    def log_message(self, format: str, *args: object) -> None:
        """Keeps requests out of a test's output."""


class Provider(ThreadingHTTPServer):
    """Serves in a thread while it is entered."""

    request_queue_size = 128

    def __init__(self, handler: type[Handler] = Handler) -> None:
        super().__init__(("127.0.0.1", 0), handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.plays: dict[str, Play] = {}

    def play(self, script: Json, now: Callable[[], float] = time.monotonic) -> Play:
        """Starts a script at an address of its own."""
        id = uuid4().hex
        self.plays[id] = Play(f"{self.url}/{id}", script, now)
        return self.plays[id]

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()
