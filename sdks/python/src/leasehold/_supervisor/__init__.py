"""Runs a worker in child processes, and ends work that no cancellation reaches.

```text
pool       starts, replaces and stops the processes
process    one process as the supervisor sees it: its state, and the rules for killing it
child      the start of such a process, in a session of its own
guard      ends that session if the supervisor is killed
link       the messages between the supervisor and a process
limits     --max-tasks and --max-memory
```

The worker's side is `_worker/retirement.py`. While the worker is frozen, its keeper reports for it.
"""
