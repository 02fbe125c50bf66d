"""Durable steps: a handler as straight-line code that survives crashes and deployments.

```text
api, children, blocking   check the journal, queue entries and state their needs
tries, choice, suspend    the rules of each kind of step
body                      runs a body that has a time limit, or is shielded
outcomes, order           deliver outcomes in the journal's order, and record the steps that are given up
branches, awaits          know the handler's tasks and threads, and what they await
run, entries              hold the queue and the needs of one run
driver, parking           send one write at a time, and park
journal, cache            fold entries into the outcome of each name, and keep that between runs
```
"""
