"""The pages of the commands: an index, and a page for each group, read from the command objects."""

from collections import Counter
from collections.abc import Iterator
from typing import Any, Final, TypeAlias

import typer

from reference.markdown import code, header, page, table
from wattloom.cli import HELP, LazyCommand, app
from wattloom.help import OTHER_COMMANDS, PanelGroup, explanation, paragraphs, spelling, usage

CONVENTIONS: Final = """\
Results go to stdout; errors, progress and the log go to stderr. Exit codes: 0 success; 1 a check failed (a
ledger that does not verify, findings of the linter, a missed target) or a server did not answer; 2 a mistake
in the command or its input. An option without a value is off unless you give it. `wattloom --version` prints
the versions of software and rules, `wattloom --install-completion` sets up completion for your shell."""

SOURCE: Final = "the command line's own objects"

SHARED_FROM: Final = 20
"""An option that at least this many commands have, with the same help text, is explained on the index."""

Row = tuple[str, str]
Command: TypeAlias = Any  # typer keeps click's types to itself


def command_pages() -> dict[str, str]:
    """Return the text of each page by its path, relative to `docs/reference`."""
    root: Command = typer.main.get_command(app)
    counted = Counter(row for command in _leaves(root) for row in _rows(command, "option"))
    shared = sorted(row for row, times in counted.items() if times >= SHARED_FROM)
    pages = {"commands.md": page(_main_page(root, shared))}
    for name, group in _commands(root).items():
        if isinstance(group, PanelGroup):
            lines = header(f"wattloom {name}", "\n\n".join(paragraphs(group.help)), source=SOURCE)
            lines += _group(f"wattloom {name}", group, shared, level=1)
            pages[f"commands/{name}.md"] = page(lines)
    return pages


def _main_page(root: Command, shared: list[Row]) -> Iterator[str]:
    yield from header("Commands", "\n\n".join([*paragraphs(HELP)[1:], CONVENTIONS]), source=SOURCE)
    commands = _commands(root)
    for title, names in root.by_panel().items():
        yield from (f"## {title}", "")
        yield from table(("command", "what it does"), [_top_row(name, commands[name]) for name in names])
        for name in names:
            if not isinstance(commands[name], PanelGroup):
                yield from _section(f"wattloom {name}", commands[name], shared, level=3, index="")
    yield from ("## Shared options", "", "Many commands take some of these options.", "")
    yield from table(("option", "meaning"), shared)


def _top_row(name: str, command: Command) -> Row:
    target = f"commands/{name}.md" if isinstance(command, PanelGroup) else f"#wattloom-{name}"
    return f"[`wattloom {name}`]({target})", paragraphs(command.help)[0]


def _commands(group: Command) -> dict[str, Command]:
    return {name: _loaded(group.commands[name]) for names in group.by_panel().values() for name in names}


def _leaves(command: Command) -> Iterator[Command]:
    if isinstance(command, PanelGroup):
        for subcommand in _commands(command).values():
            yield from _leaves(subcommand)
    else:
        yield command


def _loaded(command: Command) -> Command:
    return command.load() if isinstance(command, LazyCommand) else command


def _index(title: str, commands: dict[str, Command]) -> Iterator[str]:
    yield from table(
        (title, "what it does"),
        [
            (f"[`{name}`](#{name.replace(' ', '-')})", paragraphs(each.help)[0])
            for name, each in commands.items()
        ],
    )


def _section(name: str, command: Command, shared: list[Row], *, level: int, index: str) -> Iterator[str]:
    """Yield a command's section; `index` is the path from its page to the one with the shared options."""
    yield from (f"{'#' * level} {name}", "", "\n\n".join(paragraphs(command.help)), "")
    if isinstance(command, PanelGroup):
        yield from _group(name, command, shared, level=level)
        return
    yield from ("```text", usage(name, [each for each in command.params if not each.hidden]), "```", "")
    yield from table(("argument", "meaning"), _rows(command, "argument"))
    options = _rows(command, "option")
    yield from table(("option", "meaning"), [row for row in options if row not in shared])
    if names := [row[0] for row in options if row in shared]:
        yield from (f"[Shared options]({index}#shared-options): {', '.join(names)}.", "")


def _group(name: str, group: Command, shared: list[Row], *, level: int) -> Iterator[str]:
    commands = _commands(group)
    for title, names in group.by_panel().items():
        panel = {f"{name} {each}": commands[each] for each in names}
        yield from _index("command" if title == OTHER_COMMANDS else title, panel)
    for each, command in commands.items():
        yield from _section(f"{name} {each}", command, shared, level=level + 1, index="../commands.md")


def _rows(command: Command, kind: str) -> list[Row]:
    """Return the spelling and the help text of each argument, or of each option."""
    return [
        (code(spelling(each).replace("|", " / ")), explanation(each))
        for each in command.params
        if not each.hidden and each.param_type_name == kind
    ]
