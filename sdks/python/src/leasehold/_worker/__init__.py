"""The implementation of a running worker. Apart from the keeper and blocking handlers, it runs on one event loop.

A task passes through these modules in order:

```text
service     polls for tasks, and shuts the worker down
slots       queues a claimed task until a slot is free; `earning` sizes that queue
suspects    starts tasks that may crash the worker one at a time
timing      gives a task back if it has waited too long to start; `starts` prevents such waits
attempt     loads the task's journal, calls its `handler` or actor `method`, and reports the `outcome`
linger      holds the lease of a cancelled task until its code has really stopped
```

These support them:

```text
lease       the state of one claimed task, and its calls to the server, which `batch` merges
keeper      renews leases from a child process, so that a blocking handler loses none
pause       holds renewals back, to return lost time to a task with a timeout
threads     runs blocking handlers, and carries their calls to the event loop
retirement  ends a supervised worker at its limits, or when `overdue` finds a handler that does not stop
```

To *give back* a task is to return it to its queue without using a retry. A task's *terms* are the limits that the
server sends with it, such as its timeout and its retries.
"""
