"""Durable steps: a handler as straight-line code that survives crashes and deployments.

```text
api, blocking             check the journal, queue entries and state their needs
tries, choice, suspend    the rules of each kind of step
run                       holds the queue and the needs of one run
driver                    sends one write at a time, and parks
journal, cache            fold entries into the outcome of each name, and keep that between runs
```
"""
