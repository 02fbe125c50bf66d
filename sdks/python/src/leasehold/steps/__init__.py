"""Durable steps: a handler as straight-line code that survives crashes and deployments.

Each *run* of a handler starts at its first line. A *body* is the function that a step runs, and a *branch* is one of
the handler's tasks or threads. *News* are the entries that others add to the journal: messages, the ends of children,
and proof that a time has come.

1. The worker loads the journal, starts the handler and calls `driver.drive`.
2. A step looks for its name in the journal. If there is no outcome, it runs its body or queues an entry, and then
   blocks with a `Need`.
3. The driver sends the queued entries, one write at a time. It adds each answer to the journal, and wakes the steps
   that it concerns.
4. Steps return one at a time in the journal's order, so that a race has the same winner in every run.
5. If all branches need news, the last write also *parks* the execution: the handler is cancelled and its slot is free.
   If the handler ends, the driver stores the remaining entries and returns the report.

The Rust and TypeScript SDKs use the same names for these files and types, so change all three together.

```text
the kinds of steps   api, tries, body, keys, children, choice, close, suspend, transact, proof
one call of a step   outcomes
the state of a run   state, with one type in each of writes, waiters, order, failures, fallbacks, abandoned and
                     actor_run
the driver           driver, plan, parking, entries
the end of a run     ending, forget, bugs
stored entries       journal, cache
```

Python needs some files of its own. `blocking` is the API of plain `def` handlers. Branches are real tasks and threads,
so `branches`, `awaits` and `positions` track them, and `branches` also counts what the other SDKs keep in `holds`.
A call is identified by its name alone, so `outcomes` and `RunState.until` do the work of their `site`. Their `one_try`
and `asks` are part of `tries` and `children` here. Their `names`, `bodies` and `pending_choices` are plain sets and
dicts in `RunState`.
"""
