"""Correct a price that has been billed. The next invoice run then corrects the invoices.

Under the official split, the month's tariff is replaced, and the ledger gets corrected bills. In other
markets the ledger's prices are final, so the correction is stored beside them and changes only invoices.
"""

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal

import msgspec
from msgspec.structs import replace

from market.billing.bills.inside_prices import with_inside_price
from market.billing.bills.key import SharingKey, make_period
from market.billing.invoicing.months import DAY, days_of, months_later
from market.billing.invoicing.numbering import writing
from market.corrections.amounts.corrected_prices import PriceCorrection
from market.corrections.marks.price_corrections import add_correction, read_corrections
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, unit_problem
from market.office.changes.change_log import log_action
from market.office.invoice_runs.progress import forget_preview
from market.office.invoice_runs.split_bills import kept_tariff
from market.office.invoice_runs.tariff_entry import read_next
from market.office.prices.editing import (
    PricePlan,
    as_yaml,
    first_free_day,
    fitting_key,
    plan_text,
    read_first_day,
    save_plan,
)
from market.office.prices.price_doubts import with_confirmed
from market.office.prices.price_form import PriceForm
from market.office.prices.price_kinds import read_price
from market.pricing.unmeant_prices import tariff_without_example
from market.storage.agenda import AHEAD
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from market.tariffs.marketable import require_marketable
from market.tariffs.price_lines import FEES, INSIDE, PER_KWH, Price, PriceKey, prices_of, prices_on
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import is_below_one_cent, lacks_decimal_mark
from market.typed_numbers import has_cent_unit
from wattloom.form import read_text


class BilledPrice(msgspec.Struct, frozen=True, kw_only=True):
    """A price of the main or a further `tariff`; `choice` names it in the form."""

    choice: str
    tariff: str
    key: PriceKey


@dataclass(frozen=True, slots=True)
class CorrectionPlan:
    """A checked correction of billed days.

    Attributes
    ----------
    tariffs : for each month that it changes, the tariff so far
    wrong : the prices that it replaces
    file : the same change in the tariff file or sharing key; None if these stay
    """

    correction: PriceCorrection
    tariffs: dict[date, Tariff]
    wrong: list[Price]
    file: PricePlan | None

    @property
    def digest(self) -> str:
        """A hash by which a confirmation shows that it belongs to this plan."""
        parts = [self.correction, self.tariffs, self.file and self.file.digest]
        return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()


def last_final_day(town: Town, records: Records, today: date) -> date | None:
    """Return the last day whose prices only a correction can change; None if there is none."""
    if town.mode.opens_days_ahead:
        noted = read_next(town)
        opened = noted.last_opened if noted else today + timedelta(days=AHEAD)
        return opened if town.tariffs.first_days() else None
    free = first_free_day(town, records)
    return None if free == date.min else free - DAY


def billed_prices(town: Town, records: Records) -> list[BilledPrice]:
    """Return the prices that can be corrected. May raise `TariffError`."""
    stated = town.tariff()
    kept = filter(None, map(records.split_tariff, records.value_months()))
    keys = dict[tuple[str, PriceKey], None]()
    if town.settings.sharing:
        keys["", INSIDE] = None
    for tariff in dict.fromkeys((stated, *kept)):
        keys |= {("", key): None for key, *_ in prices_of(tariff)}
        for own in tariff.tariffs or ():
            prices = prices_of(tariff.named(own.name))
            keys |= {(own.name, key): None for key, *_ in prices if getattr(own, key.part, None)}
    keys |= dict.fromkeys(_fees_of_zero(town, stated, keys))
    return [BilledPrice(choice=f"{key.cell}:{name}", tariff=name, key=key) for name, key in keys]


