"""The bidding zone that a URL or a file of spot prices names."""

import re
from typing import Final

NAMES: Final = {
    "10YAT-APG------L": "AT",
    "10YBE----------2": "BE",
    "10YCH-SWISSGRIDZ": "CH",
    "10Y1001A1001A82H": "DE-LU",
    "10YFR-RTE------C": "FR",
    "10YNL----------L": "NL",
    "api.awattar.at": "AT",
    "api.awattar.de": "DE-LU",
}
"""Zones by their EIC code, or by a host that serves one alone. Other codes are shown as they are."""

_NAMED: Final = re.compile(
    r"(?:in_Domain(?:=|\.mRID[^>]{0,80}>\s*)|[?&]bzn=|BZN\||//(?=api\.awattar\.))([A-Za-z0-9][\w.-]{1,31})",
    re.ASCII,
)


def bidding_zone_in(text: str) -> str | None:
    """Return the first zone in a URL of ENTSO-E, Energy-Charts or aWATTar, or in ENTSO-E's XML or CSV."""
    found = _NAMED.search(text)
    return None if found is None else NAMES.get(found[1], found[1])
