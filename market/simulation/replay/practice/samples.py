"""Made-up files for a community's first quarter: members, the grid operator's values, and a statement.

The layouts are those of the EDA portal's report of 2026, and of SDAT-CH E66.
"""

import io
import math
import random
import zipfile
from collections.abc import Iterator, Sequence
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final, NamedTuple

import stdnum.iban

from market.billing.bank.swiss import FRANCS, reference_of
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import BANK
from market.local_time import local_time
from market.simulation.replay.practice import bank
from market.storage.folder import Town
from market.storage.settings import SettingsError


class SampleMember(NamedTuple):
    """A made-up member: its mean use and its roof's peak in W, and whether it pays by direct debit."""

    name: str
    use_w: int
    solar_w: int = 0
    has_mandate: bool = True


MEMBERS: Final = (
    SampleMember("Anna Ahorn", 250, solar_w=12_000),
    SampleMember("Bernd Birke", 350),
    SampleMember("Clara Zeder", 250),
    SampleMember("Deniz Eiche", 600, has_mandate=False),
)

CONSUMPTION: Final = (
    "Gesamtverbrauch lt. Messung (bei Teilnahme gem. Erzeugung)",
    "Verbrauch lt. Messung entsprechend dem Teilnahmefaktor je ZP und EC-ID",
    "Anteil gemeinschaftliche Erzeugung",
    "Eigendeckung gemeinschaftliche Erzeugung",
)
GENERATION: Final = (
    "Gesamte gemeinschaftliche Erzeugung",
    "Erzeugung lt. Messung entsprechend dem Teilnahmefaktor und EC-ID",
    "Restüberschuss bei EG und je ZP",
)
"""The columns of a metering point in the report."""

TOTAL, SHARED = "8716867000030", "2404050010123"
"""SDAT's products: all active energy, and the part of a LEG."""


class _Series(NamedTuple):
    """One direction of a member's meter: Wh in each quarter hour, and the community's part of them."""

    member: int
    feeds_in: bool
    metered_wh: list[int]
    shared_wh: list[float]


def write_samples(town: Town, today: date) -> list[Path]:
    """Write the files beside the market's folder, and return them. May raise `SettingsError`."""
    if town.settings.has_agenda:
        raise SettingsError(f"{town.path}: has no treasurer's samples; make a market with --country")
    country = "CH" if town.stated_tariff().currency == FRANCS else "AT"
    end = months_later(today, -((today.month - 1) % 3))
    first = months_later(end, -3)
    slots = range(town.settings.slots_of(first).start, town.settings.slots_of(end).start, 900)
    series = _series(town, slots)
    found = {"members.csv": _members(town, country, first, series)}
    if country == "AT":
        found["report.xlsx"] = _report(town, slots, series)
    else:
        found["sdat.zip"] = _sdat(town, first, end, series)
    if statement := _statement(town, country, today):
        found["statement.xml"] = statement
    folder = town.path.resolve().with_name(f"{town.path.resolve().name}-samples")
    folder.mkdir(exist_ok=True)
    for name, content in found.items():
        (folder / name).write_bytes(content)
    return [Path(folder.name, name) if town.path.parent == Path() else folder / name for name in found]


def _point(country: str, member: int, *, is_second: bool = False) -> str:
    return f"{country}009999{member + 1 + 100 * is_second:025d}"


def _iban(country: str, member: int) -> str:
    account = f"99999{member + 1:0{11 if country == 'AT' else 12}d}"  # no bank has this code
    return f"{country}{stdnum.iban.calc_check_digits(f'{country}00{account}')}{account}"


