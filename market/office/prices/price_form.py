"""The form of a tariff: a field for each price, and the tariff that the filled-in cells make.

The form changes single prices and adds prices for certain times. Everything else in the tariff stays.
"""

from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from itertools import pairwise
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.office.cells import BadCells, CellProblem, Cells, noting, read_text
from market.office.prices.price_kinds import ENERGY, KINDS, MEMBER_FEE, PriceKind, is_for_all, read_price
from market.storage.countries import LINE_NAMES
from market.storage.folder import Town
from market.tariffs.charges import Charge, ChargePart, EnergyFrom, Rate
from market.tariffs.price_lines import (
    PER_KWH,
    PRICE_FIELDS,
    Price,
    PriceKey,
    keys_of,
    priced,
    prices_of,
    prices_on,
    repriced,
    with_lists,
)
from market.tariffs.tariff import Tariff, TariffError
from market.tariffs.times import Validity
from wattloom.form import WrongField
from wattloom.messages import Message, prefixed

NEW_ROWS: Final = ("new1", "new2")
"""The prefixes of the cells that add a price for certain times."""


class PriceField(NamedTuple):
    """A price in the form. `line` is its newest line, or a new one if the tariff has no such price.

    `kind` is None unless it is one of the usual prices.
    """

    cell: str
    key: PriceKey
    price: Price
    line: Validity
    kind: PriceKind | None = None


