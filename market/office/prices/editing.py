"""Change a market's prices: what the form or the text of a tariff file changes, and saving that."""

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, Final

import msgspec
import yaml
from msgspec.structs import replace

from identity import files
from market.billing.bills.inside_prices import inside_history, with_inside_price
from market.billing.bills.key import BillingError, NoGain, SharingKey, make_period
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, read_text
from market.office.changes.change_log import changing_tariff
from market.office.customers.lookup import customers_in_file
from market.office.invoice_runs.progress import forget_preview
from market.office.prices.price_doubts import with_confirmed
from market.office.prices.price_form import PriceForm
from market.office.prices.price_kinds import VAT_RATE, read_number, read_price
from market.office.prices.tariff_text import parse_tariff, require_own_file
from market.pricing.unmeant_prices import FORM_SOURCE, is_example, require_own_prices
from market.storage.agenda import AHEAD
from market.storage.countries import EXAMPLE_SOURCE
from market.storage.folder import Town
from market.storage.on_demand import is_asked
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor
from market.tariffs.charges import NamedTariff, Rate
from market.tariffs.earlier_values import with_value
from market.tariffs.history import other_currency
from market.tariffs.marketable import require_marketable
from market.tariffs.mistakes import refuse_mistakes
from market.tariffs.price_lines import (
    INSIDE,
    PRICE_FIELDS,
    VAT,
    Price,
    PriceKey,
    extended,
    form_problem,
    prices_of,
    prices_on,
)
from market.tariffs.tariff import EarlierVat, Tariff, TariffError
from market.tariffs.times import Validity
from wattloom.file_locks import lock_file
from wattloom.form import WrongField
from wattloom.messages import Message, prefixed

MAX_TARIFFS: Final = 100


class PriceRow(msgspec.Struct, frozen=True, kw_only=True):
    """The prices from a day on, without VAT: cents per kWh, monthly fees of a member and a metering point."""

    first: date
    energy_cents: Decimal
    feed_in_cents: Decimal
    fee: Decimal
    meter_fee: Decimal
    joining_fee: Decimal


class PriceChange(msgspec.Struct, frozen=True, kw_only=True):
    """One price of a tariff that changes on the day `first`; `before` or `after` is None if it is absent."""

    tariff: str
    key: PriceKey
    first: date
    before: Price | None
    after: Price | None


@dataclass(frozen=True, slots=True)
class PricePlan:
    """A checked tariff file and sharing key, and those that they replace; a faulty file is None."""

    text: str
    tariff: Tariff
    key: SharingKey
    before: Tariff | None
    key_before: SharingKey

    @property
    def digest(self) -> str:
        """A hash by which a confirmation shows that it belongs to this plan."""
        return hashlib.sha256(
            msgspec.json.encode([self.text, self.key, self.before, self.key_before])
        ).hexdigest()

    def changes(self) -> Iterator[PriceChange]:
        """Yield each changed price once, on the first day of the change; VAT counts as a price."""
        yield from price_changes(self.before, self.tariff)
        old = single_prices(self.before or self.tariff, self.key_before)
        for key, history in single_prices(self.tariff, self.key).items():
            first, listed = self.tariff.valid_from, None
            for end in sorted({last for last, _ in (*old[key], *history) if last >= first}):
                was, now = (next(price for last, price in it if end <= last) for it in (old[key], history))
                if was != now and (was, now) != listed:
                    yield PriceChange(tariff="", key=key, first=first, before=was, after=now)
                first = min(end, date.max - timedelta(days=1)) + timedelta(days=1)
                listed = (was, now)


def price_changes(before: Tariff | None, after: Tariff) -> Iterator[PriceChange]:
    """Yield each price in the lines of two tariffs that differs, on the first day of the difference."""
    names = {each.name: None for tariff in (after, before) if tariff for each in tariff.tariffs or ()}
    for name in ("", *names):
        owners = [each.find(name) if name else each for each in (before, after) if each]
        parts = {
            part for part in PRICE_FIELDS for each in owners if isinstance(getattr(each, part, None), tuple)
        }
        old, new = (each.named(name if each.find(name) else "") if each else None for each in (before, after))
        days = {day for each in (old, new) if each for day in change_days(each) if day >= after.valid_from}
        listed = dict[PriceKey, object]()
        for day in sorted(days):
            was, now = (prices_on(each, day) if each else {} for each in (old, new))
            for key in (key for key in {**now, **was} if key.part in parts):
                pair = was.get(key), now.get(key)
                if pair[0] != pair[1] and pair != listed.get(key):
                    yield PriceChange(tariff=name, key=key, first=day, before=pair[0], after=pair[1])
                listed[key] = pair


