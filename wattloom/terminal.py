"""Output of all commands: results go to stdout; notes, progress and errors go to stderr.

Every command imports this module, so it imports rich only where something is drawn.
"""

import errno
import json
import re
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, NoReturn, Protocol

import typer
from typer.core import TyperCommand

from wattloom.errors import WattloomError
from wattloom.help import PanelGroup, Panels, print_help

if TYPE_CHECKING:
    from rich.console import Console, RenderableType
    from rich.progress import Progress, TaskID

    from wattloom import messages

AsJson = Annotated[bool, typer.Option("--json", help="Print JSON instead of text.")]

BEYOND_CALENDAR = re.compile(r"date value out of range|year (-?\d+ is out of range|must be in 1\.\.9999)")
"""Matches the messages that `datetime` raises for a year out of range. It has no exception type for this
error.
"""

MARK_WITHIN_BYTES = 2_048

EXTRAS = {
    **dict.fromkeys(("dask", "distributed", "tornado"), "cluster"),
    **dict.fromkeys(("alembic", "pkcs11", "psycopg", "pymerkle", "sqlalchemy"), "identity"),
    **dict.fromkeys(("gevent", "hdrh", "locust", "psutil", "requests"), "loadtest"),
    **dict.fromkeys(("a2wsgi", "flask", "uvicorn", "webauthn", "werkzeug", "zxcvbn"), "portal"),
    **dict.fromkeys(
        (
            "babel",
            "clarabel",
            "cvxpy",
            "dateutil",
            "fontTools",
            "fpdf",
            "loky",
            "matplotlib",
            "numba",
            "numpy",
            "openpyxl",
            "paho",
            "piqp",
            "pydifact",
            "python_calamine",
            "scipy",
            "segno",
            "sepaxml",
            "stdnum",
            "text_unidecode",
            "uharfbuzz",
            "websocket",
            "xmlschema",
        ),
        "market",
    ),
}
"""Packages that only some commands need, and the extra of `wattloom` that installs each."""

MAX_PORT = 65_535

NUMBER = re.compile(r"-?[0-9]*(\.[0-9]+)?")
"""What stands in a column of numbers; also nothing, or a dash in its place."""

CONTROLS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
"""The terminal control characters, except tab and line feed."""

QUIET_INTERVALS = 4

WIDTH = 100_000
"""Columns where output is no terminal: whatever a row takes, because programs look for whole names."""


class FilledCommand(TyperCommand):
    """A command that refuses empty values, such as those of shell variables that are not set."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 - typer keeps click's types to itself
        """Parse the arguments; end the command if one is empty."""
        for before, given in zip(["", *args], args, strict=False):
            name, equals, value = given.partition("=") if given.startswith("--") else (before, "=", given)
            if equals and not value:
                place = name if name.startswith("-") else "an argument"
                fail(f"{place}: is empty; write a value, or leave it out")
        return super().parse_args(ctx, args)

    def format_help(self, ctx: Any, formatter: Any) -> None:  # noqa: ANN401, ARG002 - as above
        """Print the help."""
        print_help(ctx)


class Commands(typer.Typer):
    """A group of commands, or a single one, that print each foreseen error as one line.

    A large group names its commands in `panels`, which its help shows in this order.
    """

    def __init__(
        self,
        name: str | None = None,
        *,
        help: str | None = None,  # noqa: A002 - typer's name
        panels: Panels | None = None,
    ) -> None:
        super().__init__(
            name=name,
            cls=type("Group", (PanelGroup,), {"panels": panels or {}}),  # typer takes a class, not an object
            help=help,
            no_args_is_help=True,
            add_completion=False,
            pretty_exceptions_show_locals=False,
        )

    def command(self, name: str | None = None, **options: Any) -> Callable[[Any], Any]:  # noqa: ANN401 - as in typer
        """Register a function as a command."""
        register = super().command(name, cls=FilledCommand, **options)

        def add(function: Callable[..., None]) -> Callable[..., None]:
            register(print_errors()(function))
            return function

        return add


@contextmanager
def print_errors() -> Iterator[None]:
    """Print a foreseen error as one line, and end the command."""
    try:
        yield
    except WattloomError as error:
        fail(str(error), exit_code=error.exit_code)
    except ModuleNotFoundError as error:
        package = (error.name or "").partition(".")[0]
        if package not in EXTRAS:
            raise
        fail(f"{package} is not installed; run: pip install 'wattloom[{EXTRAS[package]}]'")
    except OSError as error:
        if error.errno == errno.EPIPE:  # the reader of our output has gone, as `head` does
            raise
        what = error.strerror or str(error)
        fail(f"{error.filename}: {what}" if error.filename else what)
    except UnicodeEncodeError as error:
        if (sys.stdout.encoding or "utf-8").lower() == "utf-8":  # then the terminal is not the cause
            raise
        lacking = error.object[error.start]
        fail(f"this terminal's encoding has no {lacking!a}; set PYTHONIOENCODING=utf-8", exit_code=1)
    except Exception as error:
        if isinstance(error, OverflowError | ValueError) and BEYOND_CALENDAR.match(str(error)):
            fail("a day is too near the year 1 or the year 9999; check the year")
        # Not imported here, because it is slow to import and may not be installed.
        sql = sys.modules.get("sqlalchemy.exc")
        if sql is not None and isinstance(error, sql.OperationalError | sql.InternalError):
            reason = str(error.orig).strip().partition("\n")[0]
            fail(f"a database fails: {reason}; repeat the command when it works again", exit_code=1)
        raise


def harmless(text: object) -> str:
    """Replace control characters with `?`, so that a user's text cannot hide or overwrite other output."""
    return CONTROLS.sub("?", str(text))