@dataclass(frozen=True, slots=True)
class PriceForm:
    """The form of a market's tariff, or of its further tariff `name`, with the prices of the day `shown`.

    Prices before the day `free` can no longer change.
    """

    town: Town
    stated: Tariff
    name: str
    free: date
    shown: date

    @property
    def kinds(self) -> list[PriceKind]:
        """The usual prices of this market."""
        return [each for each in KINDS if each.is_offered(self.town.mode)]

    def fields(self) -> list[PriceField]:
        """Return the usual prices, and then all others."""
        tariff = self.stated.named(self.name)
        found = list[PriceField]()
        prices = prices_on(tariff, min(self.shown, tariff.valid_until or date.max))
        for kind in self.kinds:
            if lines := self._usual_lines(kind):
                keys = [keys_of(kind.part, line)[0] for line in lines]
                price = next((prices[key] for key in keys if key in prices), Price(Decimal(0)))
                found.append(PriceField(kind.cell, keys[-1], price, lines[-1], kind))
                prices = {key: each for key, each in prices.items() if key not in keys}
        newest = {key: line for key, _, line in sorted(prices_of(tariff), key=lambda each: each[2].first)}
        found += [PriceField(key.cell, key, price, newest[key]) for key, price in prices.items()]
        return [each for each in found if not (self.name and is_for_all(each.key))]

    def changed(self, cells: Cells, first: date | None, *, replaces_later: bool) -> Tariff:
        """Return the tariff with the cells' prices from the day `first` on, or on all days.

        A cell that is missing or unchanged leaves its price alone. With `replaces_later`, the usual prices
        replace all later ones even if they are unchanged.

        Raises
        ------
        BadCells : with a problem for each cell that cannot be used
        TariffError : the prices do not fit together, or a usual cell cannot tell which price it means
        """
        tariff = self.stated.named(self.name)
        fields = self.fields()
        days = Validity(valid_from=first)
        unclear = {each.cell for each in self.kinds} - {each.cell for each in fields}
        if not self.name and unclear.intersection(cells):
            raise TariffError(
                prefixed(tariff.name, Message("has more prices than the form; edit the tariff file"))
            )
        before = {part: list(getattr(tariff, part) or ()) for part in PRICE_FIELDS}
        lists = dict(before)
        problems = list[CellProblem]()
        for price_field in (each for each in fields if each.cell in cells):
            is_same = cells[price_field.cell].strip().replace(",", ".") == str(price_field.price)
            if not is_same or (replaces_later and price_field.kind):
                with noting(problems):
                    price = (
                        price_field.price if is_same else self._price(cells[price_field.cell], price_field)
                    )
                    lists[price_field.key.part] = self._with_price(
                        lists[price_field.key.part], price_field, price, first
                    )
        for row in NEW_ROWS:
            with noting(problems):
                if (new := self._new_line(cells, row, fields)) is not None:
                    others = repriced(lists[new.key.part], [new.key], None, days)
                    lists[new.key.part] = [*others, replace(new.line, valid_from=first)]
        if problems:
            raise BadCells(problems)
        return with_lists(
            self.stated, self.name, {part: own for part, own in lists.items() if own != before[part]}
        )

    def per_kwh_cells(self, cells: Cells) -> dict[str, str]:
        """Return those of the cells that have a price per kWh."""
        names = [each.cell for each in self.fields() if each.key.field == PER_KWH]
        names += ["inside_cents", *(f"{row}_price" for row in NEW_ROWS)]
        return {name: cells[name] for name in names if name in cells}

    def _usual_lines(self, kind: PriceKind) -> list[Validity]:
        """Return the lines that a usual cell stands for, in order; none if it cannot stand for them."""
        part = kind.part
        lines = sorted(
            (
                line
                for line in getattr(self.stated.named(self.name), part) or ()
                if line.end > self.free.toordinal() and not keys_of(part, line)[0].times
                if not isinstance(line, Charge)
                or (line.part is ChargePart.ENERGY and line.energy_from is not EnergyFrom.NEIGHBOURS)
            ),
            key=lambda line: line.first,
        )
        is_special = any(
            getattr(line, name, None) for line in lines for name in ("spot_factor", "per_day", "direction")
        )
        if is_special or any(later.first < earlier.end for earlier, later in pairwise(lines)):
            return []
        return lines or self._blank_lines(kind)

    def _blank_lines(self, kind: PriceKind) -> list[Validity]:
        # A utility's fixed charge needs a name of its own, which only the tariff file can give it.
        if kind.blank is None or (kind is MEMBER_FEE and not self.town.mode.has_treasurer):
            return []
        return [kind.blank(LINE_NAMES[self.town.settings.language].get(kind.cell, ""))]

    def _price(self, text: str, field: PriceField) -> Price | None:
        if not text.strip() and field.kind is None:
            return None
        is_signed = field.kind is None and field.key.field == PER_KWH
        return read_price(text, field.cell, field.key, self.town.mode, is_signed=is_signed)

    def _with_price(
        self, lines: list[Validity], field: PriceField, price: Price | None, first: date | None
    ) -> list[Validity]:
        """Set a price until its next change that the form has not shown, so that a planned change stays."""
        part, kind = field.key.part, field.kind
        keys = {keys_of(part, line)[0] for line in self._usual_lines(kind)} if kind else {field.key}
        changes = self.stated.changes(line for line in lines if keys.intersection(keys_of(part, line)))
        later = (day for day in changes if day > max(first or self.shown, self.shown).toordinal())
        days = Validity(
            valid_from=first, valid_until=next((date.fromordinal(day - 1) for day in later), None)
        )
        # Where the energy price has a gap, prices for certain times cover all hours, so it must stay a gap.
        if kind is None or price is None or kind is ENERGY:
            return repriced(lines, keys, price, days)
        line = replace(
            priced(field.line, field.key.field, price), valid_from=first, valid_until=days.valid_until
        )
        return [
            *repriced(lines, keys, None, days),
            *([line] if price.amount or kind.keeps_zero else []),
        ]

    def _new_line(self, cells: Cells, row: str, fields: list[PriceField]) -> PriceField | None:
        """Return the price for certain times that a row adds; None if the row is blank."""
        names = ("price", "months", "days", "from", "until")
        typed = {
            name: read_text(cells.get(f"{row}_{name}", ""), f"{row}_{name}", longest=60) for name in names
        }
        if not any(typed.values()):
            return None
        base = next((each for each in fields if each.cell == cells.get(f"{row}_of")), None)
        if base is None or not isinstance(base.line, Rate):
            raise CellProblem("choose one of the prices", f"{row}_of")
        price = read_price(typed["price"], f"{row}_price", base.key, self.town.mode, is_signed=True)
        hours = f"{typed['from']}-{typed['until']}".strip("-")
        if not (hours or typed["days"] or typed["months"]):
            raise CellProblem("choose the hours, days or months of this price", f"{row}_from")
        try:
            line = replace(
                base.line.undated(),
                months=typed["months"] or None,
                days=typed["days"] or None,
                hours=hours or None,
            )
        except WrongField as error:
            if error.place == ("hours",):
                raise CellProblem("write two different times on the quarter hour", f"{row}_from") from error
            raise CellProblem("choose one of the entries", f"{row}_{error.place[0]}") from error
        return PriceField(row, keys_of(base.key.part, line)[0], price, priced(line, PER_KWH, price))
