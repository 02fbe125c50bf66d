"""Runs docs/tutorial.md as written: `python3 tutorial.py python|typescript`.

It saves the page's files, types its commands into one shell, and compares their output. `…` stands for any text.
It chooses free ports. LEASEHOLD_TEST_POSTGRES names a database, in which it makes a schema of its own.

With PACKAGES set, it works in the current folder and installs what the page says.
Without, it works in a new folder on the checkout's SDKs and on the server in LEASEHOLD_BINARY.
"""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parent.parent
FILE_FENCES = {"python": "python", "typescript": "ts"}
PORTS = ("7420", "7430")
PATIENCE_SECONDS = 120

# A new release must not fail a commit that has not changed anything.
TSX = "tsx@4.23.16"

# These only read. A person repeats them until the worker has done its part.
LOOKS = ("leasehold approvals", "leasehold schedule list")

# The worker prints this for each order, although the handler runs twice.
CHARGE = "charging for lamp"


class Mismatch(Exception):
    """The product does not behave as the page says."""


def fits(output: str, shown: str) -> bool:
    pattern = ".*".join(re.escape(part) for part in shown.split("…"))
    return re.fullmatch(pattern, output.strip(), re.DOTALL) is not None


def wait_until(is_done: Callable[[], bool], what: Callable[[], str]) -> None:
    """Polls, because the page's programs give no other signal than their output."""
    end = time.monotonic() + PATIENCE_SECONDS
    while not is_done():
        if time.monotonic() > end:
            raise Mismatch(what())
        time.sleep(0.1)


class Shell:
    """One bash. The programs in its background write to a log."""

    def __init__(self, scratch: Path, environment: dict[str, str]) -> None:
        self.log, self.output, self.status = scratch / "log", scratch / "output", scratch / "status"
        with self.log.open("ab") as log:
            self.bash = subprocess.Popen(
                ["bash"], stdin=subprocess.PIPE, stdout=log, stderr=log, env=environment, start_new_session=True
            )

    def logged(self) -> str:
        return self.log.read_text(errors="replace")

    def type(self, command: str) -> None:
        assert self.bash.stdin is not None
        self.status.write_text("")
        self.bash.stdin.write(f"{{ {command}\n}} </dev/null; echo $? >'{self.status}'\n".encode())
        self.bash.stdin.flush()
        wait_until(lambda: self.status.read_text().endswith("\n"), lambda: f"`{command}` does not end")
        if (status := self.status.read_text().strip()) != "0":
            raise Mismatch(f"`{command}` ends with {status}")

    def prints(self, command: str, shown: str) -> bool:
        self.type(f"{{ {command}\n}} >'{self.output}'")
        return not shown or fits(self.output.read_text(), shown)

    def run(self, command: str, shown: str) -> None:
        def mismatch() -> str:
            return f"`{command}` prints\n{self.output.read_text()}\nand not\n{shown}"

        print(f"$ {command}", flush=True)
        if " & " in command:
            before = len(self.logged())
            self.type(command)
            wait_until(lambda: fits(self.logged()[before:], f"…{shown}…"), lambda: f"`{command}` does not start")
        elif command in LOOKS:
            wait_until(lambda: self.prints(command, shown), mismatch)
        elif not self.prints(command, shown):
            raise Mismatch(mismatch())

    def save(self, name: str, text: str) -> None:
        """Adds to a file. If the worker runs, waits until `leasehold dev` has noticed."""
        path, restarts = Path(name), self.logged().count("restarting")
        is_watched = path.exists()
        with path.open("a", encoding="utf-8") as file:
            file.write(f"\n\n{text}" if is_watched else text)
        if is_watched:
            wait_until(lambda: self.logged().count("restarting") > restarts, lambda: f"{name} causes no restart")

    def close(self) -> None:
        """Ends what a failed run has left. `leasehold dev` needs a SIGTERM to end its own worker."""
        assert self.bash.stdin is not None
        with contextlib.suppress(BrokenPipeError, subprocess.TimeoutExpired):
            self.bash.communicate(b"kill $(jobs -p) 2>/dev/null; wait\n", timeout=40)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.bash.pid, signal.SIGKILL)


def free_ports() -> dict[str, str]:
    """Chooses ports below those that the system hands out, so that no connection takes one meanwhile."""
    ports: list[str] = []
    while len(ports) < len(PORTS):
        port = 10_000 + uuid.uuid4().int % 20_000
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            ports += {str(port)} - set(ports)
    return dict(zip(PORTS, ports, strict=True))


def blocks(page: str) -> Iterator[tuple[str, str, str]]:
    """Yields the language of each block, the word after it, and its text."""
    for block in page.split("```")[1::2]:
        info, text = block.split("\n", 1)
        fence, _, word = info.partition(" ")
        yield fence, word, text


def follow(shell: Shell, page: str, language: str) -> None:
    for fence, word, text in blocks(page):
        if fence == FILE_FENCES[language]:
            shell.save(word, text)
        elif fence == "sh" and word in ("", language):
            for command in text.splitlines():
                shell.run(command, "")
        elif fence == "console" and word in ("", language):
            for example in f"\n{text}".split("\n$ ")[1:]:
                command, _, shown = example.partition("\n")
                shell.run(command, shown.strip())
    if (count := shell.logged().count(CHARGE)) != 1:
        raise Mismatch(f"the worker has printed {CHARGE!r} {count} times")


def main(language: str, scratch: Path) -> None:
    page = (CHECKOUT / "docs/tutorial.md").read_text(encoding="utf-8")
    ports = free_ports()
    page = re.sub("|".join(PORTS), lambda port: ports[port[0]], page)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("LEASEHOLD_")} | {
        "DATABASE_URL": os.environ["LEASEHOLD_TEST_POSTGRES"],
        "LEASEHOLD_STORE__POSTGRES__SCHEMA": f"tutorial_{uuid.uuid4().hex}",
        "LEASEHOLD_URL": f"http://127.0.0.1:{ports[PORTS[0]]}",
    }
    if "PACKAGES" not in environment:
        binary = Path(os.environ["LEASEHOLD_BINARY"]).resolve()
        (scratch / "bin").mkdir()
        (scratch / "bin/leasehold").symlink_to(binary)
        environment["LEASEHOLD_BINARY"] = str(binary)
        environment["PATH"] = os.pathsep.join(
            [str(scratch / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]
        )
        page = page.replace('pip install "$PACKAGES"/*.whl', "python -c 'import leasehold'")
        page = page.replace('"$PACKAGES"/*.tgz', f"--ignore-scripts --prefer-offline '{CHECKOUT}/sdks/typescript'")
        page = page.replace("tsx@4", TSX)
        (scratch / "shop").mkdir()
        os.chdir(scratch / "shop")
    shell = Shell(scratch, environment)
    try:
        follow(shell, page, language)
    except Mismatch as mismatch:
        sys.exit(f"{shell.logged()}\nThe tutorial fails in {language}: {mismatch}")
    finally:
        shell.close()
    print(f"The tutorial runs in {language}.")


if __name__ == "__main__":
    if sys.argv[1:] not in (["python"], ["typescript"]) or "LEASEHOLD_TEST_POSTGRES" not in os.environ:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
