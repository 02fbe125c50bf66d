"""Writes the API reference of each SDK into a folder."""

import re
import shutil
import warnings
from itertools import permutations
from pathlib import Path
from subprocess import check_call
from typing import is_typeddict

import pdoc  # type: ignore[import-not-found, unused-ignore]

# The modules that users import, beside `leasehold` itself.
MODULES = ["testing", "codec", "transact", "django", "agents", "agents.openai_agents", "agents.pydantic_ai"]


def python(folder: Path) -> None:
    names = ["leasehold", *(f"leasehold.{name}" for name in MODULES)]
    # A TypedDict of Python 3.11 forgets its bases. pdoc warns of each inherited key, and `inherit` finds its text.
    warnings.filterwarnings("ignore", "Cannot determine where")
    modules = [pdoc.doc.Module.from_name(name) for name in names]
    # The first page would link only the modules that `__all__` names.
    modules[0].submodules = modules[1:]
    classes = [kind for module in modules for kind in module.classes]
    inherit([kind for kind in classes if is_typeddict(kind.obj)])
    for kind in classes:
        # pdoc would hide the members of a private base class, such as `Steps.spawn`.
        kind.own_members = [member for member in kind.members.values() if is_ours(kind, member)]
        kind.inherited_members = {}
        # pdoc links every member that a docstring names, so it must not know those that the page leaves out.
        kind.members = {member.name: member for member in kind.own_members}
    # Without an icon, a browser requests /favicon.ico, which does not exist.
    pdoc.render.configure(show_source=False, favicon="data:,")
    pdoc.pdoc(*names, output_directory=folder)
    # Python 3.11 prints `Unpack[Options]` as `*<class 'Options'>`.
    replace(folder, r"\*&lt;class &#x27;(.+?)&#x27;&gt;", r"Unpack[\1]")


def inherit(dictionaries: list[pdoc.doc.Class]) -> None:
    """Gives each undocumented key the text that it has in a TypedDict which its own extends."""
    for base, kind in permutations(dictionaries, 2):
        if base.members.keys() < kind.members.keys():
            for name, member in base.members.items():
                kind.members[name].docstring = kind.members[name].docstring or member.docstring


def is_ours(kind: pdoc.doc.Class, member: pdoc.doc.Doc[object]) -> bool:
    """Returns false for the members and hooks of another library's base class, such as Pydantic's."""
    foreign = [base for base in kind.obj.__mro__ if not base.__module__.startswith(("leasehold", "builtins"))]
    is_hook = member.name != "__init__" and any(member.name in vars(base) for base in foreign)
    return not is_hook and member.taken_from[0].startswith("leasehold")


def replace(folder: Path, pattern: str, replacement: str, pages: str = "*.html") -> None:
    for page in folder.rglob(pages):
        page.write_text(re.sub(pattern, replacement, page.read_text(encoding="utf-8"), flags=re.S), encoding="utf-8")


def typescript(folder: Path) -> None:
    check_call(["node_modules/.bin/typedoc", "--out", folder], cwd=Path(__file__).parent)


def rust(folder: Path, documented: Path) -> None:
    """Copies the pages that `cargo doc` has written, and mends the links that rustdoc leaves broken."""
    shutil.copytree(documented, folder)
    (folder / "index.html").write_text('<meta http-equiv="refresh" content="0; url=leasehold/index.html">')
    # A comment's link to a crate that is not documented here stays a Rust path. Only its text is kept.
    replace(folder, r'<a href="(?!https?:)[\w:@()!]+(?:#[\w-]+)?"[^>]*>(.*?)</a>', r"\1")
    # A range of lines is no anchor, but its first line is.
    replace(folder, r'(\.rs\.html#\d+)-\d+"', r'\1"')
    # These scripts list a trait's implementations in other documented crates. There are none, so some are missing.
    replace(folder, r'<script src="[./]*trait\.impl/[^>]*></script>', "")
    # A crate that is exported as a module has no list of its own items.
    for module in folder.glob("leasehold/*/"):
        replace(module, r'<li><a id="all-types".*?</li>', "", pages="index.html")
    # The comments of sqlx, which the crate exports, have these dead links.
    dead = r"macro\.query|struct\.Builder\.html#|[\w.]+#(?:from_str|insert-and-complex-keys)"
    replace(folder / "leasehold/steps/transact/sqlx", rf'<a href="(?:{dead})[^>]*>(.*?)</a>', r"\1")
