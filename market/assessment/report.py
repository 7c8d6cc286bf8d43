"""Assess meter files, and write the result as a page, as JSON, and as a table by meter ID."""

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec

from identity.files import write_private
from market.assessment import plots
from market.assessment.cases import simulate_cases
from market.assessment.cautions import (
    EXAMPLE_PRICES,
    GRID_GAINS,
    lacks_tariffs,
    likely_producers,
    price_cautions,
    reading_cautions,
    tariff_cautions,
)
from market.assessment.customers import CustomerList
from market.assessment.figures import (
    AreaFigures,
    CaseFigures,
    TariffFigures,
    figures_by_tariff,
    figures_of,
    rank_areas,
)
from market.assessment.files import MeterFiles, Readings, read_months
from market.assessment.invoices import Outcome
from market.assessment.prices import MeanPrices, mean_prices
from market.assessment.readings import MeterReadings
from market.assessment.simulation import BATTERIES_ALONE, TODAY
from market.assessment.tariff_groups import tariff_name_of
from market.assessment.workers import Workers
from market.billing.home_tariffs import decide_admission, stays_outside
from market.meter_files.findings import FileWarning
from market.meter_files.large.home_checks import MAX_WARNINGS
from market.office.customers.home_table import write_table
from market.pages import SMALL_PANEL_INCHES, as_svg, draw_figure, render_page
from market.simulation.replay.town import replay_settings, replay_tariff
from market.tariffs.cautions import Caution
from market.tariffs.files import read_tariff
from market.tariffs.home_choices import TariffChoices
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import require_cents
from market.units import WH_PER_KWH

TEMPLATE: Final = Path(__file__).parent / "templates" / "assessment.html"
ITEMISED_EXAMPLE: Final = Path(__file__).with_name("example_tariff.yaml")
MAX_FORMATS: Final = 3
MAX_INDENTED_HOMES: Final = 1_000
"""With more homes, the JSON file is not indented, which halves its size."""


class DaysLeftOut(msgspec.Struct):
    """Consecutive days that were left out for the same reason."""

    first: date
    last: date
    reason: str


class Assessment(msgspec.Struct, frozen=True, kw_only=True):
    """All that the report states.

    Fields
    ------
    days_by_home, days_by_month : the number of assessed days
    two_way_kwh : the energy that meters counted both as import and as export within a slot
    readings_used_percent : measured and assessed, of a complete set after the days of history; rounded down
    solar_homes : the number of homes that export energy on any day of the files
    import_kwh, export_kwh : the totals of all homes on the assessed days, as they are billed today
    cautions, findings : reasons to doubt the whole result, with their remedies and without
    file_warnings, file_findings : doubts about single files and meters, with their options and without
    feed_in_meters : the feed-in meters that the customer list has paired, by their home's main meter
    meters_left_out : those that are not in the customer list, or that the user has said to ignore
    likely_producers : the homes that import almost nothing
    tariffs : the result of each tariff's homes; empty if all homes have the same prices
    area_column : the customer list's column of areas; None if all homes form one pool
    areas, area_by_home : the assessed areas by their saving with sharing, and each home's area
    areas_not_assessed : the listed areas that lack the readings for a market on all days
    homes_in_other_areas : the number of listed homes whose areas were not chosen
    """

    file: str
    read_as: str
    customer_list: str | None
    tariff: str
    currency: str
    first_day: date
    last_day: date
    days: int
    homes: int
    solar_homes: int
    import_kwh: float
    export_kwh: float
    prices: MeanPrices
    slot_minutes: int
    battery_kwh: float
    bill_both_registers: bool
    two_way_kwh: float
    estimated_readings: int
    readings_used_percent: float
    cautions: list[str]
    findings: list[str]
    file_warnings: list[str]
    file_findings: list[str]
    days_left_out: list[DaysLeftOut]
    homes_left_out: dict[str, str]
    feed_in_meters: dict[str, str]
    meters_left_out: list[str]
    likely_producers: list[str]
    days_by_month: dict[str, int]
    days_by_home: dict[str, int]
    cases: dict[str, CaseFigures]
    tariffs: list[TariffFigures]
    area_column: str | None
    areas: list[AreaFigures]
    area_by_home: dict[str, str]
    areas_not_assessed: list[str]
    homes_in_other_areas: int


