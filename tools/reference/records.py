"""Records as Markdown: what each is, and a table of its fields."""

from network.describing import docstrings
from network.describing.records import Writer
from reference.markdown import anchor, code, table

WRITER = Writer(
    record=lambda cls: f"[{cls.__name__}](#{anchor(cls.__name__)})",
    code=code,
    packed="packed integers",
    patterns=True,
)


def section(record: type) -> list[str]:
    """Return a record's section."""
    rows = [(each.name, each.type, each.meaning, each.default) for each in WRITER.fields(record)]
    return [
        f"#### {record.__name__}",
        "",
        docstrings.parse(record).prose,
        "",
        *table(("field", "type", "meaning", ""), rows),
    ]
