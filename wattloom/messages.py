"""Messages for people: a sentence with its values, and an optional remedy.

Errors, warnings, health checks and notes use this one form. A terminal or a log prints it in English, with
the remedy as a command. A page translates the sentence before it fills in the values, and shows the remedy as
a link. A message can be pickled and encoded as JSON, so it can be stored or sent to another process.
"""

import errno
import re
import shlex
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Final

from wattloom.errors import WattloomError

SEPARATOR: Final = "; "
PLACEHOLDER: Final = re.compile(r"%\((\w+)\)s|%%")
_WITH_DETAIL: Final = "%(text)s (%(detail)s)"


@dataclass(slots=True, init=False)
class Remedy:
    """What the reader can do about a message.

    Attributes
    ----------
    sentence : an imperative without values, such as "change the connection limit"; it is the link's text
    command : the command that does it, quoted for a shell; or else the `place` in a file
    page : the endpoint of the portal's page that does it, such as `office.customer.show`
    arguments : the arguments of that page's URL
    """

    sentence: str
    command: str
    page: str
    arguments: dict[str, str]

    def __init__(
        self,
        sentence: str,
        /,
        *,
        command: Sequence[object] = (),
        place: str = "",
        page: str = "",
        arguments: Mapping[str, str] | None = None,
    ) -> None:
        self.sentence = sentence
        self.command = shlex.join(map(str, command)) or place
        self.page = page
        self.arguments = dict(arguments or {})

    def __str__(self) -> str:
        return f"{self.sentence}: {self.command}" if self.command else self.sentence


@dataclass(slots=True, init=False)
class Message:
    """An English sentence with placeholders such as `%(home)s`, and their values.

    The sentence must be a literal, because it is the key of its translations. A value may be a day, which a
    page formats in its language, or another message or an error, which is translated in turn. Any other value
    is shown as text.
    """

    sentence: str
    values: dict[str, str]
    days: dict[str, date]
    parts: dict[str, "Message"]
    remedy: Remedy | None

    def __init__(self, sentence: str, /, *, remedy: Remedy | None = None, **values: object) -> None:
        self.sentence = sentence
        self.remedy = remedy
        self.values = {}
        self.days = {}
        self.parts = {}
        for name, value in values.items():
            if isinstance(value, Message | BaseException):
                self.parts[name] = message_of(value)
            elif isinstance(value, date) and not isinstance(value, datetime):
                self.days[name] = value
            else:
                self.values[name] = str(value)

    def fill(
        self, sentence: str, say_day: Callable[[date], str], say_part: Callable[["Message"], str]
    ) -> str:
        """Fill the values into `sentence`, which is this message's sentence or its translation."""
        days = {name: say_day(day) for name, day in self.days.items()}
        parts = {name: say_part(part) for name, part in self.parts.items()}
        values = self.values | days | parts
        if not values:
            return sentence
        # The operator `%` would raise an error for a damaged message from a file or another process.
        return PLACEHOLDER.sub(lambda found: values.get(found[1], found[0]) if found[1] else "%", sentence)

    def remedies(self) -> list[Remedy]:
        """Return the remedies of the message's parts, and then its own."""
        found = [remedy for part in self.parts.values() for remedy in part.remedies()]
        return [*found, self.remedy] if self.remedy else found

    def __str__(self) -> str:
        text = self.fill(self.sentence, date.isoformat, str)
        return f"{text}{SEPARATOR}{self.remedy}" if self.remedy else text

    def __bool__(self) -> bool:
        return bool(self.sentence)


Text = Message | str
"""A message, or a finished text: a name, what somebody has typed, or a note of an earlier release."""


class TranslatedError(WattloomError):
    """An error that a page can show in its language.

    Raise it with the arguments of a `Message`: a literal sentence, its values and an optional remedy.
    Like any exception, it also takes other arguments or none, such as a message that was built elsewhere.
    """

    def __init__(self, *arguments: object, remedy: Remedy | None = None, **values: object) -> None:
        if len(arguments) == 1 and isinstance(arguments[0], str):
            arguments = (Message(arguments[0], remedy=remedy, **values),)
        elif remedy or values:
            raise TypeError("only a sentence takes values and a remedy")
        super().__init__(*arguments)


SYSTEM_ERRORS: Final = {
    errno.EACCES: Message("Permission denied"),
    errno.EADDRINUSE: Message("Address already in use"),
    errno.ECONNREFUSED: Message("Connection refused"),
    errno.ECONNRESET: Message("Connection reset by peer"),
    errno.EDQUOT: Message("Disk quota exceeded"),
    errno.EEXIST: Message("File exists"),
    errno.EFBIG: Message("File too large"),
    errno.EHOSTUNREACH: Message("No route to host"),
    errno.EIO: Message("Input/output error"),
    errno.EISDIR: Message("Is a directory"),
    errno.EMFILE: Message("Too many open files"),
    errno.ENAMETOOLONG: Message("File name too long"),
    errno.ENETUNREACH: Message("Network is unreachable"),
    errno.ENOENT: Message("No such file or directory"),
    errno.ENOSPC: Message("No space left on device"),
    errno.ENOTDIR: Message("Not a directory"),
    errno.EPERM: Message("Operation not permitted"),
    errno.EPIPE: Message("Broken pipe"),
    errno.EROFS: Message("Read-only file system"),
}
"""The common errors of the operating system, in the words for which operators search."""


