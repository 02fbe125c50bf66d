"""A watchdog that stops a worker and its subprocesses if the supervisor dies, so that they do not run on as orphans.

It is a separate script in the worker's Unix session, because the worker itself may be blocked. Its argument is the
worker's process id. Its standard input is a socket from the supervisor, which sends the seconds that a graceful stop
may take. The end of that input means that the supervisor has gone.
"""

import os
import signal
import sys
import time
from contextlib import suppress


def _process_ids() -> list[int]:
    if os.path.isdir("/proc/self"):
        return [int(name) for name in os.listdir("/proc") if name.isdecimal()]

    import subprocess

    try:
        return [int(word) for word in subprocess.check_output(["/bin/ps", "-A", "-o", "pid="]).split()]
    except (OSError, subprocess.CalledProcessError) as error:
        print(
            f"leasehold: cannot list processes ({error}); subprocesses in other process groups are not killed",
            file=sys.stderr,
        )
        return []


def _members(session: int) -> set[int]:
    members = set()
    for pid in _process_ids():
        with suppress(ProcessLookupError, PermissionError):
            if pid > 0 and os.getsid(pid) == session:
                members.add(pid)
    return members


def kill_session(leader: int) -> None:
    """Kills all processes of a session. Programs such as GNU `timeout` leave the process group, but not the session."""
    done = {os.getpid()}
    while members := _members(leader) - done:  # A member may fork until it is killed.
        for pid in members:
            with suppress(ProcessLookupError, PermissionError):  # It has ended, or runs as another user.
                os.kill(pid, signal.SIGKILL)
        done |= members

    # This comes last, because it ends the guard too.
    with suppress(ProcessLookupError, PermissionError):  # macOS refuses a group that has only zombies.
        os.killpg(leader, signal.SIGKILL)


def main() -> None:
    # A service manager may send these to every process.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    worker = int(sys.argv[1])
    # This read blocks until the supervisor closes its socket or dies.
    stop_time = float(sys.stdin.read() or 0)
    end = time.monotonic() + stop_time
    with suppress(ProcessLookupError):
        os.kill(worker, signal.SIGTERM)
    while os.getppid() == worker and time.monotonic() < end:
        time.sleep(0.1)
    kill_session(worker)


if __name__ == "__main__":
    main()
