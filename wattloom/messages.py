"""Messages for people: a sentence with its values, and an optional remedy.

Errors, warnings, health checks and notes use this one form. A terminal or a log prints it in English, with
the remedy as a command. A page translates the sentence before it fills in the values, and shows the remedy as
a link. A message can be pickled and encoded as JSON, so it can be stored or sent to another process.
"""

import shlex
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Final

SEPARATOR: Final = "; "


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
        return sentence % values if values else sentence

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
"""A message, or a finished English text."""


def raised_message(error: BaseException) -> Message | None:
    """Return the message that an error was raised with; None if it was raised with a finished text."""
    first = error.args[0] if error.args else None
    return first if isinstance(first, Message) else None


def message_of(source: Text | BaseException) -> Message:
    """Return an error's message. A finished text becomes a message without values."""
    if isinstance(source, Message):
        return source
    raised = raised_message(source) if isinstance(source, BaseException) else None
    return raised or Message(str(source))


def join_messages(texts: Iterable[Text]) -> Text:
    """Join the texts that are not empty with semicolons. If none is a message, neither is the result."""
    parts = [text for text in texts if text]
    if not any(isinstance(part, Message) for part in parts):
        return SEPARATOR.join(map(str, parts))
    joined = Message(SEPARATOR.join(f"%({number})s" for number in range(len(parts))))
    joined.parts = {str(number): message_of(part) for number, part in enumerate(parts)}
    return joined


def prefixed(subject: object, text: Text) -> Text:
    """Put what a text is about, such as a day or a file, before it."""
    if isinstance(text, Message):
        return Message("%(subject)s: %(text)s", subject=subject, text=text)
    return f"{subject}: {text}"