def single_prices(tariff: Tariff, key: SharingKey) -> dict[PriceKey, list[tuple[date, Price | None]]]:
    """Return the histories of the prices that have no lines: the community's own energy, and VAT."""
    return {INSIDE: inside_history(key), VAT: [(last, Price(rate)) for last, rate in tariff.vat_history()]}


def price_rows(tariff: Tariff) -> list[PriceRow] | None:
    """Return a row for each change of prices; None if rows cannot state them, as with times of day."""
    rows = list[PriceRow]()
    for day in tariff.changes(line for part in _parts(tariff) for line in part):
        parts = [[each for each in part if each.covers(day)] for part in _parts(tariff)]
        charges, feed_in, fixed, meter_fees, joining_fees = parts
        if max(map(len, parts)) > 1 or tariff.peak or any(each.direction for each in meter_fees):
            return None
        if any(each.per_day for each in (*fixed, *meter_fees)):
            return None
        for rate in (*charges, *feed_in):
            plain = Rate(cents_per_kwh=rate.cents_per_kwh)
            if any(getattr(rate.undated(), name) != getattr(plain, name) for name in plain.__struct_fields__):
                return None
        rows.append(
            PriceRow(
                first=date.fromordinal(day),
                energy_cents=_amount(charges, "cents_per_kwh"),
                feed_in_cents=_amount(feed_in, "cents_per_kwh"),
                fee=_amount(fixed, "per_month"),
                meter_fee=_amount(meter_fees, "per_month"),
                joining_fee=_amount(joining_fees, "amount"),
            )
        )
    return rows


def first_free_day(town: Town, records: Records) -> date:
    """Return the first day whose prices can still change; earlier ones are billed."""
    return town.mode.first_free_day(town, records)


def change_days(tariff: Tariff) -> list[date]:
    """Return a tariff's first day, and those on which one of its prices changes."""
    return [date.fromordinal(day) for day in tariff.changes(line for *_, line in prices_of(tariff))]


def treasurers_form(town: Town, records: Records, name: str = "") -> PriceForm:
    """Return the form with the newest prices of the main tariff or a further one. May raise `TariffError`."""
    stated = town.stated_tariff()
    free = first_free_day(town, records)
    histories = () if name else single_prices(stated, town.sharing_key()).values()
    ends = [last for history in histories for last, _ in history[:-1]]
    newest = max([change_days(stated.named(name))[-1], *(last + timedelta(days=1) for last in ends)])
    return PriceForm(town, stated, name, free, max(free, newest))


def clerks_form(town: Town, today: date) -> PriceForm:
    """Return a utility's price form, which starts on the first day that the market has not opened yet."""
    stated = town.stated_tariff()
    free = today + timedelta(days=AHEAD + 1 if town.tariffs.first_days() else 0)
    return PriceForm(town, stated, "", free, max(free, stated.valid_from))


def clerks_text(town: Town, cells: Cells, today: date) -> str:
    """Return the tariff file that a utility's form makes. May raise `BadCells` or `TariffError`."""
    form = clerks_form(town, today)
    if (first := read_first_day(cells)) < form.shown:
        raise BadCells([CellProblem("the earliest day for new prices is %(day)s", "first", day=form.shown)])
    if first.toordinal() >= form.stated.end:
        form = PriceForm(town, extended(form.stated, first), "", form.free, form.shown)
    tariff = form.changed(cells, first, replaces_later=False)
    return as_yaml(with_confirmed(town, tariff, town.sharing_key(), first, form.per_kwh_cells(cells)))


def plan_prices(town: Town, records: Records, cells: Cells) -> PricePlan:
    """Return what a treasurer's form changes: the main tariff, the further `tariff`, or a `new_tariff`.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    TariffError, BillingError : a file has a mistake, or the prices do not fit together
    """
    form = treasurers_form(town, records, cells.get("tariff", ""))
    key = town.sharing_key()
    if "new_tariff" in cells:
        tariff = _with_new_tariff(form, cells)
    elif form.name:
        tariff = form.changed(cells, _free_day(cells, form.free), replaces_later=False)
    else:
        tariff, key = _with_main_prices(form, cells)
    try:
        refuse_mistakes(tariff)
    except WrongField as error:
        raise TariffError(form_problem(error)) from error
    text = as_yaml(with_confirmed(town, tariff, key, form.free, form.per_kwh_cells(cells)))
    if form.name or "new_tariff" in cells:
        return plan_text(town, records, text)
    with fitting_key("inside_cents"):
        return plan_text(town, records, text, key=key)


