"""Recognises the objects in a context that outlive one run of a handler, such as a global counter.

After a resume, the adapter may overwrite a member of an agent's context with the value that a tool stored. It must not
do that to an object that another run has changed, because that run's change would be lost.
"""

import sys
import threading

OBJECTS_MAX = 1024

_SEVERAL = object()
"""Replaces the run in an entry once more than one run has changed the object."""


class Writers:
    """The objects that tools in this process have changed lately, each with the run of a handler that did."""

    def __init__(self) -> None:
        self._objects: dict[int, tuple[object, object]] = {}
        self._lock = threading.Lock()

    def note(self, holder: object, run: object) -> None:
        """Records that `run` changed a member of `holder`. The entry moves to the end, so it is evicted last."""
        with self._lock:
            if id(holder) not in self._objects:
                self._make_room()
            _, earlier = self._objects.pop(id(holder), (holder, run))
            self._objects[id(holder)] = holder, run if earlier is run else _SEVERAL

    def has_other(self, holder: object, run: object) -> bool:
        """Returns true if a run other than `run` has changed `holder`."""
        with self._lock:
            return self._objects.get(id(holder), (holder, run))[1] is not run

    def _make_room(self) -> None:
        """Forgets the objects that nothing else refers to, and then the oldest ones beyond the limit."""
        # Dicts and lists allow no weak references. An unused one is held only by its entry and by this call.
        used = [(id, entry) for id, entry in self._objects.items() if sys.getrefcount(entry[0]) > 2]
        self._objects = dict(used[1 - OBJECTS_MAX :])


writers = Writers()
