"""Durable actors: a state and a mailbox for each key.

```text
actor, definition    the user's class, and what the SDK reads from it
state                reads a stored state, and checks a new one
activation           collects the changes of one run of a method
handle, sends        reach an actor from a client, in the order of the calls
```
"""
