"""Records as Markdown: what each is, and a table of its fields."""

from collections.abc import Iterator
from functools import cache
from typing import Any

from chaincode.installed import CONTRACTS
from network.describing import docstrings
from network.describing.records import Writer, reached_from
from reference.events import events_of
from reference.markdown import anchor, code, table


@cache
def all_records() -> list[type]:
    """Return the records that the installed contracts take, give and emit."""
    return reached_from(_kinds())


def _kinds() -> Iterator[Any]:
    for contract in CONTRACTS.values():
        for function in contract.functions.values():
            yield from filter(None, (function.argument, function.result))
        yield from (payload for _, payload in events_of(contract.name))


def _title(record: type) -> str:
    """Return a record's name, with its contract if another record has the same."""
    is_shared = sum(each.__name__ == record.__name__ for each in all_records()) > 1
    return f"{record.__name__} of {record.__module__.split('.')[1]}" if is_shared else record.__name__


WRITER = Writer(
    record=lambda cls: f"[{cls.__name__}](#{anchor(_title(cls))})",
    code=code,
    packed="packed integers",
    patterns=True,
)


def section(record: type) -> list[str]:
    """Return a record's section."""
    rows = [(each.name, each.type, each.meaning, each.default) for each in WRITER.fields(record)]
    return [
        f"#### {_title(record)}",
        "",
        docstrings.parse(record).prose,
        "",
        *table(("field", "type", "meaning", ""), rows),
    ]
