"""MkDocs hooks that let one text serve the repository's readers and the site (`mkdocs.yml`)."""

import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parent.parent

ROOT_PAGES = ("CHANGELOG.md", "CONTRIBUTING.md")
"""Pages that stand beside `docs/` in the repository, and at the top of the site."""

FENCED = re.compile(r"(^ *```.*?^ *```$)", re.MULTILINE | re.DOTALL)
ITEM = re.compile(r"(?:[*-]|\d+\.) ")
LINK_TO_ROOT = re.compile(rf"\]\(\.\./((?:\.\./)*(?:{'|'.join(ROOT_PAGES)}))")

SEARCH_BOOST = {
    "how-to/": 3,
    "explanation/": 2,
    "CHANGELOG.md": 0.3,
    "reference/functions/": 0.3,
}
"""Weight of pages in the search, by the start of their path: guides come before generated lists."""

CONTRIBUTOR_PAGES = (
    "CONTRIBUTING.md",
    "design.md",
    "decisions/",
    "ledger-internals.md",
    "market-internals.md",
)
"""The start of the path of each page that the search leaves out, because it is not meant for users."""


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the pages of the repository's root."""
    for name in ROOT_PAGES:
        text = (ROOT / name).read_text("utf-8").replace("](docs/", "](")
        files.append(File.generated(config, name, content=text))
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Weigh a page for the search or exclude it, and return its text as Python-Markdown needs it."""
    for start, boost in SEARCH_BOOST.items():
        if page.file.src_uri.startswith(start):
            page.meta["search"] = {"boost": boost}
    if page.file.src_uri.startswith(CONTRIBUTOR_PAGES):
        page.meta["search"] = {"exclude": True}
    return for_site(markdown)


def for_site(markdown: str) -> str:
    """Translate GitHub's Markdown: titles of blocks, lists right below a line, links to the root."""
    parts = FENCED.split(markdown)
    parts[1::2] = [_titled(block) for block in parts[1::2]]
    parts[::2] = [LINK_TO_ROOT.sub(r"](\1", _set_apart(text)) for text in parts[::2]]
    return "".join(parts)


def _titled(block: str) -> str:
    """Name the file that a block is saved as; say that an `output` block is an excerpt."""
    block = re.sub(r"\A```output", '```text title="The output includes"', block)
    return re.sub(r"\A(```\w+) file=(\S+)", r'\1 title="\2"', block)


def _set_apart(text: str) -> str:
    """Put an empty line before each list and table that follows another kind of line."""
    lines, inside = [], "nothing"
    for line in text.split("\n"):
        if not line.strip():
            kind = "nothing"
        elif ITEM.match(line):
            kind = "list"
        elif line.startswith("|"):
            kind = "table"
        else:
            kind = "list" if inside == "list" and not line.startswith("#") else "text"
        if kind in ("list", "table") and inside not in (kind, "nothing"):
            lines.append("")
        lines.append(line)
        inside = kind
    return "\n".join(lines)
