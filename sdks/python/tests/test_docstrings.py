"""Checks that each public name has a docstring. It reads the source, because a field has none at run time."""

import ast
from collections.abc import Iterator
from functools import cache
from itertools import zip_longest
from pathlib import Path

PACKAGE = Path(__file__).parent.parent / "src/leasehold"
MODULES = "__init__ codec/__init__ testing transact agents/openai_agents agents/pydantic_ai"
MODULES += " django/__init__ django/backend django/testing"


@cache
def parse(file: Path) -> list[ast.stmt]:
    return ast.parse(file.read_text()).body


def definitions(body: list[ast.stmt]) -> Iterator[tuple[str, ast.stmt, bool]]:
    """Yields each name that a module or a class defines, with true if it has a docstring."""
    for node, following in zip_longest(body, body[1:]):
        match node:
            case ast.FunctionDef(name="__init__"):
                fields = definitions(node.body)
                yield from ((name[5:], field, has) for name, field, has in fields if name.startswith("self."))
            case ast.ClassDef() | ast.FunctionDef() | ast.AsyncFunctionDef():
                yield node.name, node, bool(ast.get_docstring(node))
            case ast.Assign(value=ast.Call(func=ast.Name(id="blocking" | "staticmethod"))):
                pass  # It has the docstring of the method that it wraps.
            case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
                has = isinstance(following, ast.Expr) and isinstance(following.value, ast.Constant)
                yield from ((ast.unparse(one), node, has) for one in getattr(target, "elts", [target]))


def undocumented(file: Path, name: str, *, is_base: bool = False) -> Iterator[str]:
    """Checks a name with its members and its bases. A class may describe a `field` itself."""
    for node in parse(file):
        if isinstance(node, ast.ImportFrom) and node.level and name in (alias.name for alias in node.names):
            module = file.parents[node.level - 1].joinpath(*str(node.module).split("."))
            yield from undocumented(module.with_suffix(".py"), name, is_base=is_base)
    for _, node, has in [found for found in definitions(parse(file)) if found[0] == name][-1:]:
        if not (has or is_base):
            yield name
        if isinstance(node, ast.ClassDef):
            # The last definition counts, so overloads need no docstring.
            for member, code, has in {found[0]: found for found in definitions(node.body)}.values():
                is_named = f"`{member}`" in (ast.get_docstring(node) or "")
                if not (has or member.startswith("_") or (is_named and isinstance(code, ast.Assign | ast.AnnAssign))):
                    yield f"{name}.{member}"
            for base in node.bases:
                yield from undocumented(file, ast.unparse(base).partition("[")[0], is_base=True)


def test_each_public_name_has_a_docstring() -> None:
    missing = set[str]()
    for file in (PACKAGE / f"{module}.py" for module in MODULES.split()):
        (listed,) = (node for name, node, _ in definitions(parse(file)) if name == "__all__")
        assert isinstance(listed, ast.Assign)
        for name in ast.literal_eval(listed.value):
            missing.update(undocumented(file, name))
    assert not missing, " ".join(sorted(missing))
