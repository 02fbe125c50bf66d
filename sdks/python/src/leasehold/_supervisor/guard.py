"""Ends its process group once the supervisor has died. It runs as a script, because the worker may be frozen.

Its argument is the worker's process id. Its input is the seconds that a stop may take, and closes with the supervisor.
"""

import os
import signal
import sys
import time
from contextlib import suppress


def main() -> None:
    # A service manager may send these to every process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    worker = int(sys.argv[1])
    stop_time = float(sys.stdin.read() or 0)
    end = time.monotonic() + stop_time
    with suppress(ProcessLookupError):
        os.kill(worker, signal.SIGTERM)
    while os.getppid() == worker and time.monotonic() < end:
        time.sleep(0.1)
    os.killpg(worker, signal.SIGKILL)


if __name__ == "__main__":
    main()
