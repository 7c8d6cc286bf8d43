"""Files in NEM12 and Green Button XML, written from energy that the tests know."""

from datetime import date, timedelta

import numpy as np

from market.meter_files.meter_file import read_meter_file

DAY = date(2025, 6, 16)
START_S = 1_750_032_000
"""Midnight of `DAY` in UTC."""
HEADER, END = "100,NEM12,202506200000,MDP,RET", "900"


def stream(suffix, *, nmi="4100000001", listed=None, unit="kWh", minutes=30, serial="M1"):
    return f"200,{nmi},{suffix if listed is None else listed},{suffix},{suffix},,{serial},{unit},{minutes},"


def day(values, number=0, *, flag="A", updated="20250620000000", first=DAY):
    """Return a record 300; one value stands for all half hours."""
    cells = ",".join(map(str, [values] * 48 if np.isscalar(values) else values))
    return f"300,{first + timedelta(days=number):%Y%m%d},{cells},{flag},,,{updated},"


def nem12(*records):
    return "\r\n".join([HEADER, *records, END, ""])


def entry(kind, fields="", **links):
    """Return an Atom entry; links are given by relation, `own` is its self link."""
    written = "".join(
        f'<link rel="{relation.replace("own", "self")}" href="https://utility.example/espi/1_1/resource/{path}"/>'
        for relation, paths in links.items()
        for path in ([paths] if isinstance(paths, str) else paths)
    )
    return f"<entry>{written}<content><espi:{kind}>{fields}</espi:{kind}></content></entry>"


def elements(**fields):
    return "".join(f"<espi:{name}>{text}</espi:{name}>" for name, text in fields.items() if text is not None)


def reading(start_s, value, *, length_s=3600, quality=None):
    marks = elements(ReadingQuality=None if quality is None else elements(quality=quality))
    period = elements(duration=length_s, start=start_s)
    return "\n" + elements(IntervalReading=marks + elements(timePeriod=period, value=value))


def block(meter, values, *, start_s=START_S, length_s=3600, more=""):
    readings = "".join(
        reading(start_s + at * length_s, each, length_s=length_s) for at, each in enumerate(values)
    )
    interval = elements(interval=elements(duration=len(values) * length_s, start=start_s))
    return entry("IntervalBlock", f"{interval}{readings}{more}\n", up=f"{meter}/IntervalBlock")


def usage_point(point="1", kind=0):
    path = f"UsagePoint/{point}"
    return entry(
        "UsagePoint", elements(ServiceCategory=elements(kind=kind)), own=path, related=f"{path}/MeterReading"
    )


def series(number, values, *, point="1", start_s=START_S, length_s=3600, more="", **said):
    """Return the entries of one meter reading, its reading type and a block."""
    meter, kind = f"UsagePoint/{point}/MeterReading/{number}", f"ReadingType/{point}-{number}"
    return [
        entry(
            "MeterReading", own=meter, up=meter.rpartition("/")[0], related=[f"{meter}/IntervalBlock", kind]
        ),
        entry("ReadingType", elements(**{"flowDirection": 1, "uom": 72, **said}), own=kind),
        block(meter, values, start_s=start_s, length_s=length_s, more=more),
    ]


def feed(*entries):
    start = '<feed xmlns="http://www.w3.org/2005/Atom" xmlns:espi="http://naesb.org/espi">'
    return "\n".join([start, *entries, "</feed>"])


def read(folder, text, *answers, **options):
    file = folder / ("ann.xml" if text.startswith("<") else "ann.csv")
    file.write_bytes(text.encode())
    return read_meter_file(file, *answers, leave_out_faults=True, **options)


def totals(found):
    """Return kWh of use and generation by home."""
    return {
        home.home_id: tuple(
            0 if each is None else round(float(np.nansum(each.values)), 6) for each in (home.load, home.pv)
        )
        for home in found.homes
    }


def warnings(found):
    return "\n".join(each.text for each in found.findings.warnings)


def findings(found):
    return {each.subject: f"{each.verdict}: {each.detail}" for each in found.findings.entries}
