"""Made-up files of grid operators, in the layouts of the EDA portal, ebUtilities and the VSE.

This imports nothing of Wattloom. Energy is in mWh, since the files have six decimals of kWh.
"""

import random
import zipfile
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta
from xml.sax.saxutils import escape
from zoneinfo import ZoneInfo

VIENNA = ZoneInfo("Europe/Vienna")
COMMUNITY = "AT00999900000RC100999000000000001"
TITLES = {
    "CONSUMPTION": {
        "G.01": "Gesamtverbrauch lt. Messung (bei Teilnahme gem. Erzeugung)",
        "G.01T": "Verbrauch lt. Messung entsprechend dem Teilnahmefaktor je ZP und EC-ID",
        "G.02": "Anteil gemeinschaftliche Erzeugung",
        "G.03": "Eigendeckung gemeinschaftliche Erzeugung",
        "G.03R": "Eigendeckung aus erneuerbarer Energie",
    },
    "GENERATION": {
        "G.01": "Gesamte gemeinschaftliche Erzeugung",
        "G.01T": "Erzeugung lt. Messung entsprechend dem Teilnahmefaktor und EC-ID",
        "P.01": "Gesamt/Überschusserzeugung, Gemeinschaftsüberschuss",
        "P.01T": "Restüberschuss bei EG und je ZP",
    },
}


@dataclass
class Point:
    """A metering point. `series` has mWh by code, None for a blank cell; `marks` has L1, L2 or L3."""

    id: str
    name: str
    direction: str
    starts: list
    series: dict
    marks: list

    @property
    def shared(self):
        """The mWh that are billed."""
        if self.direction == "CONSUMPTION":
            return [each or 0 for each in self.series["G.03"]]
        return [(a or 0) - (b or 0) for a, b in zip(self.series["G.01T"], self.series["P.01T"], strict=True)]


def point_id(number, country="AT"):
    return f"{country}009999{number:025d}"


