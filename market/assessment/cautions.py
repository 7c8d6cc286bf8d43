"""The reasons to doubt an assessment. Its first page shows each finding, and the command adds the remedy."""

import re
import shlex
from collections.abc import Iterator, Sequence
from datetime import date
from typing import Final

import numpy as np

from market.assessment.customers import CustomerList
from market.assessment.files import Readings
from market.assessment.invoices import Outcome
from market.assessment.prices import shareable_wh
from market.assessment.readings import MeterReadings
from market.local_time import local_time
from market.meter_files.curves.recording import read_options
from market.meter_files.meter_file import NAME_REGISTERS, NETTED
from market.meter_files.meter_table.vocabulary import fold
from market.tariffs.cautions import Caution, cannot_pay, coarse_peak_caution, sharing_cautions
from market.tariffs.mistakes import Doubt, doubt_parts, spot_unit_doubts
from market.tariffs.tariff import Tariff

GENERATED_HOMES: Final = Caution("the homes are generated", "name your own meter file to assess real ones")
EXAMPLE_PRICES: Final = Caution("the prices are an example", "name your own tariff with --tariff")
GRID_GAINS: Final = Caution(
    "the grid gains, because the tariff lists more grid fees on neighbours' energy than on the utility's. "
    "If the energy price includes a grid fee, the utility's loss is overstated",
    "list that fee as a charge of its own, with part: grid",
)

LEAST_IMPORT_WH_A_DAY: Final = 500
LEAST_IMPORT_SHARE: Final = 0.02
"""A meter imports almost nothing below this share of its export, or below `LEAST_IMPORT_WH_A_DAY`."""
UNPAID_SHARE: Final = 0.25
"""There is a caution if sharing cannot pay for more than this share of the energy that could be shared."""
AREA_HEADING: Final = re.compile(
    r"\b(areas?|zones?|ons|ts)\b|transform|trafo|station|feeder|district|neighbou?rhood|community|region|cluster"
    r"|ortsnetz|umspann|abgang|strang|gebiet|bereich|bezirk|quartier|gemeinde|gemeinschaft|ortsteil|stadtteil"
)
PRICE_HEADING: Final = re.compile(
    r"tarif|price|preis|\b(rates?|cents?|ct|rp|plan)\b|produ[ck]t\b|vergue?tung"
)
NAMED_ITEMS: Final = 3


def tariff_cautions(tariff: Tariff, name: str, readings: Readings) -> Iterator[Caution]:
    """Yield the cautions about a tariff as it is written, for the assessed days."""
    summary = readings.summary
    days = readings.selection.days
    yield from sharing_cautions(tariff, name, days[0], days[-1])
    yield from map(_caution_of, doubt_parts(tariff))
    if tariff.bill_both_registers and summary.has_unclear_columns:
        yield Caution(f"the tariff bills both registers, but a meter's {NETTED}", str(NAME_REGISTERS))
    if coarse := coarse_peak_caution(tariff, max(summary.steps_s), days[0], days[-1]):
        yield coarse._replace(finding=f"for some meters, {coarse.finding}")
    if days[0] < tariff.valid_from:
        yield Caution(
            f"the tariff begins on {tariff.valid_from}. Earlier days are billed at its first prices"
        )
    if days[-1] > (tariff.valid_until or date.max):
        yield Caution(f"the tariff ends on {tariff.valid_until}. Later days are billed at its last prices")
    if summary.first is not None:
        start_s, file = summary.first
        zone = summary.zones[file]
        if local_time(start_s, zone).utcoffset() != local_time(start_s, tariff.zone).utcoffset():
            yield Caution(f"times were converted from {zone} to the tariff's time zone, {tariff.time_zone}")


def price_cautions(tariff: Tariff, today: Sequence[Outcome], known: Sequence[Caution]) -> Iterator[Caution]:
    """Yield the cautions that only the prices of the assessed slots show, beyond the `known` ones."""
    calendar = tariff.calendar(np.concatenate([month.slots for month in today]))
    if calendar.spot is not None:
        yield from map(_caution_of, spot_unit_doubts(tariff, calendar.spot))
    prices = tariff.prices_at(calendar)
    energy_wh = shareable_wh(today)
    unpaid_wh = energy_wh[prices.utility <= prices.neighbours + prices.feed_in].sum()
    is_known = any(caution.denies_gain for caution in known)
    if unpaid_wh > UNPAID_SHARE * energy_wh.sum() and not is_known:
        yield cannot_pay(f" for {100 * unpaid_wh / energy_wh.sum():.0f} % of the energy that could be shared")


