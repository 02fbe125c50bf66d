"""A reverse proxy on loopback that injects failures between Django and the server."""

import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import urllib3


class Proxy(ThreadingHTTPServer):
    """`before` and `after` get each request's body, or `{}`. If one returns a status, that replaces the response."""

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.target = target
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.heal()
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def heal(self):
        self.before = self.after = lambda body: None

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        length = int(self.headers.get("Content-Length", 0))
        with suppress(ConnectionError):  # The client has timed out or was killed.
            if len(data := self.rfile.read(length)) == length:
                status, content = self._response(data)
                self.send_response(status)
                self.end_headers()
                self.wfile.write(content)

    do_POST = do_GET

    def _response(self, data):
        body = json.loads(data) if self.path == "/v1/executions" else {}
        if status := self.server.before(body):
            return status, b""

        headers = {"Content-Type": self.headers["Content-Type"]}
        try:
            url = self.server.target + self.path
            response = urllib3.request(self.command, url, body=data, headers=headers, retries=False, timeout=None)
        except urllib3.exceptions.HTTPError:
            return 502, b""

        if status := self.server.after(body):
            return status, b""
        return response.status, response.data

    def log_message(self, *_):
        pass
