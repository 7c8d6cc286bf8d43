"""Translate errors, warnings, checks and notes into the reader's language.

A `Message` is translated by its sentence. A finished English text is translated clause by clause:
it falls into clauses at line ends, "; " and ": ". Each is matched against the templates of
`refusals.de.po`, where `{0}` is a value that stays as it is, and `{0:clause}` one that is translated in turn.
`console/checks.de.po` has those of health checks and of the journal's notes.
A clause without a template stays English. The result is plain text, which templates escape as usual.
"""

import re
from functools import cache, partial
from pathlib import Path
from typing import Final, NamedTuple

from babel.dates import format_date

from market.portal.language import PORTAL, catalogue, gettext, language, locale
from market.translation import read_entries
from wattloom.messages import SEPARATOR, Message, Remedy, Text, message_of

VALUE: Final = re.compile(r"\{(\d)(:clause)?\}")
COLON: Final = ": "

LONGEST_LINE: Final = 2_000
"""Length limit of a translated line; with `DEEPEST`, it bounds the work spent on untrusted text."""

DEEPEST: Final = 3
"""Levels of clauses within clauses."""

FEW_WORDS: Final = 2
"""Templates with this few words, such as `is {0}`, would also match unrelated clauses."""

PROSE: Final = re.compile(r", [a-z]+ |\b[a-z]+ [a-z]+\b")


class ClauseTemplate(NamedTuple):
    """The template of an English clause, as the fixed texts between its values, and its translation."""

    texts: list[str]
    translation: str
    is_short: bool

    def values_in(self, clause: str) -> list[str] | None:
        """Return the values in a clause that matches, or None; unlike a regex, this never backtracks."""
        if len(self.texts) == 1:
            return [] if clause == self.texts[0] else None
        first, *between, last = self.texts
        if not (clause.startswith(first) and clause.endswith(last)):
            return None
        rest = clause[len(first) : len(clause) - len(last)]
        values = []
        for text in between:
            value, _, rest = rest.partition(text)
            values.append(value)
        return [*values, rest] if rest else None


def translated(source: Text | BaseException) -> str:
    """Return a message and its remedies as plain text in the language of the request."""
    message = message_of(source)
    return SEPARATOR.join([without_remedies(message), *map(remedy_text, message.remedies())])


def without_remedies(message: Message) -> str:
    """Return a message in the language of the request, and leave out its remedies."""
    has_values = message.values or message.days or message.parts
    if not has_values and message.sentence not in catalogue(language()):
        return translate_message(message.sentence, language())
    say_day = partial(format_date, locale=locale())
    return message.fill(gettext(message.sentence), say_day, without_remedies)


def remedy_text(remedy: Remedy) -> str:
    """Return a remedy in the language of the request. Its command is named only if no page does the same."""
    sentence = gettext(remedy.sentence)
    return f"{sentence}: {remedy.command}" if remedy.command and not remedy.page else sentence


def translate_message(message: str, to: str) -> str:
    """Return an English refusal or warning in a language."""
    if not clause_templates(to):
        return message
    return "\n".join(
        line if len(line) > LONGEST_LINE else "; ".join(_part(each, to) for each in line.split("; "))
        for line in message.split("\n")
    )


@cache
def clause_templates(of: str) -> dict[int, list[ClauseTemplate]]:
    """Return a language's templates by their number of colons, the most specific first."""
    entries = dict[str, str]()
    found = dict[int, list[ClauseTemplate]]()
    for file in filter(Path.exists, (PORTAL / "console" / f"checks.{of}.po", PORTAL / f"refusals.{of}.po")):
        entries |= read_entries(file)
    for english in sorted(entries, key=lambda each: -len(VALUE.sub("", each))):
        texts = VALUE.split(english)[::3]
        template = ClauseTemplate(texts, entries[english], len(" ".join(texts).split()) <= FEW_WORDS)
        found.setdefault(english.count(COLON), []).append(template)
    return dict(sorted(found.items(), reverse=True))


def _part(text: str, to: str) -> str:
    """Translate one semicolon-separated part of a message, such as `a.csv, line 3: is blank`."""
    left = text.split(COLON)
    done = []
    while left:
        for colons in clause_templates(to):
            if colons < len(left) and (found := _clause(COLON.join(left[: colons + 1]), to)):
                del left[: colons + 1]
                break
        else:
            found = left.pop(0)
            if left:  # it names a place
                found = ", ".join(_clause(each, to) or each for each in found.split(", "))
        done.append(found)
    return COLON.join(done)


def _clause(clause: str, to: str, depth: int = 0) -> str | None:
    """Return the translation of one clause, if a template fits."""
    for template in clause_templates(to).get(clause.count(COLON), ()):
        if (values := template.values_in(clause)) is None:
            continue
        said = list(values)
        for number, is_clause in VALUE.findall(template.translation):
            if is_clause and depth < DEEPEST:
                value = values[int(number)]
                said[int(number)] = _clause(value, to, depth + 1) or catalogue(to).get(value, value)
        if template.is_short and any(_is_prose(a) for a, b in zip(values, said, strict=True) if a == b):
            continue
        return _filled(template.translation, said)
    return None


def _is_prose(value: str) -> bool:
    is_quoted = value[:1] in "'\"" and value[:1] == value[-1:]
    return not is_quoted and PROSE.search(value) is not None


def _filled(translation: str, values: list[str]) -> str:
    return VALUE.sub(lambda found: values[int(found[1])], translation)
