"""Reads the rows of the table. README.md describes their fields."""

import tomllib
from dataclasses import dataclass, field
from pathlib import Path

from replies import Json

FRAMEWORKS = ("pydantic_ai", "openai_agents", "ai")
APIS = ("chat", "responses")
ROWS = Path(__file__).with_name("rows")


@dataclass(frozen=True)
class Case:
    """A row for one framework and one API."""

    id: str
    framework: str
    api: str
    script: Json
    ci: bool
    agent: str = "shop"
    prompt: str = "Hi"
    options: Json = field(default_factory=dict)
    given: Json = field(default_factory=dict)
    votes: list[bool] = field(default_factory=list)
    budget: int = 1_000_000
    both: Json = field(default_factory=dict)
    plain: Json = field(default_factory=dict)
    durable: Json = field(default_factory=dict)
    differs: list[str] = field(default_factory=list)
    hidden: list[str] = field(default_factory=list)
    why: str = ""


def cases(framework: str) -> list[Case]:
    """Returns the common cases and those of one framework."""
    found: dict[str, Case] = {}
    for path in sorted(ROWS.glob("*.toml")):
        if not path.name.startswith(("common", *FRAMEWORKS)):
            raise ValueError(f"no framework would play {path}")
        if not path.name.startswith(("common", framework)):
            continue
        for name, row in tomllib.loads(path.read_text()).items():
            for case in _cases_of(name, row, framework):
                if found.setdefault(case.id, case) is not case:
                    raise ValueError(f"two rows are named {name}")
    return list(found.values())


def _cases_of(name: str, row: Json, framework: str) -> list[Case]:
    own = row.get(framework, {})
    apis = own.get("apis", row.get("apis", APIS))
    found = []
    for api in apis:
        merged = _merged(row, row.get(api, {}), own, own.get(api, {}))
        fields = {key: value for key, value in merged.items() if key not in ("apis", *APIS, *FRAMEWORKS)}
        fields["ci"] = fields.get("ci", False) and api == apis[0]
        found.append(Case(f"{framework}-{name}-{api}", framework, api, **fields))
    return found


def _merged(*layers: Json) -> Json:
    merged: Json = {}
    for layer in layers:
        for key, value in layer.items():
            merged[key] = merged.get(key, {}) | value if isinstance(value, dict) else value
    return merged
