"""Formats command help in panels that fit 80 columns; the command reference uses the same text.

Typer puts name, type, range and help side by side, which leaves the help a third of the line. Here the help
stands below its option. It says what the option is, its unit and an example; range and default are added.
Where the default is not a value, the help itself ends with "Default: ...".
"""

import inspect
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar, Final, TypeAlias

from typer.core import TyperArgument, TyperGroup, TyperOption

if TYPE_CHECKING:
    from rich.console import RenderableType

Parameter: TypeAlias = TyperArgument | TyperOption
Panels: TypeAlias = Mapping[str, Sequence[str]]
"""Title of each panel, and the names of its commands, in the order in which they are shown."""

OTHER_COMMANDS: Final = "Commands"
"""Title of the commands that no panel names."""

TYPE_NAMES: Final = {"int": "INTEGER", "float": "NUMBER", "str": "TEXT", "datetime": "TIME"}
MAX_COLUMNS: Final = 100
UNBOUNDED: Final = 2**53
"""Range limits this large only protect a number's encoding, so the help does not show them."""


class PanelGroup(TyperGroup):
    """A group whose help lists its commands in panels."""

    panels: ClassVar[Panels] = {}

    def by_panel(self) -> dict[str, list[str]]:
        """Return the names of the visible commands under the title of their panel."""
        visible = [name for name, command in self.commands.items() if not command.hidden]
        placed = {name for names in self.panels.values() for name in names}
        found = {title: [name for name in names if name in visible] for title, names in self.panels.items()}
        found[OTHER_COMMANDS] = [name for name in visible if name not in placed]
        return {title: names for title, names in found.items() if names}

    def format_help(self, ctx: Any, formatter: Any) -> None:  # noqa: ANN401, ARG002 - typer keeps click's types
        """Print the help."""
        tables = {
            title: [(name, paragraphs(self.commands[name].help)[0]) for name in names]
            for title, names in self.by_panel().items()
        }
        print_help(ctx, tables)


def paragraphs(text: str | None) -> list[str]:
    """Return the paragraphs of a help text, each on one line; the first is the summary."""
    return [" ".join(each.split()) for each in inspect.cleandoc(text or "").split("\n\n")]


def usage(name: str, parameters: Iterable[Parameter]) -> str:
    """Return a command's usage line, such as `wattloom market serve [OPTIONS] FOLDER`."""
    words = [name, "[OPTIONS]"]
    for parameter in parameters:
        if isinstance(parameter, TyperArgument):
            word = spelling(parameter) + ("..." if parameter.nargs == -1 else "")
            words.append(word if parameter.required else f"[{word}]")
    return " ".join(words)


def spelling(parameter: Parameter) -> str:
    """Return an argument's name, or an option's flags with its kind of value, such as `--days INTEGER`."""
    if isinstance(parameter, TyperArgument):
        return (parameter.metavar or (parameter.name or "").upper()).removesuffix("...")
    flags = ", ".join([*parameter.opts, *parameter.secondary_opts])
    if parameter.is_flag:
        return flags
    kind = parameter.type.name.removesuffix(" range")
    choices = "|".join(getattr(parameter.type, "choices", ()))
    return f"{flags} {parameter.metavar or choices or TYPE_NAMES.get(kind, kind.upper())}"


def explanation(parameter: Parameter) -> str:
    """Return a parameter's help, followed by what its declaration says: range, variable and default."""
    meaning, marker, default = (parameter.help or "").partition(" Default: ")
    return " ".join(
        [meaning, *_constraints(parameter), marker.lstrip() + default or _default(parameter)]
    ).strip()


def _constraints(parameter: Parameter) -> Iterator[str]:
    low, high = (getattr(parameter.type, end, None) for end in ("min", "max"))
    if low is not None and low > -UNBOUNDED:
        yield f"Range: {low} to {high}." if high is not None and high < UNBOUNDED else f"At least {low}."
    if parameter.multiple:
        yield "May be repeated."
    if parameter.envvar:
        yield f"Environment variable: {parameter.envvar}."


def _default(parameter: Parameter) -> str:
    if parameter.required:
        return "Required."
    if parameter.default in (None, "") or isinstance(parameter.default, bool):
        return ""
    return f"Default: {getattr(parameter.default, 'value', parameter.default)}."


def print_help(ctx: Any, commands: Mapping[str, Sequence[tuple[str, str]]] | None = None) -> None:  # noqa: ANN401
    """Print the help of a context's command; `commands` has a group's names and summaries by panel."""
    from rich.console import Console
    from rich.padding import Padding
    from rich.panel import Panel
    from rich.text import Text

    parameters = [each for each in ctx.command.get_params(ctx) if not each.hidden]
    line = usage(ctx.command_path, parameters) + (" COMMAND [ARGS]..." if commands else "")
    console = Console()
    console.width = min(console.width, MAX_COLUMNS)
    console.print(Padding(Text(f"Usage: {line}", style="bold"), (1, 1), expand=False))
    for paragraph in paragraphs(ctx.command.help):
        console.print(Padding(Text(paragraph), (0, 1, 1, 1), expand=False))
    for title, content in (*_command_panels(commands or {}), *_parameter_panels(parameters)):
        console.print(
            Panel(content, title=Text(title, style="bold not dim"), title_align="left", border_style="dim")
        )


def _command_panels(
    commands: Mapping[str, Sequence[tuple[str, str]]],
) -> Iterator[tuple[str, "RenderableType"]]:
    from rich.table import Column, Table
    from rich.text import Text

    width = max((len(name) for rows in commands.values() for name, _ in rows), default=0)
    for title, rows in commands.items():
        table = Table.grid(Column(style="bold cyan", width=width + 2), Column(overflow="fold"))
        for row in rows:
            table.add_row(*map(Text, row))
        yield title, table


def _parameter_panels(parameters: Iterable[Parameter]) -> Iterator[tuple[str, "RenderableType"]]:
    from rich.console import Group
    from rich.padding import Padding
    from rich.text import Text

    panels: dict[str, list[RenderableType]] = {"Arguments": [], "Options": []}
    for parameter in parameters:
        title = parameter.rich_help_panel or (
            "Arguments" if isinstance(parameter, TyperArgument) else "Options"
        )
        entries = panels.setdefault(title, [])
        entries.append(Text(spelling(parameter), style="bold cyan"))
        entries.append(Padding.indent(Text(explanation(parameter)), 4))
    yield from ((title, Group(*entries)) for title, entries in panels.items() if entries)
