"""Meter files in the layouts of their publishers."""

from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np

DAY = date(2026, 1, 5)
QUARTER, HALF, HOUR = (timedelta(minutes=minutes) for minutes in (15, 30, 60))


def energies(count, per_day=2.4):
    """Return a day of use that rises and falls, so that a shift by one interval shows."""
    shape = 1 + np.sin(np.linspace(0, 6, count))
    return np.round(per_day * shape / shape.sum(), 4)


def intervals(length, zone="UTC", day=DAY):
    """Return each interval's beginning and end by the clock of a zone, and its energy, kWh."""
    first = datetime(day.year, day.month, day.day, tzinfo=ZoneInfo(zone)).astimezone(UTC)
    last = (datetime(day.year, day.month, day.day, tzinfo=ZoneInfo(zone)) + timedelta(days=1)).astimezone(UTC)
    count = (last - first) // length
    return [
        (
            (first + place * length).astimezone(ZoneInfo(zone)),
            (first + (place + 1) * length).astimezone(ZoneInfo(zone)),
            energy,
        )
        for place, energy in enumerate(energies(count).tolist())
    ]


def comma(number):
    return f"{number:.4f}".replace(".", ",")


def fluvius(day=DAY):
    yield (
        "Van (datum);Van (tijdstip);Tot (datum);Tot (tijdstip);EAN-code;Meter;Metertype;Register;Volume;"
        "Eenheid;Validatiestatus;Omschrijving"
    )
    for start, end, energy in intervals(QUARTER, "Europe/Brussels", day):
        register = "Afname Dag" if 7 <= start.hour < 22 else "Afname Nacht"
        times = f"{start:%d-%m-%Y;%H:%M:%S};{end:%d-%m-%Y;%H:%M:%S}"
        for name, volume in ((register, comma(energy)), (register.replace("Afname", "Injectie"), "0,000")):
            yield f'{times};="541111111111111111";1SAG1;Digitale meter;{name};{volume};kWh;Uitgelezen;'


def linz_netz(day=DAY):
    yield "Datum von;Datum bis;Energiemenge in kWh;Ersatzwert in kWh"
    for start, end, energy in intervals(QUARTER, "Europe/Vienna", day):
        cells = f";{comma(energy)}" if start.hour == 5 else f"{comma(energy)};"
        yield f"{start:%d.%m.%Y %H:%M};{end:%d.%m.%Y %H:%M};{cells}"


def nem12():
    values = ",".join(f"{energy:.4f}" for _, _, energy in intervals(HALF))
    zeros = ",".join(["0"] * 48)
    yield "100,NEM12,202601060000,MDP1,Retailer"
    yield "200,NEM1111111,E1B1,,E1,,METER1,kWh,30,"
    yield f"300,20260105,{values},A,,,20260106000000,"
    yield "200,NEM1111111,E1B1,,B1,,METER1,kWh,30,"
    yield f"300,20260105,{zeros},A,,,20260106000000,"
    yield "900"


def green_button_xml():
    yield '<?xml version="1.0"?><feed xmlns="http://www.w3.org/2005/Atom"><entry><content>'
    yield '<ReadingType xmlns="http://naesb.org/espi"><powerOfTenMultiplier>-1</powerOfTenMultiplier><uom>72</uom>'
    yield '</ReadingType></content></entry><entry><content><IntervalBlock xmlns="http://naesb.org/espi">'
    for start, _, energy in intervals(QUARTER):
        yield f"<IntervalReading><timePeriod><duration>900</duration><start>{int(start.timestamp())}</start>"
        yield f"</timePeriod><value>{energy * 10_000:.0f}</value></IntervalReading>"
    yield "</IntervalBlock></content></entry></feed>"
