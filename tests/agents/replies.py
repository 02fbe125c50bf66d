"""One reply of a script, whatever the API. README.md describes its fields."""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

Json = dict[str, Any]

INPUT_TOKENS = 7
OUTPUT_TOKENS = 3
TOKENS = INPUT_TOKENS + OUTPUT_TOKENS


class Call(NamedTuple):
    """A call of a tool."""

    name: str
    arguments: str
    id: str


@dataclass(frozen=True)
class Reply:
    """The content of a response, and the fault of its delivery."""

    text: str = ""
    calls: Sequence[Sequence[Any]] = ()
    reasoning: str = ""
    refusal: str = ""
    items: Sequence[Json] = ()
    extra: Json = field(default_factory=dict)
    body: Json | None = None
    finish: str | None = None
    pace: float = 0
    cut: int | None = None
    drop: int | None = None
    stall: int | None = None
    status: int = 200
    code: str | None = None
    message: str = "The provider refuses."
    retry_after: float | None = None
    in_stream: bool = False
    lasts: float = 0
    lacks: Sequence[str] = ()
    id: str = ""

    @property
    def words(self) -> list[str]:
        """The text in the pieces of a stream."""
        return re.findall(r"\s*\S+|\s+", self.text)

    @property
    def breaks_after(self) -> int | None:
        """The number of words after which the body breaks off."""
        return next((count for count in (self.cut, self.drop, self.stall) if count is not None), None)

    @property
    def is_whole(self) -> bool:
        """True if the client gets all the content."""
        return self.status == 200 and self.breaks_after is None

    @property
    def error(self) -> Json:
        """The error in OpenAI's form."""
        kind = "server_error" if self.status >= 500 else "invalid_request_error"
        if self.code == "insufficient_quota":
            kind = self.code
        return {"message": self.message, "type": kind, "param": None, "code": self.code}

    def numbered_calls(self, first: int) -> list[Call]:
        """Returns the calls with their arguments as text, and with an id where the script has none."""
        calls = []
        for number, (name, arguments, *id) in enumerate(self.calls, first):
            text = arguments if isinstance(arguments, str) else json.dumps(arguments, separators=(",", ":"))
            calls.append(Call(name, text, id[0] if id else f"c{number}"))
        return calls
