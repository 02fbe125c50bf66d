"""The inside of a running worker. All of it lives on one event loop.

```text
service    polls for the free slots, and stops in order
slots      gives each slot to the next task that waits
starts     paces starts and polls after `stalls` of the loop; `timing` sends a task back that has waited too long
keeper     renews the leases from a child process, whatever blocks this one
retirement ends a supervised worker at its limits, or when `overdue` finds a handler that does not stop
attempt    runs one task: its journal, its handler, its report
lease      makes the calls of one task, through `batch` where it can
threads    runs blocking handlers, and carries their calls to the loop
```
"""