def _series(town: Town, slots: range) -> list[_Series]:
    """Return what meters count, and share the surplus of each quarter hour in proportion to use."""
    chance = random.Random(1)  # noqa: S311 - made-up weather
    net_wh = [list[int]() for _ in MEMBERS]
    for at_s in slots:
        now = local_time(at_s, town.settings.zone)
        season = 0.65 - 0.35 * math.cos(2 * math.pi * (now.timetuple().tm_yday + 10) / 365)
        sun = max(math.cos((now.hour + now.minute / 60 - 12.5) * math.pi / (6 + 9 * season)), 0)
        sun *= season * chance.uniform(0.2, 1) * (5 <= now.hour <= 20)
        for own, each in zip(net_wh, MEMBERS, strict=True):
            use_w = each.use_w * chance.uniform(0.5, 1.5) * (1.2 if now.hour >= 6 else 0.4)
            own.append(round((use_w - each.solar_w * sun) / 4))
    found = [_Series(at, False, [max(wh, 0) for wh in own], []) for at, own in enumerate(net_wh)]
    found.append(_Series(0, True, [max(-wh, 0) for wh in net_wh[0]], []))
    for *used, given in zip(*(each.metered_wh for each in found), strict=True):
        shared = min(sum(used), given)
        for series, wh in zip(
            found, [*(wh * shared / max(sum(used), 1) for wh in used), shared], strict=True
        ):
            series.shared_wh.append(wh)
    return found


def _members(town: Town, country: str, first: date, series: Sequence[_Series]) -> bytes:
    rows = []
    for point in series if town.settings.is_official else series[:-1]:
        member, number = MEMBERS[point.member], point.member + 1
        row = {"Zählpunkt": _point(country, point.member, is_second=point.feeds_in and country == "AT")}
        if town.settings.is_official:
            row |= {"Energierichtung": "Erzeugung" if point.feeds_in else "Verbrauch"}
        row |= {"Beginn": f"{first:%d.%m.%Y}", "Name": member.name, "Straße": f"Sonnenweg {number}"}
        row |= {"PLZ": "4020", "Ort": "Linz"} if country == "AT" else {"PLZ": "8002", "Ort": "Zürich"}
        row |= {"IBAN": _iban(country, point.member)}
        if country == "AT":
            mandate = (f"M-{number}", row["Beginn"]) if member.has_mandate else ("", "")
            row |= dict(zip(("Mandatsreferenz", "Mandatsdatum"), mandate, strict=True))
        rows.append(row)
    lines = [";".join(rows[0]), *(";".join(row.values()) for row in rows)]
    return "".join(f"{line}\r\n" for line in lines).encode("utf-8-sig")


def _report(town: Town, slots: range, series: Sequence[_Series]) -> bytes:
    from openpyxl import Workbook  # loads slowly

    columns = [(each, title) for each in series for title in (GENERATION if each.feeds_in else CONSUMPTION)]
    heads = {
        "MeteringPointId": [_point("AT", each.member, is_second=each.feeds_in) for each, _ in columns],
        "Name": [MEMBERS[each.member].name for each, _ in columns],
        "Energydirection": ["GENERATION" if each.feeds_in else "CONSUMPTION" for each, _ in columns],
        "Metering Interval": ["QH (viertelstündlich)"] * len(columns),
        "MeterCode": [f"{title} [kWh]" for _, title in columns],
    }
    book = Workbook(write_only=True)
    content = io.BytesIO()
    sheet = book.create_sheet("Energiedaten")
    sheet.append(["Erfundene Werte zum Ausprobieren."])
    for label, cells in heads.items():
        sheet.append([label, *(one for cell in cells for one in (cell, "MM" if "Point" in label else None))])
    for at, at_s in enumerate(slots):
        supply = series[-1].metered_wh[at]
        demand = sum(each.metered_wh[at] for each in series[:-1])
        row: list[object] = [f"{local_time(at_s, town.settings.zone):%d.%m.%Y %H:%M}"]
        for point in series:
            wh, shared = point.metered_wh[at], point.shared_wh[at]
            values = (
                (wh, wh, wh - shared) if point.feeds_in else (wh, wh, wh * supply / max(demand, 1), shared)
            )
            row += [one for value in values for one in (round(value / 1_000, 6), "L1")]
        sheet.append(row)
    book.save(content)
    return content.getvalue()