def assess_files(
    given: MeterFiles,
    tariff_name: str | None,
    *,
    battery_kwh: float,
    jobs: int | None,
    show: Callable[[str], None],
    announce: Callable[[str], None],
    forewarn: Callable[[str], None],
    cautions: Sequence[Caution] = (),
) -> Assessment:
    """Compare today's bills with both kinds of market. Without a tariff, the example applies.

    `show` gets the progress, and `announce` each download and wait. `forewarn` is told how long
    batteries will take. The report begins with `cautions`.
    """
    source = tariff_name or str(ITEMISED_EXAMPLE)
    stated = read_tariff(source)
    require_cents(stated, source)
    with (
        TemporaryDirectory(prefix="wattloom-") as folder,
        closing(Workers(jobs, Path(folder), show)) as workers,
    ):
        scratch = Path(folder)
        readings = read_months(given, stated.zone if tariff_name else None, scratch, workers)
        selection = readings.selection
        months = selection.months
        calendar = months[0].calendar
        # All simulations use this copy, so that spot prices are downloaded only once.
        settings = replay_settings(calendar, "sharing")
        days = sorted({day for month in months for day in month.days})
        tariff = replay_tariff(source, scratch, days, settings, announce)
        customers = given.customers or CustomerList(given.source)
        choices = customers.choices_under(tariff, selection.days_by_home)
        outcomes = simulate_cases(
            months,
            str(scratch / settings.tariff),
            choices=choices,
            battery_kwh=battery_kwh,
            scratch=scratch,
            workers=workers,
            announce=forewarn,
        )
        prices = mean_prices(tariff, outcomes["sharing"])
        found = [*cautions, *(tariff_cautions(stated, source, readings) if tariff_name else [EXAMPLE_PRICES])]
        found += list(price_cautions(tariff, outcomes[TODAY], found))
    cases = {
        case: figures_of(own, outcomes[TODAY], calendar.zone, set(selection.days), selection.days_by_home)
        for case, own in outcomes.items()
    }
    if cases["sharing"].grid_loss < 0:
        found.append(GRID_GAINS)
    found += reading_cautions(readings, given.customers)
    if unknown := customers.unknown_tariffs(tariff):
        found.append(lacks_tariffs(unknown))
    billed_two_way_wh = selection.two_way_wh if tariff.bill_both_registers else 0
    import_wh = billed_two_way_wh + sum(int(month.import_wh.sum()) for month in outcomes[TODAY])
    export_wh = billed_two_way_wh + sum(int(month.export_wh.sum()) for month in outcomes[TODAY])
    homes = [home for home in readings.meters if home.meter in selection.days_by_home]
    homes_by_area = defaultdict[str, list[MeterReadings]](list)
    for home in homes if readings.area_of else ():
        homes_by_area[readings.area_of[home.meter]].append(home)
    names = {file: member.path if member else file.name for file, member in given.files.items()}
    first, *others = names.values()
    file_warnings = _file_warnings(readings, names)
    return Assessment(
        file=f"{len(names):,} files, {first} to {others[-1]}" if others else first,
        read_as=_read_as(readings),
        customer_list=given.customers.file.name if given.customers else None,
        tariff=tariff.name,
        currency=tariff.currency,
        first_day=selection.days[0],
        last_day=selection.days[-1],
        days=len(selection.days),
        homes=len(homes),
        solar_homes=sum(home.export_wh > 0 for home in homes),
        import_kwh=import_wh / WH_PER_KWH,
        export_kwh=export_wh / WH_PER_KWH,
        prices=prices,
        slot_minutes=calendar.slot_s // 60,
        battery_kwh=battery_kwh,
        bill_both_registers=bool(tariff.bill_both_registers),
        two_way_kwh=selection.two_way_wh / WH_PER_KWH,
        estimated_readings=selection.estimated_slots,
        readings_used_percent=_used_percent(readings),
        cautions=[str(caution) for caution in found],
        findings=[caution.finding for caution in found],
        file_warnings=[warning.text for warning in file_warnings],
        file_findings=[warning.finding for warning in file_warnings],
        days_left_out=_joined(selection.days_left_out),
        homes_left_out=selection.homes_left_out,
        feed_in_meters=readings.pairing.feed_in_meters,
        meters_left_out=list(readings.unwanted),
        likely_producers=likely_producers(homes),
        days_by_month=dict(Counter(f"{day:%Y-%m}" for day in selection.days)),
        days_by_home=selection.days_by_home,
        cases=cases,
        tariffs=_tariffs(tariff, choices, selection.days_by_home, selection.days[-1], outcomes),
        area_column=customers.area_column or None,
        areas=rank_areas(outcomes, homes_by_area, selection.days_by_home),
        area_by_home=dict(readings.area_of),
        areas_not_assessed=sorted(set(customers.areas.values()) - homes_by_area.keys()),
        homes_in_other_areas=customers.homes_in_other_areas,
    )


def _tariffs(
    tariff: Tariff,
    choices: Mapping[str, TariffChoices],
    meters: Iterable[str],
    last_day: date,
    outcomes: Mapping[str, Sequence[Outcome]],
) -> list[TariffFigures]:
    if not choices:
        return []
    admission = decide_admission(tariff, choices.values(), last_day, is_peer_to_peer=False)
    admitted = tariff.with_admissions([admission])
    homes, outside = Counter[str](), Counter[str]()
    for own, count in Counter(choices.get(meter, ()) for meter in meters).items():
        name = tariff_name_of(tariff, own)
        homes[name] += count
        outside[name] += count * stays_outside(admitted, own, last_day)
    return figures_by_tariff(outcomes, homes, outside)


