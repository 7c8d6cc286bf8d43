"""The log: structured lines on stderr, and never local variables, which may be private.

structlog is imported with the first line: that takes as long as all else that a short command does.
"""

import sys
from contextlib import suppress
from typing import Any, TextIO, cast

_on_first_line = False


class Log:
    """`log.info("block made", height=7)`: structlog's methods, with its configuration at that moment."""

    def __getattr__(self, method: str) -> Any:  # noqa: ANN401 - structlog keeps its loggers' types open
        import structlog

        if _on_first_line and not structlog.is_configured():
            configure(as_sentences=True)
        return getattr(structlog.get_logger(), method)


log = Log()


class _Patient:
    """A stream that loses what it cannot write: a full disk must not end the thread that logs."""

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
    """Let a command tell people of its warnings in sentences, unless it is a server and calls `configure`."""
    global _on_first_line
    _on_first_line = True


def _sentence(_logger: object, _method: str, line: dict[str, Any]) -> str:
    """Return a line of the log as commands word their own warnings."""
    del line["timestamp"]
    parts = [line.pop("level"), line.pop("event"), line.pop("reason", "")]
    tracebacks = [line.pop(name) for name in ("exception", "traceback") if name in line]
    facts = ", ".join(f"{name} {value}" for name, value in line.items())
    told = ": ".join(map(str, filter(None, parts))) + (f" ({facts})" if facts else "")
    return "\n".join(["".join(each if each.isprintable() else "?" for each in told), *tracebacks])


def configure(level: str = "warning", *, as_sentences: bool = False) -> None:
    """Log from `level` on: lines for people on a terminal, JSON elsewhere; or sentences, without times."""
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