def _sdat(town: Town, first: date, end: date, series: Sequence[_Series]) -> bytes:
    """Return a ZIP file with a message for each day."""
    content = io.BytesIO()
    start_s = town.settings.slots_of(first).start
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for day in (first + timedelta(days=later) for later in range((end - first).days)):
            slots = town.settings.slots_of(day)
            part = slice((slots.start - start_s) // 900, (slots.stop - start_s) // 900)
            data = [_metering_data(each, TOTAL, each.metered_wh[part], slots) for each in series]
            if town.settings.is_official:
                data += [_metering_data(each, SHARED, each.shared_wh[part], slots) for each in series]
            archive.writestr(
                f"E66_{day:%Y%m%d}.xml",
                '<?xml version="1.0" encoding="utf-8"?>\n<ValidatedMeteredData_16 xmlns="http://www.strom.ch">'
                f"<ValidatedMeteredData_HeaderInformation><InstanceDocument><DocumentID>{day}</DocumentID>"
                f"<DocumentType><ebIXCode>E66</ebIXCode></DocumentType><Creation>{_utc(slots.stop)}</Creation>"
                "<Status>9</Status></InstanceDocument></ValidatedMeteredData_HeaderInformation>\n"
                f"{''.join(data)}</ValidatedMeteredData_16>\n",
            )
    return content.getvalue()


def _metering_data(series: _Series, product: str, energy_wh: Sequence[float], slots: range) -> str:
    point = f"{'Production' if series.feeds_in else 'Consumption'}MeteringPoint"
    code = "ebIXCode" if product == TOTAL else "VSENationalCode"
    observations = "".join(
        f"<Observation><Position><Sequence>{at}</Sequence></Position>"
        f"<Volume>{wh / 1e3:.3f}</Volume></Observation>\n"
        for at, wh in enumerate(energy_wh, start=1)
    )
    return (
        f"<MeteringData><Interval><StartDateTime>{_utc(slots.start)}</StartDateTime>"
        f"<EndDateTime>{_utc(slots.stop)}</EndDateTime></Interval>"
        "<Resolution><Resolution>15</Resolution><Unit>MIN</Unit></Resolution>"
        f"<{point}><VSENationalID>{_point('CH', series.member)}</VSENationalID></{point}>"
        f"<Product><ID><{code}>{product}</{code}></ID><MeasureUnit>KWH</MeasureUnit></Product>\n"
        f"{observations}</MeteringData>\n"
    )


def _utc(at_s: int) -> str:
    return f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _statement(town: Town, country: str, today: date) -> bytes | None:
    """Return a bank statement that settles the sample members' invoices; None if any member is real."""
    from market.billing.invoicing.documents import read_issued  # loads slowly

    invoices = read_issued(town.invoices)
    ours = {_iban(country, at) for at in range(len(MEMBERS))}
    if not invoices or any(each.customer.iban not in ours for each in invoices):
        return None

    def transfers() -> Iterator[bank.AccountEntry]:
        for invoice in (each for each in invoices if not each.customer.mandate and each.pay_cents > 0):
            text = reference_of(invoice.utility, invoice.number) if country == "CH" else invoice.reference
            item = bank.Item(
                Decimal(invoice.pay_cents).scaleb(-2), invoice.customer.name, invoice.customer.iban, text
            )
            yield bank.AccountEntry(today, f"transfer-{invoice.number}", bank.TRANSFER, [item])

    files = sorted((town.invoices / BANK).glob("*.xml"))
    ordered = [each._replace(day=today) for file in files for each in bank.orders_in(file, today)]
    iban = stdnum.iban.compact(invoices[-1].utility.iban)
    currency = invoices[-1].invoice.currency
    return bank.statement([*ordered, *transfers()], today, today, iban=iban, currency=currency)
