"""Collects the site's pages: the table of contents, and all that can be reached from it by links."""

import os
import re
import shutil
from collections.abc import Collection
from functools import partial
from pathlib import Path

from dialect import translate

CONTENTS = Path("docs/README.md")

# Pictures and data are served as they are. Other files become pages, because a browser would download them.
COPIED = {".json", ".png", ".svg"}

# The site is for users. A link to one of these pages becomes plain text.
FOR_CONTRIBUTORS = re.compile(r"(ARCHITECTURE|CONTRIBUTING|docs/(design|internals)/.*|tests/.*)\.md")
LINK = re.compile(r"\[([^][]+)\]\(([^():#\s]+)[^()\s]*\)")

UNSEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"

Navigation = list[dict[str, "str | Navigation"]]


def contents(text: str, references: Collection[str]) -> str:
    """Links each row of the contents that names the folder of a reference, or drops it if that is not built."""
    return re.sub(
        r"^\| ([^|]+) \| (.*), in `target/site/(api/(\w+)/[^`]+)` \|\n",
        lambda row: f"| [{row[1]}](../{row[3]}) | {row[2]} |\n" if row[4] in references else "",
        text,
        flags=re.M,
    )


def navigation(text: str) -> Navigation:
    """Returns a section for each heading of the translated contents, with the links of its table's first column."""
    sections: Navigation = [{"Overview": "README.md"}, {"Contents": str(CONTENTS)}]
    for section in text.split("\n## ")[1:]:
        links = re.findall(r"\[(.+?)\]\((.+?)\)", "".join(re.findall(r"^\|[^|]+", section, re.M)))
        # The navigation can list only whole pages.
        links = [(title, path) for title, path in links if "#" not in path]
        entries: Navigation = [{title: os.path.normpath(CONTENTS.parent / path)} for title, path in links]
        sections.append({section.partition("\n")[0]: entries})
    return sections


class Pages:
    """Writes pages under the paths that they have in the repository. Only `files` may enter the site."""

    def __init__(self, root: Path, files: Collection[Path], references: Collection[str]) -> None:
        self.root, self.files, self.references = root, files, references
        self.known = {*files, *(folder for file in files for folder in file.parents)}
        self.reached = [Path("README.md"), CONTENTS]

    def write(self, folder: Path) -> None:
        # The list grows with the links of each page.
        for path in self.reached:
            written = folder / self.place(path)
            written.parent.mkdir(parents=True, exist_ok=True)
            if path.suffix in COPIED:
                shutil.copy(self.root / path, written)
            else:
                written.write_text(self.page(path), encoding="utf-8")

    def place(self, path: Path) -> Path:
        # The generator skips names that start with a dot.
        shown = Path(*(part.removeprefix(".") for part in path.parts))
        if path not in self.files:
            return shown / "files.md"
        return shown if path.suffix in {".md", *COPIED} else Path(f"{shown}.md")

    def page(self, path: Path) -> str:
        if path not in self.files:
            names = sorted(file.relative_to(path) for file in self.files if path in file.parents)
            items = "".join(f"* [`{name}`]({self.link(self.place(path), path / name)})\n" for name in names)
            return f"{UNSEARCHED}# `{path}`\n\n{items}"
        text = (self.root / path).read_text(encoding="utf-8")
        if path.suffix != ".md":
            return f"{UNSEARCHED}# `{path}`\n\n`````{path.suffix[1:]}\n{text}\n`````\n"
        if path == CONTENTS:
            text = contents(text, self.references)
        # The contents repeat the titles of features, and would hide the guides.
        head = UNSEARCHED if path == CONTENTS else ""
        return head + translate(LINK.sub(partial(self.unlink, path), text), partial(self.relink, path))

    def unlink(self, page: Path, link: re.Match[str]) -> str:
        return link[1] if FOR_CONTRIBUTORS.fullmatch(os.path.normpath(page.parent / link[2])) else link[0]

    def relink(self, page: Path, link: str) -> str:
        target = Path(os.path.normpath(page.parent / link))
        # Any other link leads to a reference or is broken, which the check of the site decides.
        return self.link(self.place(page), target) if target in self.known else link

    def link(self, page: Path, target: Path) -> str:
        if target not in self.reached:
            self.reached.append(target)
        return os.path.relpath(self.place(target), page.parent)
