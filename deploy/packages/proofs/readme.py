"""Runs the README's Python program by the README's commands: through a kill during its sleep, and on a cluster.

It needs `leasehold` and a `python` with the SDK on the PATH, and a database in LEASEHOLD_TEST_POSTGRES.
Only the ports and the schema differ from the page.
"""

import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from contextlib import ExitStack, suppress
from pathlib import Path

README = (Path(__file__).resolve().parents[3] / "README.md").read_text(encoding="utf-8")
PATIENCE_SECONDS = 180
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("LEASEHOLD_")}


def find(pattern: str, text: str = README) -> str:
    found = re.search(pattern, text, re.DOTALL)
    if found is None:
        sys.exit(f"{pattern!r} is missing in:\n{text}")
    return found[1]


def survive_a_kill(folder: Path, running: ExitStack) -> None:
    dev, submit = (shlex.split(find(rf"\n(leasehold {name} .*?)\n"), comments=True) for name in ("dev", "submit"))
    environment = ENVIRONMENT | {"PYTHONUNBUFFERED": "1"}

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


def with_free_ports(commands: str) -> str:
    """Chooses ports below those that the system hands out, so that no connection takes one meanwhile."""
    with ExitStack() as held:
        while found := re.search(r"\b74\d\d\b", commands):
            port = 10_000 + uuid.uuid4().int % 20_000
            with suppress(OSError):
                held.enter_context(socket.create_server(("127.0.0.1", port)))
                commands = re.sub(rf"\b{found[0]}\b", str(port), commands)
    return commands


def lose_a_node(folder: Path, running: ExitStack) -> None:
    commands = with_free_ports(find(r"## A cluster\n.*?```sh\n(.*?)```"))
    environment = ENVIRONMENT | {
        "DATABASE_URL": os.environ["LEASEHOLD_TEST_POSTGRES"],
        "LEASEHOLD_STORE__POSTGRES__SCHEMA": f"readme_{uuid.uuid4().hex}",
    }
    log = folder / "log"
    with log.open("a") as file:
        script = ["bash", "-ec", commands]
        shell = subprocess.Popen(script, cwd=folder, env=environment, stdout=file, stderr=file, process_group=0)

    @running.callback
    def end_all_jobs() -> None:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)

    try:
        if shell.wait() != 0 or find(r'# (".*")\n$', commands) not in log.read_text(encoding="utf-8"):
            sys.exit("the cluster has not shipped the order")
        # The script lists three nodes before the kill, and two after it.
        owned = [int(count) for count in re.findall(r" serving +\S+(?: s)? +(\d+) ", log.read_text(encoding="utf-8"))]
        if len(owned) != 5 or 0 in owned or sum(owned[:3]) != sum(owned[3:]):
            sys.exit(f"no partitions were taken over: the nodes owned {owned}")
    except SystemExit:
        print(log.read_text(encoding="utf-8"))
        raise
    print("The README's cluster survives the kill of a node.")


if __name__ == "__main__":
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"the README's program has not ended in {PATIENCE_SECONDS} s"))
    for proof in (survive_a_kill, lose_a_node):
        signal.alarm(PATIENCE_SECONDS)
        with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
            Path(name, "shop.py").write_text(find(r"```python\n(# shop.py\n.*?)```"), encoding="utf-8")
            proof(Path(name), stack)