def _fees_of_zero(
    town: Town, stated: Tariff, known: Iterable[tuple[str, PriceKey]]
) -> Iterator[tuple[str, PriceKey]]:
    """Yield the tariff and the key of each usual fee that has no line, because it has always been 0."""
    with_lines = {(name, key.part) for name, key in known}
    for name in ("", *(each.name for each in stated.tariffs or ())):
        for field in PriceForm(town, stated, name, date.min, stated.valid_from).fields():
            part = field.key.part
            is_own = not name or getattr(stated.find(name), part, None) == ()
            if part in FEES and is_own and (name, part) not in with_lines:
                yield name, field.key


def plan_correction(town: Town, records: Records, cells: Cells, today: date) -> CorrectionPlan:
    """Check the correction in the cells `price`, `value`, `first` and `last`; a blank `last` means no end.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    TariffError, BillingError : a file has a mistake, or the price does not fit the others
    """
    final = last_final_day(town, records, today) or date.min
    typed = _read_correction(town, records, cells, today, final)
    correction = replace(typed, valid_until=min(typed.valid_until or final, final))
    tariffs = dict[date, Tariff]()
    wrong = dict[Price, None]()
    for month, tariff in _billed_tariffs(town, records, correction).items():
        days = [
            day
            for day in days_of(month)
            if correction.covers(day.toordinal()) and tariff.covers(day.toordinal())
        ]
        if correction.key == INSIDE:
            _require_gain(town, tariff, correction.price, days)
            if days:
                tariffs[month] = tariff
            continue
        own = tariff.named(correction.tariff)
        billed = (_billed_price(own, correction, day) for day in days)
        if replaced := [price for price in billed if price is not None and price != correction.price]:
            require_marketable(corrected := correction.applied_to(tariff))
            corrected.named(correction.tariff).calendar([town.settings.slots_of(day).start for day in days])
            tariffs[month] = tariff
            wrong.update(dict.fromkeys(replaced))
    if not tariffs:
        raise BadCells([CellProblem("no billed day in this time has another price", "value")])
    with fitting_key("value"):
        return CorrectionPlan(correction, tariffs, list(wrong), _plan_files(town, records, typed, cells))


def save_correction(
    town: Town, records: Records, cells: Cells, today: date, *, digest: str, by: ChangeAuthor
) -> bool:
    """Enter a correction if it still has the `digest` of its preview, and return whether it had.

    Raises as `plan_correction`, and `InvoicesBusy` while invoices are being written.
    """
    with writing(town.invoices):
        plan = plan_correction(town, records, cells, today)
        if plan.digest != digest:
            return False
        correction = plan.correction
        if plan.file is not None:  # first, so that after a crash the same correction can be entered again
            save_plan(town, records, plan.file, by)
        if town.mode.has_daily_bills:
            add_correction(town.path, correction)
        else:
            starts_s = {town.settings.slots_of(month).start: each for month, each in plan.tariffs.items()}
            records.put_split_tariffs({at_s: correction.applied_to(each) for at_s, each in starts_s.items()})
    key = correction.key
    label = " ".join(filter(None, (correction.tariff, key.part, key.name, key.times, key.field)))
    before = {"corrected_price": f"{label}: {', '.join(map(str, plan.wrong))}" if plan.wrong else ""}
    after = {
        "corrected_price": f"{label}: {correction.price}",
        "since": str(correction.valid_from),
        "until": str(correction.valid_until),
    }
    log_action(records, by, ChangeSubject.TARIFF, "", before, after)
    forget_preview(town)
    return True


