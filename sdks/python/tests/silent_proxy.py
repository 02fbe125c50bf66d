"""An HTTP proxy on loopback that leaves chosen requests unanswered."""

import threading
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class _Forwarder(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if (seen := self.server.ignored.pop(self.command, None)) is not None:
            seen.set()
            self.server.ended.wait()
            self.close_connection = True
            return

        with closing(HTTPConnection("127.0.0.1", self.server.target_port)) as target:
            target.request(self.command, self.path, body, dict(self.headers))
            response = target.getresponse()
            data = response.read()

        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_PUT = forward


class _Proxy(ThreadingHTTPServer):
    def __init__(self, target_port):
        super().__init__(("127.0.0.1", 0), _Forwarder)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.target_port = target_port
        self.ignored = {}
        self.ended = threading.Event()

    def ignore_next(self, method):
        """Returns an event that is set once the request has arrived."""
        seen = self.ignored[method] = threading.Event()
        return seen


@contextmanager
def silent_proxy(target_port):
    with _Proxy(target_port) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.ended.set()
            proxy.shutdown()
