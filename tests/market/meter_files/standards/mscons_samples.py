"""MSCONS files in the shape of BDEW's handbook, written from energy that the tests know."""

from datetime import UTC, datetime, timedelta

METER, OTHER_METER = "50123456781", "50123456799"
USE, FEED_IN = "1-1?:1.29.0", "1-1?:2.29.0"
MIDNIGHT = datetime(2026, 5, 11, 22, tzinfo=UTC)
"""The start of 12 May in Berlin."""


def time(qualifier, moment, zone=UTC):
    local = moment.astimezone(zone)
    return f"DTM+{qualifier}:{local:%Y%m%d%H%M}?{local:%z}"[:-2] + ":303"


def values(numbers, *, first=MIDNIGHT, minutes=15, status="220", unit="", more=(), zone=UTC):
    """Return the segments of values that follow each other."""
    found = []
    for place, number in enumerate(numbers):
        start, end = (first + timedelta(minutes=minutes * at) for at in (place, place + 1))
        quantity = f"QTY+{status}:{number}" + f":{unit}" * bool(unit)
        found += [quantity, time(163, start, zone), time(164, end, zone), *more]
    return found


def item(numbers, code=USE, **options):
    return ["LIN+1", f"PIA+5+{code}:SRW", *values(numbers, **options)]


def meter(*items, name=METER):
    return ["NAD+DP", f"LOC+172+{name}", *(segment for each in items for segment in each)]


def message(*meters, document="D1", made="202605130600", function=9, kind="MSCONS:D:04B:UN:2.4c", refers=()):
    segments = [
        f"UNH+M{document}+{kind}",
        f"BGM+7+{document}+{function}",
        f"DTM+137:{made}?+00:303",
        *(f"RFF+ACW:{each}" for each in refers),
        *("RFF+Z13:13025", "NAD+MS+9900000000003::293", "NAD+MR+9900000000010::293", "UNS+D"),
        *(segment for each in meters for segment in each),
    ]
    return [*segments, f"UNT+{len(segments) + 1}+M{document}"]


def interchange(*messages):
    header = "UNB+UNOC:3+9900000000003:500+9900000000010:500+260513:0815+R1++TL"
    segments = ["UNA:+.? ", header, *(each for one in messages for each in one), f"UNZ+{len(messages)}+R1"]
    return "".join(f"{each}'" for each in segments)


def single(*items, name=METER, **head):
    return interchange(message(meter(*items, name=name), **head))
