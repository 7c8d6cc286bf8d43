"""Avoid billing a meter's day again after the home that paid for it has been erased.

Erasure frees a home's meters for other homes, so only its invoices show which days are already billed.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import date

from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_section import MeterUse
from market.corrections.amounts.differences import standing_of
from market.households.household import Household
from market.meter_files.splits.points import PointDirection
from market.office.invoice_runs.months import InvoiceRunContext
from market.storage.records.points import MeteringPoint
from wattloom.messages import Message, Text


def billed_to_erased(
    office: InvoiceRunContext, sent: Mapping[str, Sequence[IssuedInvoice]], month: date
) -> dict[str, list[Text]]:
    """Return the homes whose meter was already billed to an erased home on one of their days.

    Each home comes with a message that names the remedy.
    """
    billed = defaultdict[str, list[tuple[date, str, MeterUse]]](list)
    for erased in sorted(office.town.erased_homes()):
        standing = standing_of(sent.get(erased, ()), month)
        if standing is not None and standing.latest.metered is not None:
            days = [each.day for each in standing.days if each.metered_wh or each.ledger_nano]
            for use in standing.latest.metered.meters:
                billed[use.meter] += [(day, standing.latest.printed_number, use) for day in days]
    if not billed:
        return {}
    found = dict[str, list[Text]]()
    points = office.records.points()
    for home in office.records.households():
        own = points.get(home.home, ())
        meters = {home.meter, home.feed_in_meter, *(each.meter for each in home.former_meters)}
        twice = [
            (day, number)
            for meter in meters.union(each.point for each in own)
            for day, number, use in billed.get(meter, ())
            if home.takes_part(day) and _has_meter(home, own, use, day, office.town.settings.slots_of(day))
        ]
        if twice:
            day, number = max(twice)
            found[home.home] = [
                Message(
                    "invoice %(number)s has billed its meter until %(day)s, to a home that is erased; "
                    "correct this home's days or meter",
                    number=number,
                    day=day,
                )
            ]
    return found


def _has_meter(
    home: Household, points: Sequence[MeteringPoint], use: MeterUse, day: date, slots: range
) -> bool:
    """Tell whether a home has the meter or metering point of `use` during that use, on the given day."""
    start_s = max(slots.start, int(use.start.timestamp()))
    end_s = min(slots.stop, int(use.end.timestamp()))
    if not points:
        return any(each.meter == use.meter for each in home.meters_between(start_s, end_s))
    direction = PointDirection.GENERATION if use.feed_in else PointDirection.CONSUMPTION
    own = (each for each in points if each.since <= day <= (each.until or date.max))
    return start_s < end_s and any(each.key == (use.meter, direction) for each in own)
