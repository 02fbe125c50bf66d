"""Runs a worker in child processes, so that a handler that ignores its cancellation can be killed.

Python cannot stop a thread, or a call that blocks the event loop. A worker is *frozen* during such a call. Each worker
process has a Unix session of its own, which also contains its subprocesses.

```text
pool       starts, replaces and stops the processes
process    one process as the supervisor sees it: its state, and the rules for killing it
child      the start of such a process, in a session of its own
guard      ends that session if the supervisor is killed
link       the messages between the supervisor and a process
limits     --max-tasks and --max-memory
```

The worker's side is `_worker/retirement.py`. While the worker is frozen, its keeper reports for it.

If a call blocks the event loop or holds the global interpreter lock, no handler in that process can finish. Once all
tasks in the process have timed out or been cancelled, the supervisor waits for `grace` and kills the process. At the
latest, it kills the process after `blocked_max`. A step's timeout does not shorten this wait.

An `async def` handler usually stops when it is cancelled, so the supervisor kills nothing. Such a handler must kill its
own subprocesses.

`--processes`, `--max-tasks` and `--max-memory` each start a supervisor. `worker.run()` and `worker.lifespan` have none.

A timed-out step that outlasts `grace` also gets its process replaced. The old process stops claiming, gives its healthy
handlers up to `blocked_max`, and is killed with its subprocesses, unless they have left its session. Use `slots=1` if
that must not affect other tasks. A retry that waits for the old handler waits until this kill.

A second Ctrl-C skips the grace period. If the supervisor is killed, its processes exit within `grace` plus 10 s. On
Windows, subprocesses are not killed, a frozen process is killed only after `blocked_max`, and `--max-memory` is
rejected.
"""
