"""Tests the site's scripts without the generators."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import TestCase

import links
from dialect import translate
from pages import UNSEARCHED, Pages, contents, navigation


def translated(text: str) -> str:
    return translate(text, str.upper).strip()


def labels(*heads: str) -> str:
    text = translated("\n".join(f"```{head}\ncode\n```\n" for head in heads))
    assert text.count("code") == len(heads)
    return " ".join(first + label for first, label in re.findall(r'===(!?) "(\w+)"', text))


class Dialect(TestCase):
    def test_adjacent_languages_become_tabs(self) -> None:
        assert labels("python no_run", "ts a.mts", "ts b.mts", "rust,no_run") == "!Python TypeScript Rust"
        assert labels("python", "ts", "sh python", "sh typescript", "sh") == "!Python TypeScript !Python TypeScript"
        assert labels("python", "python", "json", "rust") == ""
        assert "===" not in translated("```python\n```\n\nText\n\n```ts\n```\n")

    def test_only_the_parts_for_tests_are_hidden(self) -> None:
        assert translated("<!--\n```python\nhidden\n```\n-->\nText") == "Text"
        assert translated("```rust,no_run\n# hidden\n#\n#[test]\n```") == "```rust\n#[test]\n```"
        code = "```python\n# shown\n<!-- shown -->\nf[0](x)\n```"
        assert translated(code) == code

    def test_only_the_paths_of_relative_links_are_replaced(self) -> None:
        kept = "`f[0](x)` [a](#b) [a](https://example.com)"
        assert translated(f"[`a`](b.md#c) {kept}") == f"[`a`](B.MD#c) {kept}"

    def test_lists_and_tables_keep_their_meaning(self) -> None:
        assert translated("Text:\n* a\n  * b\n* c") == "Text:\n\n* a\n    * b\n* c"
        assert translated(r"| `a \| b` | c \| d |") == r"| `a | b` | c \| d |"


class Site(TestCase):
    def folder(self, files: dict[str, str]) -> Path:
        root = Path(self.enterContext(TemporaryDirectory()))
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        return root

    def test_the_contents_give_the_navigation(self) -> None:
        text = "\n## Part\n| [A](a.md), [B](../b.md) | [C](c.md) |\n| API | All, in `target/site/api/rust/a.html` |\n"
        text += "| [A section](a.md#section) | |\n"
        pages = [{"A": "docs/a.md"}, {"B": "b.md"}]
        assert navigation(contents(text, []))[-1] == {"Part": pages}
        assert navigation(contents(text, ["rust"]))[-1] == {"Part": [*pages, {"API": "api/rust/a.html"}]}

    def test_linked_sources_become_pages_and_ignored_files_do_not(self) -> None:
        files = {"README.md": "[a](.src)", "docs/README.md": "", ".src/a.py": "pass", "unlinked.md": ""}
        written = self.folder({})
        Pages(self.folder({**files, ".src/ignored": ""}), set(map(Path, files)), []).write(written)
        pages = {str(path.relative_to(written)): path.read_text() for path in written.rglob("*.md")}
        assert set(pages) == {"README.md", "docs/README.md", "src/files.md", "src/a.py.md"}
        assert pages["README.md"] == "[a](src/files.md)"
        assert pages["src/a.py.md"].startswith(UNSEARCHED)

    def test_the_contributors_pages_stay_out_of_the_site(self) -> None:
        index = "[Why](design/a.md#b), [how](../CONTRIBUTING.md) and [what](../README.md)"
        files = {"README.md": "", "docs/README.md": index, "docs/design/a.md": "", "CONTRIBUTING.md": ""}
        written = self.folder({})
        Pages(self.folder(files), set(map(Path, files)), []).write(written)
        pages = {str(path.relative_to(written)): path.read_text() for path in written.rglob("*.md")}
        assert pages == {"README.md": "", "docs/README.md": f"{UNSEARCHED}Why, how and [what](../README.md)"}

    def test_broken_links_and_other_hosts_are_found(self) -> None:
        for tag, address, fault in [
            ("a href", "../#there", None),
            ("a href", "/index.html?q=1", None),
            ("a href", "https://example.com", None),
            ("a href", "index.html", "names no file"),
            ("a href", "crate::Steps", "names no file"),
            ("img src", "none.png", "names no file"),
            ("a href", "#there", "names no anchor"),
            ('a class="b" href', "../index.html#none", "names no anchor"),
            ("script src", "//example.com/a.js", "is loaded from another host"),
        ]:
            site = self.folder({"index.html": '<h1 id="there">', "docs/a.html": f'<{tag}="{address}">'})
            assert list(links.faults(site)) == ([f"docs/a.html: {address} {fault}"] if fault else [])
