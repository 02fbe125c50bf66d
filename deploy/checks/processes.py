"""Starts the servers and workers of a check on the loopback interface, and stops them afterwards."""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import ProxyHandler, build_opener

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]

opener = build_opener(ProxyHandler({}))


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def get_json(url: str) -> Any:
    with opener.open(url, timeout=60) as response:
        return json.load(response)


def responds(url: str) -> bool:
    try:
        opener.open(url, timeout=5).close()
    except OSError:
        return False
    return True


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.5)


class Processes(ExitStack):
    """Owns a temporary folder, and the processes that run in it. A failed check prints the ends of their logs."""

    def __init__(self) -> None:
        super().__init__()
        self.folder = Path(self.enter_context(TemporaryDirectory()))
        self.push(self._print_logs)

    def _print_logs(self, error: object, *_: object) -> None:
        if error:
            for log in sorted(self.folder.glob("*.log")):
                print(f"--- {log.name}\n{log.read_text()[-2000:]}")

    def start(self, name: str, command: list[str], **variables: str) -> None:
        environment = os.environ | {"PYTHONPATH": str(HERE)} | variables
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        self.callback(process.wait)
        self.callback(process.terminate)

    def serve(self, name: str, **variables: str) -> str:
        """Starts a node, and returns its address once it is ready."""
        address = free_address()
        settings = {"LEASEHOLD_HTTP__LISTEN": address, "LEASEHOLD_PARTITIONS__FLOW": "8"}
        self.start(name, ["leasehold", "serve"], **settings, **variables)
        wait_until(f"{name} is ready", lambda: responds(f"http://{address}/readyz"))
        return address
