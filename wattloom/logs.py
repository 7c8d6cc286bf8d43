"""Structured logging to stderr. Local variables are never logged, as they may be private.

structlog is imported with the first line: that takes as long as all else that a short command does.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, TextIO, cast

from wattloom.messages import Message

_on_first_line = False
_printed: set[str] | None = None


class Log:
    """A proxy for structlog's logger that imports it on first use: `log.info("block made", height=7)`."""

    def __getattr__(self, method: str) -> Any:  # noqa: ANN401 - structlog keeps its loggers' types open
        import structlog

        if _on_first_line and not structlog.is_configured():
            configure(as_sentences=True)
        write = getattr(structlog.get_logger(), method)

        def write_plain(*arguments: object, **facts: object) -> None:
            write(*map(_plain, arguments), **{name: _plain(fact) for name, fact in facts.items()})

        return write_plain


log = Log()


def _plain(value: object) -> object:
    return str(value) if isinstance(value, Message) else value


class _Patient:
    """A stream wrapper that ignores write errors, so that a full disk cannot end a thread that logs."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        with suppress(OSError):
            self._stream.write(text)
        return len(text)

    def flush(self) -> None:
        with suppress(OSError):
            self._stream.flush()


def configure_on_first_line() -> None:
    """Make the log print plain sentences from its first use on, unless `configure` was called."""
    global _on_first_line
    _on_first_line = True


@contextmanager
def logging_each_sentence_once() -> Iterator[None]:
    """Drop repeated entries from a log of plain sentences while the context lasts."""
    global _printed
    _printed = set()
    try:
        yield
    finally:
        _printed = None


def _sentence(_logger: object, _method: str, line: dict[str, Any]) -> str:
    """Format a log entry as a plain sentence, in the style of a command's own warnings."""
    del line["timestamp"]
    parts = [line.pop("level"), line.pop("event"), line.pop("reason", "")]
    tracebacks = [line.pop(name) for name in ("exception", "traceback") if name in line]
    facts = ", ".join(f"{name} {value}" for name, value in line.items())
    told = ": ".join(map(str, filter(None, parts))) + (f" ({facts})" if facts else "")
    if (printed := _printed) is not None:
        if told in printed:
            from structlog import DropEvent

            raise DropEvent
        printed.add(told)
    return "\n".join(["".join(each if each.isprintable() else "?" for each in told), *tracebacks])


def configure(level: str = "warning", *, as_sentences: bool = False) -> None:
    """Log from `level` up: readable lines on a terminal, JSON elsewhere, or plain sentences if asked."""
    import structlog

    finish: list[Any] = [structlog.processors.format_exc_info, structlog.processors.JSONRenderer()]
    if as_sentences:
        finish = [structlog.processors.format_exc_info, _sentence]
    elif sys.stderr.isatty():
        finish = [structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)]
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            *finish,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=structlog.PrintLoggerFactory(cast("TextIO", _Patient(sys.stderr))),
    )
