"""Languages: pages are written in English, and a catalogue holds the same sentences in another language.

`sentences.de.po` is the catalogue of German, in gettext's form, and the console has one for its own
sentences. A test tells which sentences they lack.
"""

from functools import cache
from pathlib import Path
from typing import Final

from babel.messages.pofile import read_po
from flask import g, request

LOCALES: Final = {"en": "en_GB", "de": "de"}
"""Language to the locale of its numbers and times; the first is that of browsers that ask for no other."""


def language() -> str:
    """Return the language of the request."""
    try:
        return str(g.language)
    except AttributeError:
        g.language = request.accept_languages.best_match(LOCALES) or next(iter(LOCALES))
        return str(g.language)


def locale() -> str:
    """Return whose numbers and times the request gets."""
    return LOCALES[language()]


def gettext(sentence: str, **values: object) -> str:
    """Return a sentence in the language of the request, with values such as %(name)s filled in."""
    found = catalogue(language()).get(sentence, sentence)
    return found % values if values else found


@cache
def catalogue(of: str) -> dict[str, str]:
    """Return a language's sentences by the English ones."""
    found: dict[str, str] = {}
    for file in sorted(Path(__file__).parent.rglob(f"*sentences.{of}.po")):
        with file.open("rb") as lines:
            found |= {str(each.id): str(each.string) for each in read_po(lines) if each.id and each.string}
    return found