def reading_cautions(readings: Readings, customers: CustomerList | None) -> Iterator[Caution]:
    """Yield the cautions about files, meters and homes."""
    homes = readings.meters
    if skipped := readings.summary.skipped_files:
        names = [reason.file.name for reason in skipped]
        yield Caution(f"files without readings: {_counted(names)}", str(skipped[0].within_file()))
    if disputed := [home for home in homes if home.dispute]:
        names = [home.meter for home in disputed]
        yield Caution(
            f"meters on which the files disagree: {_counted(names)}. These days of these meters are left out",
            disputed[0].dispute,
        )
    if customers:
        yield from _list_cautions(readings, customers)
    unpaired = [home for home in homes if home.meter not in readings.pairing.feed_in_meters]
    if producers := likely_producers(unpaired):
        remedy = (
            "name a customer list with --customers, which pairs export meters in its column feed_in_meter, "
            f"or leave a production meter out with {read_options(producers[0], 'ignore')[0]}"
        )
        yield Caution(
            f"meters that import almost nothing: {_counted(producers)}. Each counts as a home of its own. "
            "If it is another home's production or export meter, the saving is too high",
            customers.pairing_remedy() if customers else remedy,
        )
    if left_out := readings.selection.homes_left_out:
        percent = 100 * readings.selection.left_out_share
        share = f"{percent:.1f} %" if percent >= 0.1 else "less than 0.1 %"
        yield Caution(
            f"the amounts leave out {share} of the homes' days, which belong to {len(left_out):,} of the "
            f"{len(homes):,} homes. With all days, savings and losses are probably higher"
        )


def _unused_column_cautions(customers: CustomerList) -> Iterator[Caution]:
    """Yield a caution if unread columns of the list look like areas, and another if some look like prices."""
    prices = [heading for heading in customers.unread_columns if PRICE_HEADING.search(fold(heading))]
    others = [heading for heading in customers.unread_columns if heading not in prices]
    if areas := [heading for heading in others if AREA_HEADING.search(fold(heading))]:
        yield Caution(
            f"columns of the customer list that look like areas, and were not used: {', '.join(areas)}",
            f"if homes may share only within such an area, give --areas {shlex.quote(areas[0])}",
        )
    if prices:
        yield Caution(
            f"columns of the customer list that look like prices, and were not used: {', '.join(prices)}",
            "if homes have different prices, give the columns the headings tariff and feed_in_cents_per_kwh",
        )


def _list_cautions(readings: Readings, customers: CustomerList) -> Iterator[Caution]:
    yield from _unused_column_cautions(customers)
    pairing = readings.pairing
    if pairing.without_readings:
        yield Caution(
            f"meters of the customer list that have no readings: {_counted(pairing.without_readings)}. "
            "Their energy is missing from all amounts",
            "add their readings, or check that the list and the meter files spell the IDs alike",
        )
    if readings.unlisted:
        yield Caution(
            f"meters that are not in the customer list, and are left out: {_counted(readings.unlisted)}",
            customers.pairing_remedy(),
        )
    if pairing.exporting_twice:
        yield Caution(
            f"homes whose main meter exports although they have a feed-in meter: "
            f"{_counted(pairing.exporting_twice)}. Only the feed-in meter's export counts. If that meter "
            "measures all production, the saving is too high",
            "remove a production meter from the column feed_in_meter, and check that the columns are not "
            "swapped",
        )


def likely_producers(meters: Sequence[MeterReadings]) -> list[str]:
    """Return the meters that look like those of solar plants, whose inverters draw a little at night."""
    return [meter.meter for meter in meters if _imports_almost_nothing(meter)]


def _imports_almost_nothing(meter: MeterReadings) -> bool:
    days = int(np.count_nonzero(meter.readings))
    least_wh = max(LEAST_IMPORT_WH_A_DAY * days, LEAST_IMPORT_SHARE * meter.export_wh)
    return meter.import_wh < min(least_wh, meter.export_wh)


def _counted(names: Sequence[str]) -> str:
    return ", ".join(names) if len(names) <= NAMED_ITEMS else f"{len(names):,}, such as {names[0]}"


def _caution_of(doubt: Doubt) -> Caution:
    return Caution(str(doubt.finding), str(doubt.advice))


def lacks_tariffs(names: Sequence[str]) -> Caution:
    """Return the caution for a customer list that names tariffs, although only one is given."""
    return Caution(
        f"the customer list has tariffs such as {names[0]}, but all homes are assessed on one tariff",
        "add them under tariffs in the file for --tariff",
    )
