"""Quality codes: whether a value was measured, substituted or estimated.

Sources: NAESB ESPI 4.0, espi.xsd, `QualityOfReading`; Austria's codes L1 (measured),
L2 (reliable substitute) and L3 (unreliable substitute).
"""

from enum import IntEnum
from functools import lru_cache
from typing import Final

from market.meter_files.meter_table.vocabulary import fold


class Quality(IntEnum):
    """The reliability of a value, from worst to best; a worse one never replaces a better one."""

    MISSING = 0
    ESTIMATED = 1
    """An estimate, to be replaced by a better value."""
    PROVISIONAL = 2
    """A substitute that may stay, or a value that nobody has checked yet."""
    MEASURED = 3


UNREADABLE: Final = -1
"""Stands in place of a `Quality` in a raw series, where a cell is neither a number nor a gap."""

MEASURED_WORDS: Final = {
    *("a", "actual", "measured", "ok", "read", "valid", "validated", "verified"),
    *("g", "gemessen", "l1", "messwert", "w", "220"),  # 220 and the like are codes of MSCONS
    *("gevalideerd", "uitgelezen"),
    *("echtwert", "gultig", "val", "wahrer", "lu", "valide", "r", "real"),
}
ESTIMATED_WORDS: Final = {
    *("e", "est", "estimate", "estimated", "forecast"),
    *("f", "geschatzt", "l3", "prognose", "187", "201"),
    *("estime", "estimee", "geschat", "stimata", "estimada", "estimado"),
}
ZERO_WORDS: Final = {"no consumption", "geen verbruik", "pas de consommation", "kein verbrauch"}
"""Quality codes which mean that a blank cell is a measured zero."""
MISSING_WORDS: Final = {"missing", "no data", "fehlt", "fehlend", "kein wert", "keine daten", "geen gegevens"}
"""With these codes, the number in the cell is a placeholder."""
NEGATIONS: Final = {"no", "not", "nicht", "niet", "non"}

GREEN_BUTTON: Final = dict.fromkeys(("", "0", "17", "18", "19"), Quality.MEASURED) | dict.fromkeys(
    ("8", "9", "12"), Quality.ESTIMATED
)


@lru_cache(maxsize=1_000)
def quality_in(text: str) -> Quality:
    """Parse a quality code such as `L2` or `Uitgelezen`; an unknown code counts as provisional."""
    words = set(fold(text).split())
    if fold(text) in MISSING_WORDS:
        return Quality.MISSING
    if words & ESTIMATED_WORDS:
        return Quality.ESTIMATED
    is_measured = words & MEASURED_WORDS and not words & NEGATIONS
    return Quality.MEASURED if not words or is_measured else Quality.PROVISIONAL
