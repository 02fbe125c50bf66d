"""The growing pauses between the tries of a call."""

from __future__ import annotations

import random
from collections.abc import Iterator


def doubling_pauses(first: float, most: float) -> Iterator[float]:
    """Yields seconds that double from `first` up to `most`. Each is cut by up to half, so that callers spread out."""
    pause = first
    while True:
        yield random.uniform(pause / 2, pause)
        pause = min(pause * 2, most)