def plan_text(town: Town, records: Records, text: str, *, key: SharingKey | None = None) -> PricePlan:
    """Check a tariff file, and a new sharing key if one is given; raise `TariffError` or `BillingError`."""
    settings = town.settings
    require_own_file(town)
    tariff = parse_tariff(text.encode(), settings.tariff)
    key_before = town.sharing_key()
    if tariff.spot is not None:
        raise TariffError(prefixed(tariff.name, Message("this market has no spot prices; remove spot")))
    town.require_usable(tariff)
    require_marketable(tariff)
    billed = next(filter(None, map(records.split_tariff, records.value_months())), None)
    if billed is not None and tariff.currency != billed.currency:  # these markets keep no history of tariffs
        raise TariffError(other_currency(tariff, billed.currency))
    free = max(first_free_day(town, records), tariff.valid_from)
    require_own_prices(town, tariff, free, key or key_before)
    ends = [each.until.toordinal() + 1 for each in (key or key_before).earlier_prices or ()]
    later = (day for day in (*tariff.changes(), *ends) if day > free.toordinal())
    # A whole week, because a price may hold on some days of the week only.
    days = {
        day + more for day in (free.toordinal(), *later) for more in range(7) if tariff.covers(day + more)
    }
    for day in map(date.fromordinal, sorted(days)) if town.mode.has_daily_bills else ():
        make_period(tariff, key or key_before, first=day, days=1, slot_s=settings.slot_s, organisation="any")
    before = None
    with suppress(TariffError):  # the new text replaces a file with a mistake
        before = town.stated_tariff()
    return PricePlan(text, tariff, key or key_before, before, key_before)


def save_plan(town: Town, records: Records, plan: PricePlan, by: ChangeAuthor) -> None:
    """Replace the tariff file and the sharing key; raise `BillingError` while days are being billed."""
    with lock_file(town.path / "tariff.lock", wait=True):
        if is_asked(town.path):
            raise BillingError("days are being billed; wait until that is done")
        with changing_tariff(town, records, by):
            files.replace(town.path / town.settings.tariff, plan.text.encode(), mode=files.PUBLIC)
            if plan.key != plan.key_before:
                files.replace(
                    town.path / town.settings.sharing, as_yaml(plan.key).encode(), mode=files.PUBLIC
                )
    forget_preview(town)


def save_prices(town: Town, records: Records, cells: Cells, by: ChangeAuthor) -> None:
    """Save a treasurer's form without a preview; raises as `plan_prices` and `save_plan`."""
    save_plan(town, records, plan_prices(town, records, cells), by)


@contextmanager
def fitting_key(column: str) -> Iterator[None]:
    """Turn `NoGain`, raised if the price of shared energy does not fit the tariff, into a form error."""
    try:
        yield
    except NoGain as error:
        problem = CellProblem(
            "the community's own energy must cost between the two prices of the grid at all times",
            column,
        )
        raise BadCells([problem]) from error


def has_comments(text: str) -> bool:
    """Tell whether a YAML text seems to have comments, which a form does not keep."""
    return re.search(r"(^|\s)#", text) is not None


def read_first_day(cells: Cells) -> date:
    """Return the day in the cell `first`. May raise `BadCells`."""
    problems = list[CellProblem]()
    with noting(problems):
        if (first := read_day(cells.get("first", ""), "first")) is not None:
            return first
    raise BadCells(problems or [CellProblem("is blank; fill it in", "first")])


def _free_day(cells: Cells, free: date) -> date:
    if (first := read_first_day(cells)) < free:
        raise BadCells(
            [CellProblem("days before %(day)s are billed, and keep their prices", "first", day=free)]
        )
    return first