def _used_percent(readings: Readings) -> float:
    """Include the listed meters that no file has, and round down, so that 100 means that nothing lacks."""
    homes = len(readings.meters)
    present_share = homes / (homes + len(readings.pairing.without_readings))
    return math.floor(1_000 * readings.selection.used_share * present_share) / 10


def _read_as(readings: Readings) -> str:
    summary = readings.summary
    parts = [f"{len(summary.usable_meters):,} meters", "; ".join(sorted(summary.formats)[:MAX_FORMATS])]
    if repeats := summary.repeats + sum(meter.repeats for meter in readings.meters):
        parts.append(f"{repeats} repeated values counted once")
    return ", ".join(parts)


def _file_warnings(readings: Readings, names: Mapping[Path, str]) -> list[FileWarning]:
    summary = readings.summary
    warnings = [
        FileWarning(f"{names[reason.file]} does not count: {reason.within_file()}")
        for reason in summary.skipped_files
    ]
    for file, warning in summary.warnings:
        warnings.append(warning if len(names) == 1 else warning.about(names[file]))
    for meter in readings.meters:
        if meter.fault and meter.meter not in readings.selection.homes_left_out:
            fault = f"{names[meter.fault.file]}: {meter.fault.within_file()}"
            warnings.append(FileWarning(f"{fault}; this costs {meter.meter} no assessed day"))
    if len(warnings) < MAX_WARNINGS:
        return warnings
    return [*warnings[:MAX_WARNINGS], FileWarning(f"Only the first {MAX_WARNINGS:,} warnings are listed.")]


def _joined(reasons: Mapping[date, str]) -> list[DaysLeftOut]:
    spans: list[DaysLeftOut] = []
    for day, reason in reasons.items():
        if spans and (spans[-1].last + timedelta(days=1), spans[-1].reason) == (day, reason):
            spans[-1].last = day
        else:
            spans.append(DaysLeftOut(day, day, reason))
    return spans


def write_report(assessment: Assessment, page: Path) -> None:
    """Write the page, and beside it the JSON and CSV files of the same name, and any ranking of areas."""
    pictures = {
        plot.__name__: as_svg(draw_figure(assessment.cases, plot, panel_inches=SMALL_PANEL_INCHES))
        for plot in (plots.savings_by_home, plots.savings_by_month, plots.mean_day, plots.daily_peaks)
    }
    html = render_page(TEMPLATE, report=assessment, pictures=pictures, batteries_alone=BATTERIES_ALONE)
    write_private(page, html.encode())
    indent = 2 if assessment.homes <= MAX_INDENTED_HOMES else -1
    as_json = msgspec.json.format(msgspec.json.encode(assessment), indent=indent)
    write_private(page.with_suffix(".json"), as_json + b"\n")
    rows = [_row_of(assessment, meter) for meter in assessment.days_by_home | assessment.homes_left_out]
    note = "not in the customer list, or ignored"
    rows += [_row_of(assessment, meter) | {"note": note} for meter in assessment.meters_left_out]
    write_private(page.with_suffix(".csv"), write_table(list(rows[0]), rows))
    ranking = [_area_row(assessment, rank, area) for rank, area in enumerate(assessment.areas, 1)]
    areas_file = page.with_name(f"{page.stem}-areas.csv")
    if ranking:
        write_private(areas_file, write_table(list(ranking[0]), ranking))
    else:
        areas_file.unlink(missing_ok=True)  # it would belong to an earlier report


def _area_row(assessment: Assessment, rank: int, area: AreaFigures) -> dict[str, str | Decimal]:
    row: dict[str, str | Decimal] = {
        "rank": Decimal(rank),
        "area": area.name,
        "homes": Decimal(area.homes),
        "solar_homes": Decimal(area.solar_homes),
        "currency": assessment.currency,
    }
    for name, case in area.cases.items():
        for kind, amount in msgspec.structs.asdict(case).items():
            if name != TODAY or kind.startswith(("bill", "peak")):
                row[_heading(name, kind)] = Decimal(f"{amount:.2f}")
    return row


def _heading(case: str, kind: str) -> str:
    return f"{case}_{kind}".replace("-", "_").replace(" ", "_")


def _row_of(assessment: Assessment, meter: str) -> dict[str, str | Decimal]:
    days = assessment.days_by_home.get(meter, 0)
    row: dict[str, str | Decimal] = {"meter": meter, "days": Decimal(days), "currency": assessment.currency}
    for name, case in assessment.cases.items() if days else ():
        for kind, amount in msgspec.structs.asdict(case.homes[meter]).items():
            if name != TODAY or kind.startswith("bill"):
                row[_heading(name, kind)] = Decimal(f"{amount:.2f}")
    row["note"] = assessment.homes_left_out.get(meter, "")
    if assessment.areas:
        row["area"] = assessment.area_by_home.get(meter, "")
    return row
