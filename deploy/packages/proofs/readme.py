"""Runs the README's Python program by the README's commands, and kills it during its sleep.

It needs `leasehold` and a `python` with the SDK on the PATH. Only the port differs from the page.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

README = (Path(__file__).resolve().parents[3] / "README.md").read_text(encoding="utf-8")
PATIENCE_SECONDS = 180


def find(pattern: str, text: str = README) -> str:
    found = re.search(pattern, text, re.DOTALL)
    if found is None:
        sys.exit(f"{pattern!r} is missing in:\n{text}")
    return found[1]


def main(folder: Path, running: ExitStack) -> None:
    (folder / "shop.py").write_text(find(r"```python\n(# shop.py\n.*?)```"), encoding="utf-8")
    dev, submit = (shlex.split(find(rf"\n(leasehold {name} .*?)\n"), comments=True) for name in ("dev", "submit"))
    environment = {name: value for name, value in os.environ.items() if not name.startswith("LEASEHOLD_")}
    environment["PYTHONUNBUFFERED"] = "1"

    def start(command: list[str], errors: int | None = None) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            command, cwd=folder, env=environment, text=True, stdout=subprocess.PIPE, stderr=errors
        )
        running.callback(process.kill)
        return process

    def output(*command: str) -> str:
        return start(["leasehold", *command], subprocess.STDOUT).communicate()[0]

    first = start([*dev[:2], "--port", "0", *dev[2:]], subprocess.STDOUT)
    assert first.stdout is not None
    port = find(r"127\.0\.0\.1:(\d+)", first.stdout.readline())
    environment["LEASEHOLD_URL"] = f"http://127.0.0.1:{port}"
    order = start(submit)
    while not (found := re.search(r"\{fp:\d+\}:[\w-]+", output("search", "--json"))) or (
        "cool-off" not in output("steps", found[0])
    ):
        if first.poll() is not None or order.poll() is not None:
            first.kill()
            sys.exit(f"the order has not reached its sleep:\n{first.stdout.read()}")
        time.sleep(0.3)

    first.kill()
    # The output ends only once the worker has died too.
    printed = first.stdout.read()
    first.wait()
    if order.poll() is not None:
        sys.exit("the order has ended before the kill")
    second = start([*dev[:2], "--port", port, *dev[2:]], subprocess.STDOUT)
    result = order.communicate()[0]
    second.terminate()
    printed += second.communicate()[0]

    if order.returncode != 0 or find(r"second command prints `(.*?)`") not in result or printed.count("charged") != 1:
        sys.exit(f"the order has ended with {order.returncode} and {result!r}, after:\n{printed}")
    print("The README's program survives its kill.")


if __name__ == "__main__":
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"the README's program has not ended in {PATIENCE_SECONDS} s"))
    signal.alarm(PATIENCE_SECONDS)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        main(Path(name), stack)
