"""Remembers the models whose streams never show that they are complete.

Some OpenAI-compatible servers never send a finish reason or usage. If the worker has repeated two calls to a model and
never received a complete stream from it, the worker stops streaming from that model.

A call whose stream may be incomplete is repeated without streaming, so such a server would otherwise charge for every
call twice.
"""

from collections import Counter
from collections.abc import Hashable

REPEATS_MAX = 2


class Doubtful(Exception):
    """A stream has ended without its finish reason or its usage. `tokens` is what it has reported."""

    def __init__(self, tokens: int = 0) -> None:
        super().__init__("the model's stream may have been truncated")
        self.tokens = tokens


class Streams:
    def __init__(self) -> None:
        self._sound: set[Hashable] = set()
        """The models that have sent at least one complete stream."""
        self._repeats: Counter[Hashable] = Counter()

    def is_worth_it(self, model: Hashable) -> bool:
        return model in self._sound or self._repeats[model] < REPEATS_MAX

    def note_sound(self, model: Hashable) -> None:
        self._sound.add(model)

    def note_repeated(self, model: Hashable) -> None:
        """Counts a stream whose repeat has succeeded, so that an outage does not count."""
        self._repeats[model] += 1


streams = Streams()
"""Lasts as long as the process."""