def fail(sentence: "messages.Text", *, exit_code: int = 2) -> NoReturn:
    """Print an error and end the command; the exit code is 2 for a user's mistake, else 1."""
    typer.secho("error", err=True, nl=False, fg="red", bold=True)
    typer.echo(f": {harmless(sentence)}", err=True)
    raise typer.Exit(exit_code)


def require_file(option: str, path: Path) -> None:
    """End the command before its work unless a file can be written at `path`, whose folder is made."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        is_new = not path.exists()
        path.open("a").close()
        if is_new:
            path.unlink()
    except OSError as error:
        fail(f"{option} {path}: cannot be written ({error.strerror}); name another file")


def require_replaceable(option: str, path: Path, *, mark: str, beside: Iterable[Path] = ()) -> None:
    """Like `require_file`, but also end the command if it would overwrite a file that it has not written.

    Parameters
    ----------
    mark : a regular expression that matches near the beginning of the command's earlier output
    beside : further files of the output, which count as the command's own only if `path` does
    """
    require_file(option, path)
    if path.is_file():
        with path.open("rb") as earlier:
            if re.search(mark.encode(), earlier.read(MARK_WITHIN_BYTES)):
                return
    for each in (path, *beside):
        if each.is_file() and each.stat().st_size:
            fail(f"{each}: exists already, and would be lost; move it away, or choose another {option}")


def require_report(option: str, page: Path, *beside: Path) -> None:
    """End the command unless an HTML report can be written that replaces nothing but an earlier report."""
    require_replaceable(option, page, mark=" · Wattloom</title>", beside=beside)


def require_figures(option: str, path: Path) -> None:
    """End the command unless results can be written as JSON, at most in place of other indented JSON."""
    require_replaceable(option, path, mark=r"\A[{\[]\n  ")


def require_folder(option: str, path: Path, *, new: bool = False) -> None:
    """End the command before its work unless files can be written into `path`, which is made."""
    import tempfile

    try:
        path.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=path):
            pass
    except OSError as error:
        fail(f"{option} {path}: cannot hold files ({error.strerror}); name another folder")
    if new and any(path.iterdir()):
        fail(f"{option} {path}: is not empty; name a new folder")


def is_address(text: str) -> bool:
    """Tell whether a text is host:port."""
    host, _, port = text.rpartition(":")
    return bool(host) and port.isdecimal() and 0 < int(port) <= MAX_PORT


def host_and_port(text: str) -> str:
    """Return an option's address; raise `typer.BadParameter` unless it is host:port."""
    if not is_address(text):
        raise typer.BadParameter(f"{text!r} is not an address; write host:port")
    return text


def whole_numbers(option: str, text: str, *, low: int, high: int) -> list[int]:
    """Return the numbers in an option's list such as `10,100`, ascending. May raise `typer.BadParameter`."""
    if not re.fullmatch(r"\d{1,5}(,\d{1,5})*", text):
        raise typer.BadParameter(f"{text}: write whole numbers, such as 10,50", param_hint=option)
    found = sorted({int(number) for number in text.split(",")})
    for number in found:
        if not low <= number <= high:
            raise typer.BadParameter(f"{number}: choose from {low} to {high}", param_hint=option)
    return found


def warn(sentence: "messages.Text") -> None:
    """Print a warning."""
    typer.secho("warning", err=True, nl=False, fg="yellow", bold=True)
    typer.echo(f": {harmless(sentence)}", err=True)


def tell(sentence: "messages.Text") -> None:
    """Print a note or a step of the work."""
    typer.secho(harmless(sentence), err=True, dim=True)


