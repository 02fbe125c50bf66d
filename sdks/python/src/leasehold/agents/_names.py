"""Makes valid names of steps from the labels that a model chooses."""

from collections import Counter
from hashlib import sha256

from pydantic_core import to_json

from .._values import fitted

LABEL_BYTES_MAX = 120


def digest(data: bytes) -> str:
    return sha256(data).hexdigest()[:16]


def digest_of(value: object) -> str:
    return digest(to_json(value, bytes_mode="base64", fallback=lambda value: type(value).__name__))


def clean(label: str) -> str:
    """Returns a label that is valid in a step name. If it had to change, `~` and a digest (17 bytes) keep it unique."""
    if (fit := fitted(label, LABEL_BYTES_MAX - 17).replace("#", "_")) == label:
        return label
    return f"{fit}~{digest(label.encode(errors='surrogatepass'))}"


def numbered(name: str, number: int) -> str:
    return name if number == 1 else f"{name}#{number}"


class Names(Counter[str]):
    def peek(self, label: str) -> str:
        """Returns the name that `take` would return."""
        name = clean(label)
        return numbered(name, self[name] + 1)

    def take(self, label: str) -> str:
        """Returns a name that is new and valid. A model may repeat the ids in a label."""
        name = self.peek(label)
        self[clean(label)] += 1
        return name
