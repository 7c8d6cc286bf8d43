"""Records as Markdown: what each is, and a table of its fields."""

import posixpath
from collections.abc import Iterator
from functools import cache
from typing import Any, Final

from chaincode.installed import CONTRACTS
from network.describing import docstrings
from network.describing.records import Writer, reached_from
from reference.events import events_of
from reference.markdown import anchor, code, table

INDEX: Final = "contracts.md"
"""The page that lists the contracts. Like all paths here, it is relative to `docs/reference`."""


def page_of(contract: str) -> str:
    """Return the path of a contract's page."""
    return f"functions/{contract}.md"


@cache
def records_on(path: str) -> list[type]:
    """Return the records that a page describes: a contract's own, or on the index those of no contract."""
    return [each for each in reached_from(_kinds()) if _place(each) == path]


def _kinds() -> Iterator[Any]:
    for contract in CONTRACTS.values():
        for function in contract.functions.values():
            yield from filter(None, (function.argument, function.result))
        yield from (payload for _, payload in events_of(contract.name))


def _place(record: type) -> str:
    package = record.__module__.split(".")[1]
    return page_of(package) if package in CONTRACTS else INDEX


def _title(record: type) -> str:
    """Return a record's name, with its module if another record on its page has the same."""
    is_shared = sum(each.__name__ == record.__name__ for each in records_on(_place(record))) > 1
    return f"{record.__name__} of {record.__module__.split('.')[-1]}" if is_shared else record.__name__


def writer_for(path: str) -> Writer:
    """Return a writer whose names of records are links that work on the page `path`."""

    def link(record: type) -> str:
        place = _place(record)
        target = "" if place == path else posixpath.relpath(place, posixpath.dirname(path) or ".")
        return f"[{record.__name__}]({target}#{anchor(_title(record))})"

    return Writer(record=link, code=code, packed="packed integers", patterns=True)


def records_section(path: str, title: str) -> Iterator[str]:
    """Yield the section that describes the records of the page `path`."""
    writer = writer_for(path)
    yield from (f"## {title}", "")
    for record in records_on(path):
        rows = [(each.name, each.type, each.meaning, each.default) for each in writer.fields(record)]
        yield from (f"### {_title(record)}", "", docstrings.parse(record).prose, "")
        yield from table(("field", "type", "meaning", ""), rows)
