"""The language of a request, and the portal's sentences in it; `market.translation` reads the catalogues."""

from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

from babel.dates import format_date
from flask import current_app, g, request
from markupsafe import Markup

from market.portal.peer_to_peer_words import WITHOUT_SHARING
from market.portal.words_without_vat import WITHOUT_VAT
from market.translation import LOCALES as LOCALES
from market.translation import in_rappen, in_swiss_words, read_catalogue, translate
from wattloom.messages import SEPARATOR, Message, Remedy, Text, message_of, without_detail

PORTAL: Final = Path(__file__).parent

CONSOLE: Final = frozenset({"console", "homes", "office"})
"""The blueprints of the pages for staff."""

REWORDED: Final = "REWORDED"
"""The Flask config key of the mapping from English sentences to their replacements."""


LACKS_SHARING: Final = "wattloom.lacks_sharing"
"""The key of the Flask extension that answers `lacks_sharing`."""


IN_FRANCS: Final = "wattloom.in_francs"
"""The key of the Flask extension that tells whether pages follow Swiss usage, as invoices in francs do."""

LACKS_VAT: Final = "wattloom.lacks_vat"
"""The key of the Flask extension that answers `lacks_vat`."""

SWISS_NUMBERS: Final = {
    "%(whole)s.%(fraction)s": "%(whole)s.%(fraction)s",
    "%(thousands)s,%(units)s": "%(thousands)s\N{RIGHT SINGLE QUOTATION MARK}%(units)s",
}
"""The separators of the numbers in messages."""


def language() -> str:
    """Return the language of the request."""
    try:
        return str(g.language)
    except AttributeError:
        g.language = request.accept_languages.best_match(LOCALES) or next(iter(LOCALES))
        return str(g.language)


def locale() -> str:
    """Return the locale of the request, for numbers and times."""
    return "de_CH" if _is_swiss_german() else LOCALES[language()]


def _is_swiss_german() -> bool:
    return language() == "de" and _holds(IN_FRANCS)


def _holds(extension: str) -> bool:
    """Return the answer of a Flask extension, which is asked once in a request; False if there is none."""
    if extension not in g:
        ask = current_app.extensions.get(extension)
        setattr(g, extension, ask is not None and ask())
    return bool(g.get(extension))


def lacks_vat() -> bool:
    """Tell whether the market charges no VAT, so that its pages must not say that amounts include it."""
    return _holds(LACKS_VAT)


def gettext(sentence: str, **values: object) -> str:
    """Return a sentence in the language of the request, with values such as %(name)s filled in."""
    shown = {name: with_local_day(value) for name, value in values.items()}
    found = translate(PORTAL, language(), reworded(sentence))
    if _holds(IN_FRANCS):
        found = in_rappen(found)
    if _is_swiss_german():
        found = SWISS_NUMBERS.get(sentence) or in_swiss_words(found)
    return found % shown if shown else found


def with_local_day(value: object) -> object:
    """Return a day as the German console writes it, such as 04.05.2026, and any other value unchanged.

    Templates apply this to all that they print, so a form's field must get its day as text.
    """
    if type(value) is date and language() == "de" and CONSOLE.intersection(request.blueprints):
        return f"{value:%d.%m.%Y}"
    return value


def translated(source: Text | BaseException) -> str:
    """Return a message and its remedies as plain text in the language of the request."""
    message = message_of(source)
    return SEPARATOR.join([without_remedies(message), *map(remedy_text, message.remedies())])


def as_sentence(source: Text | BaseException) -> Markup:
    """Translate a message that stands alone: with a capital letter, a full stop, and commands as code."""
    text = translated(source)
    first_word = text.partition(" ")[0].removesuffix(",")
    if first_word.isalpha() and first_word != "evcc":  # names such as sun_w keep their spelling
        text = text[0].upper() + text[1:]
    if not text.endswith((".", "?", "!")):
        text += "."
    parts = enumerate(text.split("`"))
    return Markup("").join(
        Markup("<code>{}</code>").format(part) if place % 2 else part for place, part in parts
    )


def without_remedies(message: Message) -> str:
    """Return a message in the language of the request, without its remedies and a library's words."""
    message = without_detail(message)
    say_day = partial(format_date, locale=locale())
    return message.fill(gettext(message.sentence), say_day, without_remedies)


def remedy_text(remedy: Remedy) -> str:
    """Return a remedy in the language of the request. Its command is named only if no page does the same."""
    sentence = gettext(remedy.sentence)
    return f"{sentence}: {remedy.command}" if remedy.command and not remedy.page else sentence


def reworded(sentence: str) -> str:
    """Return this market's replacement for an English sentence, or the sentence itself."""
    if sentence in WITHOUT_SHARING and lacks_sharing():
        return WITHOUT_SHARING[sentence]
    if sentence in WITHOUT_VAT and lacks_vat():
        return WITHOUT_VAT[sentence]
    return str(current_app.config.get(REWORDED, {}).get(sentence, sentence))


def lacks_sharing(day: date | None = None) -> bool:
    """Tell whether the market is peer-to-peer on a day, or today."""
    ask = current_app.extensions.get(LACKS_SHARING)
    return ask is not None and bool(ask(day))


def catalogue(of: str) -> dict[str, str]:
    """Return a language's translations, keyed by the English sentence."""
    return read_catalogue(PORTAL, of)