def quarter_hours(first_day, days):
    """Return the starts, in UTC, of all quarter hours of some local days."""
    start, end = (
        datetime.combine(first_day + timedelta(days=each), time(), VIENNA).astimezone(UTC)
        for each in (0, days)
    )
    return [start + timedelta(minutes=15 * at) for at in range((end - start) // timedelta(minutes=15))]


def community(first_day, days=1, *, consumers=(100, 50), producers=(100,), seed=0):
    """Return consumers, then producers, with these participation factors, under the dynamic split."""
    chance, starts = random.Random(seed), quarter_hours(first_day, days)
    points = [
        Point(
            point_id(number + 1),
            f"Mitglied {number + 1}",
            direction,
            starts,
            {code: [] for code in TITLES[direction]},
            ["L1"] * len(starts),
        )
        for number, direction in enumerate(["CONSUMPTION"] * len(consumers) + ["GENERATION"] * len(producers))
    ]
    for start in starts:
        is_day = 7 <= start.astimezone(VIENNA).hour < 18
        used = [1_000 * chance.randint(20, 400) for _ in consumers]
        made = [1_000 * chance.randint(1, 900) * is_day for _ in producers]
        asked = [each * factor // 100 for each, factor in zip(used, consumers, strict=True)]
        offered = [each * factor // 100 for each, factor in zip(made, producers, strict=True)]
        demand, supply = sum(asked), sum(offered)
        shared = min(demand, supply)
        for point, whole, part in zip(points, used + made, asked + offered, strict=True):
            if point.direction == "CONSUMPTION":
                got = part * shared // demand
                values = whole, part, part * supply // demand, got, got
            else:
                values = whole, part, supply - shared, part - part * shared // max(supply, 1)
                values = values if len(producers) > 1 else (*values[:2], values[3], values[3])
            for column, value in zip(point.series.values(), values, strict=True):
                column.append(value)
    return points


def report_rows(points, layout=2026):
    """Yield the sheet Energiedaten. The layout of 2023 has no factors and no qualities."""
    old, starts = layout == 2023, points[0].starts
    columns = [
        (each, code) for each in points for code in each.series if not (old and code[-1] in "TR")
    ]  # fmt: skip
    sums = list(dict.fromkeys((each.direction, code) for each, code in columns))
    unit = "[kWh]" if layout == 2026 else "[KWH]"
    first, last = (f"{each.astimezone(VIENNA):%d.%m.%Y %H:%M:%S}" for each in (starts[0], starts[-1]))

    def row(label, cell, mark=lambda _: None, total=lambda *_: None):
        cells = [(cell(each, code), mark(each))[: 2 - old] for each, code in columns]
        return [label, *(each for pair in cells for each in pair), *(total(*each) for each in sums)]

    def title(direction, code):
        return f"{TITLES[direction][code]} {unit}"

    yield ["Bei Fragen zu den Daten bitte an den Netzbetreiber wenden."]
    name = "MeteringPointId" if layout == 2026 else "MeteringpointID"
    yield row(name, lambda each, _: each.id, lambda _: "MM", lambda *_: "TOTAL")
    yield row("Name", lambda each, _: each.name)
    yield row("Energydirection" if layout == 2026 else "Energy direction", lambda each, _: each.direction)
    for period in ("Period",) if old else ("Report Filter", "Data Period", "Metering Point active"):
        yield row(f"{period} start", lambda *_: first)
        yield row(f"{period} end", lambda *_: last)
    yield row("MeteringReason", lambda *_: "SM Datenübermittlung")
    yield row("Metering Interval", lambda *_: "QH (viertelstündlich)")
    yield ["Number of Metering Intervals"]
    name = "MeterCode" if layout == 2026 else "Metercode"
    yield row(name, lambda each, code: title(each.direction, code), total=title)
    if not old:
        yield row("Data Completeness", lambda *_: "COMPLETE")
    yield row(
        "Spaltensumme" if old else "Spaltensumme / minimale Qualität",
        lambda each, code: sum(filter(None, each.series[code])) / 1e6,
        lambda each: max(each.marks),
    )
    for at, start in enumerate(starts):
        local, cells, totals = start.astimezone(VIENNA).replace(tzinfo=None), [], dict.fromkeys(sums, 0)
        for each, code in columns:
            value = each.series[code][at]
            cells += ((None, None) if value is None else (value / 1e6, each.marks[at]))[: 2 - old]
            totals[each.direction, code] += value or 0
        when = f"{local:%d.%m.%Y %H:%M}" if layout == 2026 else local
        yield [when, *cells, *(each / 1e6 for each in totals.values())]


def report_csv(points, layout=2026):
    """Return the sheet as an Austrian Excel saves it."""

    def text(cell):
        if isinstance(cell, float):
            return f"{cell:.6f}".rstrip("0").rstrip(".").replace(".", ",")
        return f"{cell:%d.%m.%Y %H:%M}" if isinstance(cell, datetime) else cell or ""

    return "".join(";".join(map(text, row)) + "\r\n" for row in report_rows(points, layout))


def write_workbook(file, points, layout=2026, *, created=None):
    """Write a report; `created` is a time in UTC."""
    return write_sheet(file, report_rows(points, layout), created=created)


def write_sheet(file, rows, *, name="Energiedaten", created=None):
    """Write an xlsx file with shared strings, row by row, and an empty formatted row at the very end."""
    main, office = "http://schemas.openxmlformats.org", "officeDocument/2006/relationships"
    letters = ["", *"ABCDEFGHIJKLMNOPQRSTUVWXYZ"]
    names = [a + b + c for a in letters[:11] for b in letters[bool(a) :] for c in letters[1:]]
    strings, space = {}, f'xmlns="{main}/spreadsheetml/2006/main"'

    def cell(place, value):
        if isinstance(value, datetime):
            value = (value - datetime.fromisoformat("1899-12-30")) / timedelta(days=1)
        if isinstance(value, str):
            return f'<c r="{place}" t="s"><v>{strings.setdefault(value, len(strings))}</v></c>'
        return f'<c r="{place}"><v>{value}</v></c>'

    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        with archive.open("xl/worksheets/sheet1.xml", "w", force_zip64=True) as sheet:
            sheet.write(f"<worksheet {space}><sheetData>".encode())
            for line, row in enumerate(rows, 1):
                cells = (cell(f"{names[at]}{line}", each) for at, each in enumerate(row) if each is not None)
                sheet.write(f'<row r="{line}">{"".join(cells)}</row>'.encode())
            sheet.write(b'<row r="1048576"><c r="A1048576" s="0"/></row></sheetData></worksheet>')
        texts = "".join(f"<si><t>{escape(each)}</t></si>" for each in strings)
        archive.writestr("xl/sharedStrings.xml", f"<sst {space}>{texts}</sst>")
        archive.writestr(
            "xl/workbook.xml",
            f'<workbook {space} xmlns:r="{main}/{office}"><sheets>'
            f'<sheet name="{name}" sheetId="1" r:id="rId1"/></sheets></workbook>',
        )
        for path, kind, target in (
            ("_rels/.rels", "officeDocument", "xl/workbook.xml"),
            ("xl/_rels/workbook.xml.rels", "worksheet", "worksheets/sheet1.xml"),
        ):
            archive.writestr(
                path,
                f'<Relationships xmlns="{main}/package/2006/relationships">'
                f'<Relationship Id="rId1" Type="{main}/{office}/{kind}" Target="{target}"/></Relationships>',
            )
        if created:
            archive.writestr(
                "docProps/core.xml",
                f'<cp:coreProperties xmlns:cp="{main}/package/2006/metadata/core-properties" '
                f'xmlns:dcterms="http://purl.org/dc/terms/"><dcterms:created>{created:%Y-%m-%dT%H:%M:%SZ}'
                "</dcterms:created></cp:coreProperties>",
            )
    return file


def consumption_record(point, *, created="2026-11-02T06:00:00+01:00", version="01p41"):
    """Return a message CR_MSG with all series of a point."""

    def local(start, minutes=0):
        return (start + timedelta(minutes=minutes)).astimezone(VIENNA).isoformat()

    def data(code, values):
        register = 1 if point.direction == "CONSUMPTION" and code.startswith("G.01") else 2
        positions = "".join(
            f"<EP><DTF>{local(start)}</DTF><DTT>{local(start, 15)}</DTT><MM>{mark}</MM>"
            f"<BQ>{value / 1e6:.6f}</BQ></EP>\n"
            for start, value, mark in zip(point.starts, values, point.marks, strict=True)
            if value is not None
        )
        return f'<EnergyData MeterCode="1-1:{register}.9.0 {code}" UOM="KWH">\n{positions}</EnergyData>'

    schemas = "http://www.ebutilities.at/schemata/customerprocesses"
    return f"""<?xml version="1.0" encoding="UTF-8"?>
<ConsumptionRecord xmlns="{schemas}/consumptionrecord/{version}" xmlns:ct="{schemas}/common/types/01p20">
<MarketParticipantDirectory SchemaVersion="{version.replace("p", ".")}" DocumentMode="PROD" Duplicate="false">
<ct:RoutingHeader><ct:DocumentCreationDateTime>{created}</ct:DocumentCreationDateTime></ct:RoutingHeader>
<ct:Sector>01</ct:Sector><MessageCode>DATEN_CRMSG</MessageCode></MarketParticipantDirectory>
<ProcessDirectory><ct:MeteringPoint>{point.id}</ct:MeteringPoint><ECID>{COMMUNITY}</ECID>
<Energy><MeteringPeriodStart>{local(point.starts[0])}</MeteringPeriodStart>
<MeteringPeriodEnd>{local(point.starts[-1], 15)}</MeteringPeriodEnd><MeteringIntervall>QH</MeteringIntervall>
<NumberOfMeteringIntervall>{len(point.starts)}</NumberOfMeteringIntervall>
{"".join(data(*each) for each in point.series.items())}</Energy></ProcessDirectory></ConsumptionRecord>
"""


def metering_data(point, start, kwh, *, direction="Consumption", product="8716867000030", conditions=None):
    """Return one series of an SDAT message; `start` is in UTC, and `conditions` are by place from 0."""
    conditions = {at: f"<rsm:Condition>{code}</rsm:Condition>" for at, code in (conditions or {}).items()}
    observations = "".join(
        f"<rsm:Observation><rsm:Position><rsm:Sequence>{at + 1}</rsm:Sequence></rsm:Position>"
        f"<rsm:Volume>{value:.3f}</rsm:Volume>{conditions.get(at, '')}</rsm:Observation>\n"
        for at, value in enumerate(kwh)
    )
    end, code = (
        start + timedelta(minutes=15 * len(kwh)),
        "ebIXCode" if product[0] == "8" else "VSENationalCode",
    )
    return f"""<rsm:MeteringData><rsm:DocumentID>D@1</rsm:DocumentID>
<rsm:Interval><rsm:StartDateTime>{start:%Y-%m-%dT%H:%M:%SZ}</rsm:StartDateTime>
<rsm:EndDateTime>{end:%Y-%m-%dT%H:%M:%SZ}</rsm:EndDateTime></rsm:Interval>
<rsm:Resolution><rsm:Resolution>15</rsm:Resolution><rsm:Unit>MIN</rsm:Unit></rsm:Resolution>
<rsm:{direction}MeteringPoint>
<rsm:VSENationalID schemeID="VSE" schemeAgencyID="260">{point}</rsm:VSENationalID>
</rsm:{direction}MeteringPoint>
<rsm:Product><rsm:ID><rsm:{code}>{product}</rsm:{code}></rsm:ID>
<rsm:MeasureUnit>KWH</rsm:MeasureUnit></rsm:Product>
{observations}</rsm:MeteringData>
"""


def sdat(*series, created="2026-11-02T04:30:00Z", status=9):
    """Return a message E66; its status is 9 (original), 5 (replacement) or 1 (cancellation)."""
    return f"""<?xml version="1.0" encoding="utf-8"?>
<rsm:ValidatedMeteredData_16 xmlns:rsm="http://www.strom.ch"><rsm:ValidatedMeteredData_HeaderInformation>
<rsm:InstanceDocument><rsm:DocumentID>D</rsm:DocumentID>
<rsm:DocumentType><rsm:ebIXCode>E66</rsm:ebIXCode></rsm:DocumentType>
<rsm:Creation>{created}</rsm:Creation><rsm:Status>{status}</rsm:Status></rsm:InstanceDocument>
</rsm:ValidatedMeteredData_HeaderInformation>
{"".join(series)}</rsm:ValidatedMeteredData_16>
"""
