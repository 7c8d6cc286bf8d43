"""The set-up form as a treasurer fills it in, for each kind of community."""

import re

_ALL = {
    "name": "Sonnenweg",
    "contact": "kasse@sonnenweg.example",
    "energy_cents": "12,5",
    "feed_in_cents": "9",
    "fee": "1",
    "first": "2025-01-01",
    "account": "Kasse",
    "password": "three plain words",
}
_SWISS = _ALL | {"address": "Seestrasse 12a\r\n8002 Zürich", "iban": "CH58 0079 1123 0008 8901 2"}

FORMS = {
    "at": _ALL
    | {
        "address": "Hauptplatz 1, 4020 Linz",
        "iban": "AT48 3200 0000 1234 5864",
        "creditor_id": "AT61ZZZ01234567890",
        "vat_treatment": "at-small-business",
    },
    "vzev": _SWISS | {"inside_cents": "10", "vat_percent": "0"},
    "leg": _SWISS | {"vat_treatment": "ch-exempt"},
}


def code_on(page):
    """Return the recovery code that a page shows, as a reader would copy it."""
    return " ".join(re.findall("<span>(.*?)</span>", re.search('id="recovery-code".*', page)[0]))