def _read_correction(town: Town, records: Records, cells: Cells, today: date, final: date) -> PriceCorrection:
    """Return the correction as it was typed, possibly without a last day."""
    chosen = next((each for each in billed_prices(town, records) if each.choice == cells.get("price")), None)
    if chosen is None:
        raise BadCells([CellProblem("choose one of the prices", "price")])
    problems = list[CellProblem]()
    price = None
    first = None
    last = None
    with noting(problems):
        is_signed = chosen.key.field == PER_KWH
        price = read_price(cells.get("value", ""), "value", chosen.key, town.mode, is_signed=is_signed)
        is_whole_price = is_signed and chosen.key.spot_factor is None and price.grid_percent is None
        is_too_high = is_signed and lacks_decimal_mark(price.amount, town.tariff().currency)
        is_too_low = is_whole_price and is_below_one_cent(price.amount)
        if (is_too_high or is_too_low) and not has_cent_unit(cells["value"]):
            raise unit_problem(price.amount, "value")
    with noting(problems):
        if (first := read_first_day(cells)) > final:
            raise CellProblem("this day is not billed yet; enter its price as a new one", "first")
        first = max(first, min(town.tariffs.first_days(), default=first))  # no earlier day is billed
        if town.mode.has_daily_bills and first < (earliest := town.earliest_day(today)):
            raise CellProblem(
                "days before %(day)s can no longer be corrected; write a charge or credit",
                "first",
                day=earliest,
            )
    with noting(problems):
        if (last := read_day(cells.get("last", ""), "last")) and first and last < first:
            raise CellProblem("is before the first day", "last")
        if last and last > final:
            raise CellProblem(
                "days after %(day)s are not billed yet; write that day, or leave this blank",
                "last",
                day=final,
            )
    if problems or price is None or first is None:
        raise BadCells(problems)
    key = town.sharing_key()
    earlier = tuple(each.inside_percent for each in key.earlier_prices or () if each.inside_percent)
    is_plain_fee = chosen.key.part in FEES and not chosen.key.applies_to and bool(price.amount)
    return PriceCorrection(
        valid_from=first,
        valid_until=last,
        entered_on=today,
        key=chosen.key,
        price=price,
        tariff=chosen.tariff,
        inside_percent=key.inside_percent,
        earlier_percents=earlier or msgspec.UNSET,
        fills_gaps=is_plain_fee or msgspec.UNSET,
    )


def _billed_price(tariff: Tariff, correction: PriceCorrection, day: date) -> Price | None:
    """Return the price that a correction replaces on a day; None if it leaves the day alone."""
    prices = prices_on(tariff, day)
    if correction.fills_gaps and all(key.part != correction.key.part for key in prices):
        return Price(Decimal(0))
    return prices.get(correction.key)


def _billed_tariffs(town: Town, records: Records, correction: PriceCorrection) -> dict[date, Tariff]:
    """Return the tariff of each billed month that a correction touches, with the earlier corrections."""
    month = date.fromordinal(correction.first).replace(day=1)
    found = dict[date, Tariff]()
    while correction.touches(month):
        if town.mode.has_daily_bills:
            end = months_later(month, 1)
            found[month] = tariff_without_example(town, month, before=end) or town.tariff(before=end)
            for earlier in read_corrections(town.path):
                if earlier.touches(month):
                    found[month] = earlier.applied_to(found[month])
        elif billed := records.split_tariff(town.settings.slots_of(month).start):
            tariff = kept_tariff(town, billed, town.stated_tariff(), month)
            if not correction.tariff or tariff.find(correction.tariff):
                found[month] = tariff
        month = months_later(month, 1)
    return found


def _require_gain(town: Town, tariff: Tariff, inside: Price, days: list[date]) -> None:
    """Refuse a price for the community's own energy that leaves a home worse off than the tariff."""
    key = with_inside_price(SharingKey(), inside)
    slot_s = town.settings.slot_s
    with fitting_key("value"):
        for day in days:
            make_period(tariff, key, first=day, days=1, slot_s=slot_s, organisation="any")


def _plan_files(town: Town, records: Records, correction: PriceCorrection, cells: Cells) -> PricePlan | None:
    """Return the correction as a change of a treasurer's files; a utility enters its next tariff itself."""
    if not town.mode.has_treasurer:
        return None
    stated = town.stated_tariff()
    key = town.sharing_key()
    if correction.key == INSIDE:
        key = with_inside_price(key, correction.price, correction)
    corrected = with_confirmed(town, correction.applied_to(stated), key, date.min, {"value": cells["value"]})
    if corrected != stated:
        return plan_text(town, records, as_yaml(corrected), key=key)
    if correction.key != INSIDE:
        return None
    return plan_text(town, records, read_text(town.path / town.settings.tariff), key=key)
