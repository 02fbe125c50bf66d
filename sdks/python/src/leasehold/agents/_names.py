"""Makes valid names of steps from the labels that a model chooses.

A label contains a tool's name or a call's id, so it may be too long, contain forbidden characters or repeat.
"""

from collections import Counter
from hashlib import sha256

from pydantic_core import to_json

from .._values import fitted

LABEL_BYTES_MAX = 120


def digest(data: bytes) -> str:
    return sha256(data).hexdigest()[:16]


def digest_of(value: object) -> str:
    """Returns a short digest of a value's JSON. An object without a JSON form counts only by its class name."""
    return digest(to_json(value, bytes_mode="base64", fallback=lambda value: type(value).__name__))


def clean(label: str) -> str:
    """Returns a label that is valid in a step name. If it had to change, `~` and a digest (17 bytes) keep it unique."""
    if (fit := fitted(label, LABEL_BYTES_MAX - 17).replace("#", "_")) == label:
        return label
    return f"{fit}~{digest(label.encode(errors='surrogatepass'))}"


def numbered(name: str, number: int) -> str:
    return name if number == 1 else f"{name}#{number}"


class Names(Counter[str]):
    """Counts the uses of each label, and names them `label`, `label#2` and so on."""

    def peek(self, label: str) -> str:
        """Returns the name that `take` would return."""
        name = clean(label)
        return numbered(name, self[name] + 1)

    def take(self, label: str) -> str:
        """Returns a name that is new and valid. A model may repeat the ids in a label."""
        name = self.peek(label)
        self[clean(label)] += 1
        return name