def show(drawing: "RenderableType") -> None:
    """Print a table of rich, or another drawing."""
    _console().print(drawing)


def show_table(columns: Sequence[str], rows: Iterable[Sequence[object]], *, title: str | None = None) -> None:
    """Print rows as a table, whose cells are broken where a terminal is narrow, and never cut.

    Columns of numbers are aligned to the right. Brackets in a cell are no markup.
    """
    from rich.box import SIMPLE
    from rich.table import Column, Table
    from rich.text import Text

    texts = [[harmless(cell) for cell in row] for row in rows]
    sides: list[Literal["left", "right"]] = [
        "right" if all(map(NUMBER.fullmatch, cells)) else "left" for cells in zip(*texts, strict=True)
    ] or ["left"] * len(columns)
    headers = [Column(name, overflow="fold", justify=side) for name, side in zip(columns, sides, strict=True)]
    table = Table(*headers, title=title, box=SIMPLE)
    for row in texts:
        table.add_row(*map(Text, row))
    show(table)


def show_json(value: object) -> None:
    """Print records, or lists and mappings of them, as JSON."""
    import msgspec  # most commands print none

    typer.echo(msgspec.json.format(msgspec.json.encode(value)).decode())


def show_facts(facts: Mapping[str, object], *, as_json: bool) -> None:
    """Print names and values, a line each, or one JSON object."""
    if as_json:
        typer.echo(json.dumps(facts, indent=2))
        return
    for name, value in facts.items():
        typer.echo(f"{name.replace('_', ' '):>13}  {harmless(value)}")


class Check(Protocol):
    """A condition that must hold after a day."""

    @property
    def name(self) -> str: ...  # noqa: D102 - the class says it
    @property
    def holds(self) -> bool: ...  # noqa: D102
    @property
    def detail(self) -> str: ...  # noqa: D102


def show_checks(checks: Iterable[Check]) -> None:
    """Print a line for each check: whether it holds, and its figures."""
    for check in checks:
        typer.secho("holds" if check.holds else "FAILS", nl=False, fg="green" if check.holds else "red")
        typer.echo(f"  {check.name}: {check.detail}")


@dataclass(slots=True)
class ProgressLine:
    """One line that changes with each step; without a terminal, a line for each step that matters."""

    _bar: "Progress"
    _task: "TaskID"
    _step: str = "starting"
    _printed_step: str = ""
    _printing: threading.Lock = field(default_factory=threading.Lock)

    def begin(self, step: str) -> None:
        """Show a step, and also print it as a line if the output is not a terminal."""
        with self._printing:
            self.show(step)
            self._printed_step = step
            if not sys.stderr.isatty():
                typer.echo(step, err=True)

    def show(self, step: str) -> None:
        """Show a step on a terminal only."""
        from rich.markup import escape

        self._bar.update(self._task, description=escape(step))
        self._step = step

    @contextmanager
    def repeating(self, every_s: float) -> Iterator[None]:
        """Without a terminal, print the present step at an interval, if it has changed.

        During a long step, every `QUIET_INTERVALS` intervals a line gives the time that has passed.
        """
        ended = threading.Event()
        began_s = time.monotonic()

        def repeat() -> None:
            quiet = 0
            while not sys.stderr.isatty() and not ended.wait(every_s):
                quiet += 1
                if self._print_new_step():
                    quiet = 0
                elif quiet % QUIET_INTERVALS == 0:
                    typer.echo(f"still working after {time.monotonic() - began_s:.0f} s", err=True)

        thread = threading.Thread(target=repeat, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def _print_new_step(self) -> bool:
        """Print the present step unless it was the last one printed; tell whether it was new."""
        with self._printing:
            if self._step == self._printed_step:
                return False
            self._printed_step = self._step
            typer.echo(self._printed_step, err=True)
            return True


@contextmanager
def show_progress() -> Iterator[ProgressLine]:
    """Show steps for as long as the context lasts."""
    from rich.progress import Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

    columns = (SpinnerColumn(), TextColumn("{task.description}"), TimeElapsedColumn())
    with Progress(
        *columns, console=_console(stderr=True), transient=True, disable=not sys.stderr.isatty()
    ) as bar:
        yield ProgressLine(bar, bar.add_task("starting", total=None))


@contextmanager
def progress_of(subject: str) -> Iterator[Callable[[str], None]]:
    """Show the steps of one subject; without a terminal, only the subject."""
    with show_progress() as shown:
        shown.begin(subject)
        yield lambda step: shown.show(f"{subject}: {step}")


def _console(*, stderr: bool = False) -> "Console":
    from rich.console import Console

    stream = sys.stderr if stderr else sys.stdout
    return Console(stderr=stderr, width=None if stream.isatty() else WIDTH)
