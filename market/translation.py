"""Languages: pages and invoices are written in English, and gettext catalogues hold the other languages.

A folder keeps its catalogue beside its code, in one file named `sentences.de.po`. Numbers and dates
follow Babel's locales. A test tells which sentences a catalogue lacks.
"""

import re
from functools import cache
from pathlib import Path
from typing import Final

LOCALES: Final = {"en": "en_GB", "de": "de"}
"""The locale for numbers and times in each language. The first language is the default."""


SWISS_WORDS: Final = {
    "USt-IdNr.": "MWST-Nr.",
    "USt.": "MWST",
    "Umsatzsteuer": "Mehrwertsteuer",
    "auf Cent": "auf Rappen",
    "Verwendungszweck": "Zahlungszweck",
    "Teilbetragsrechnung": "Akontorechnung",
    "Teilbetrag": "Akontobetrag",
    "Teilbeträge": "Akontobeträge",
    "zur Gänze": "vollständig",
    "ß": "ss",
}
"""What Swiss pages and letters say in place of the German of Germany, in this order."""


def later(sentence: str) -> str:
    """Mark a sentence for the catalogue; it is translated where it is printed."""
    return sentence


def translate(folder: Path, language: str, sentence: str, /, **values: object) -> str:
    """Translate a sentence with the catalogues in `folder`, and fill in values such as %(name)s."""
    found = read_catalogue(folder, language).get(sentence, sentence)
    return found % values if values else found


def in_rappen(sentence: str) -> str:
    """Return a sentence of a page with the Swiss unit after each price, such as 27 Rp. for 27 cents."""
    return re.sub(r"(?<=\)s )(?:cents|Cent|ct)\b\.?", "Rp.", sentence)


def in_swiss_words(german: str) -> str:
    """Return a German sentence of a page as it is written in Switzerland."""
    german = german.replace("Umsatzsteuer-IDs", "MWST-Nummern").replace("Umsatzsteuer-ID", "MWST-Nummer")
    for usual, swiss in SWISS_WORDS.items():
        german = german.replace(usual, swiss)
    return re.sub(r"\bCent(s?)\b", r"Rappen\1", german)


@cache
def read_catalogue(folder: Path, language: str) -> dict[str, str]:
    """Return a language's translations, keyed by English sentence, from all catalogues under `folder`."""
    found: dict[str, str] = {}
    for file in sorted(folder.rglob(f"sentences.{language}.po")):
        found |= read_entries(file)
    return found


def read_entries(file: Path) -> dict[str, str]:
    """Return the translations of one catalogue by their English."""
    from babel.messages.pofile import read_po  # loads slowly

    with file.open("rb") as lines:
        return {str(each.id): str(each.string) for each in read_po(lines) if each.id and each.string}