def _with_main_prices(form: PriceForm, cells: Cells) -> tuple[Tariff, SharingKey]:
    """Return the main tariff and the key with the cells' prices and VAT, which replace all later ones."""
    town = form.town
    stated = form.stated
    problems = list[CellProblem]()
    first = form.shown
    key = town.sharing_key()
    tariff = stated
    cells = {**{each.cell: "" for each in form.fields() if each.kind and each.kind.is_required}, **cells}
    with noting(problems):
        first = _free_day(cells, form.free)
    is_first_entry = stated.source == EXAMPLE_SOURCE and form.free == date.min
    is_from_start = is_first_entry or is_example(town, stated) or first <= stated.valid_from
    days = Validity(valid_from=None if is_from_start else first)
    with noting(problems):
        if town.settings.sharing:
            price = read_price(cells.get("inside_cents", ""), "inside_cents", INSIDE, town.mode)
            key = with_inside_price(key, price, days)
    with noting(problems):
        wider = PriceForm(town, extended(stated, first), "", form.free, form.shown)
        tariff = wider.changed(cells, days.valid_from, replaces_later=True)
    with noting(problems):
        tariff = _with_vat(tariff, read_number(cells.get("vat_percent", ""), "vat_percent", VAT_RATE), days)
        if tariff.vat_percent and _lacks_vat_id(town):
            raise CellProblem("first enter your VAT ID on the page Community", "vat_percent")
    if problems:
        raise BadCells(problems)
    rows = price_rows(tariff)
    inside = key.inside_cents_per_kwh
    if rows and inside is not None and not rows[-1].feed_in_cents <= inside <= rows[-1].energy_cents:
        raise BadCells([CellProblem("must lie between the two prices of the grid", "inside_cents")])
    if town.mode.supplies_grid_energy:
        tariff = replace(tariff, includes_suppliers_vat=not tariff.vat_percent or msgspec.UNSET)
    source = FORM_SOURCE if stated.source == EXAMPLE_SOURCE else stated.source
    return replace(tariff, source=source, valid_from=first if is_from_start else stated.valid_from), key


def _lacks_vat_id(town: Town) -> bool:
    """Tell whether the tariff's VAT is charged by a community that has entered no VAT ID."""
    written = None if town.mode.has_member_terms else customers_in_file(town)
    return written is not None and not written.utility.vat_id


def _with_vat(tariff: Tariff, percent: Decimal, days: Validity) -> Tariff:
    """Return a tariff with a rate of VAT from a day on. An invoice has one rate for each month."""
    *earlier, _ = with_value(tariff.vat_history(), percent, days)
    if earlier and (earlier[-1][0] + timedelta(days=1)).day != 1:
        raise CellProblem("a new rate of VAT must begin on the first day of a month", "first")
    rates = tuple(EarlierVat(until=last, percent=each) for last, each in earlier)
    return replace(tariff, vat_percent=percent, earlier_vat=rates or msgspec.UNSET)


def _with_new_tariff(form: PriceForm, cells: Cells) -> Tariff:
    """Add a further tariff. Its prices hold on all days, so that members can have it from any month on."""
    stated = form.stated
    problems = list[CellProblem]()
    with noting(problems):
        if not (name := read_text(cells["new_tariff"], "new_tariff", longest=60)):
            raise CellProblem("is blank; fill it in", "new_tariff")
        if stated.find(name):
            raise CellProblem("a tariff has this name already; choose another", "new_tariff")
        if len(stated.tariffs or ()) >= MAX_TARIFFS:
            raise CellProblem("a market can have %(most)s further tariffs", "new_tariff", most=MAX_TARIFFS)
        added = replace(stated, tariffs=(*(stated.tariffs or ()), NamedTariff(name=name)))
        return PriceForm(form.town, added, name, date.min, form.shown).changed(
            cells, None, replaces_later=False
        )
    raise BadCells(problems)


def _parts(tariff: Tariff) -> Iterable[Iterable[Any]]:
    return tariff.charges, tariff.feed_in, tariff.fixed, tariff.meter_fees or (), tariff.joining_fees or ()


def _amount(lines: Sequence[object], field: str) -> Decimal:
    return Decimal(getattr(lines[0], field) if lines else 0)


def as_yaml(record: object) -> str:
    """Return a record as YAML, without the fields that are None, and without a tariff's default."""
    if isinstance(record, Tariff) and record.bill_both_registers:
        record = msgspec.structs.replace(record, bill_both_registers=msgspec.UNSET)

    def stated(tree: object) -> object:
        if isinstance(tree, dict):
            return {name: stated(each) for name, each in tree.items() if each is not None}
        return [stated(each) for each in tree] if isinstance(tree, list | tuple) else tree

    return yaml.safe_dump(stated(msgspec.to_builtins(record)), sort_keys=False, allow_unicode=True)