def raised_message(error: BaseException) -> Message | None:
    """Return the message that an error was raised with; None if it was raised with a finished text."""
    first = error.args[0] if error.args else None
    return first if isinstance(first, Message) else None


def system_reason(error: OSError) -> Message:
    """Return why a file or a connection has failed, without the error's number or the file's name."""
    if own := raised_message(error):
        return own
    if isinstance(error, socket.gaierror):
        return Message("the host name is unknown")
    if isinstance(error, TimeoutError):
        return Message("timed out")
    is_from_system = type(error).__module__ == "builtins"  # libraries such as ssl have numbers of their own
    if is_from_system and error.errno in SYSTEM_ERRORS:
        return SYSTEM_ERRORS[error.errno]
    return Message(error.strerror or str(error))


def message_of(source: Text | BaseException) -> Message:
    """Return an error's message. A finished text becomes a message without values."""
    if isinstance(source, Message):
        return source
    if isinstance(source, BaseException) and (raised := raised_message(source)):
        return raised
    if isinstance(source, OSError):
        reason = system_reason(source)
        return prefixed(source.filename, reason) if source.filename else reason
    return Message(str(source))


def joined(items: Iterable[object], separator: str = ", ") -> Message:
    """Join names, days or messages, each of which a page then shows in its language."""
    values: dict[str, Any] = {str(number): item for number, item in enumerate(items)}
    return Message(separator.join(f"%({name})s" for name in values), **values)


def join_messages(texts: Iterable[Text]) -> Text:
    """Join the texts that are not empty with semicolons. If none is a message, neither is the result."""
    parts = [text for text in texts if text]
    if not any(isinstance(part, Message) for part in parts):
        return SEPARATOR.join(map(str, parts))
    return joined(map(message_of, parts), SEPARATOR)


def prefixed(subject: object, text: Text | BaseException) -> Message:
    """Put what a text is about, such as a day or a file, before it."""
    return Message("%(subject)s: %(text)s", subject=subject, text=text)


def with_detail(text: Text, detail: object) -> Message:
    """Add a library's or a verifier's own words, which terminals, logs and JSON show, and pages leave out."""
    if not str(detail):
        return message_of(text)
    return Message(_WITH_DETAIL, text=message_of(text), detail=str(detail))


def without_detail(message: Message) -> Message:
    """Return what `with_detail` has added a detail to, or else the message itself."""
    return message.parts.get("text", message) if message.sentence == _WITH_DETAIL else message


def messages_in(text: Text) -> Iterator[Message]:
    """Yield a message, and all messages that are values of it, at any depth."""
    if isinstance(text, Message):
        yield text
        for part in text.parts.values():
            yield from messages_in(part)


def with_values(message: Message, change: Callable[[str], str]) -> Message:
    """Return a copy of a message with each value changed, also in its parts; a finished text is one value."""
    changed = copy(message)
    if not (message.values or message.days or message.parts):
        changed.sentence = change(message.sentence)
    changed.values = {name: change(value) for name, value in message.values.items()}
    changed.parts = {name: with_values(part, change) for name, part in message.parts.items()}
    return changed


def figure(value: float | Decimal, spec: str) -> Text:
    """Format a number by a spec such as ",.0f", so that a page shows its own language's separators."""
    return _with_separators(format(value, spec))


def _with_separators(digits: str) -> Text:
    if "." in digits:
        whole, _, fraction = digits.partition(".")
        return Message("%(whole)s.%(fraction)s", whole=_with_separators(whole), fraction=fraction)
    if "," in digits:
        thousands, _, units = digits.rpartition(",")
        return Message("%(thousands)s,%(units)s", thousands=_with_separators(thousands), units=units)
    return digits


def day_and_time(at: datetime) -> Message:
    """Return a time to the minute, such as 2026-05-04 08:00."""
    return Message("%(day)s %(time)s", day=at.date(), time=f"{at:%H:%M}")


def day_time_and_zone(at: datetime) -> Message:
    """Return a time for readers in several time zones, such as 2026-05-04 08:00 CEST."""
    return joined([day_and_time(at), at.tzname()], " ")


def year_and_month(day: date) -> Message:
    """Return the month of a day, such as 2026-05."""
    return Message("%(year)s-%(month)s", year=f"{day:%Y}", month=f"{day:%m}")
