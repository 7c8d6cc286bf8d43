"""Add up the invoice lines of all homes of a month, a day at a time.

The amounts are those of `make_invoice`, but a tariff's lines are priced once for all homes.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from market.assessment.months import Month
from market.assessment.tariff_groups import Rows, TariffGroups, tariff_name_of
from market.assessment.workers import AssessmentFailed
from market.billing.bills.exact_array import NARROW
from market.billing.bills.itemised import ItemisedBills
from market.billing.bills.own_bills import at_own_prices
from market.billing.invoicing.home_month import neighbours_amounts
from market.local_time import Ints
from market.tariffs.charges import ChargePart, EnergyFrom
from market.tariffs.invoice_lines import (
    INCOME,
    TRADES,
    Delivered,
    cents_with_vat,
    fixed_lines,
    peak_charge,
    rated_lines,
)
from market.tariffs.tariff import SlotPrices, Tariff


class AreaSums(NamedTuple):
    """An area's nano by the part of the invoice, its energy from neighbours, and its highest net flows."""

    by_part: dict[str, int]
    local_wh: int
    peak_import_wh: int
    peak_export_wh: int


class Outcome(NamedTuple):
    """One month in one case.

    Attributes
    ----------
    net_nano, total_cents : (N,), each home's sum of invoice lines before VAT, and its total with VAT
    tariffs : the nano of each tariff's homes, by the part of the invoice
    flow_wh, local_wh : (T,), all homes' import less export, and the energy that they got from neighbours
    import_wh : (T,), the sum of the homes that import
    shareable_wh : (T,), the smaller of import and export, added up over the areas
    to_neighbours_nano : what producers earned from neighbours
    wear_nano : the wear of all batteries
    """

    case: str
    slots: range
    meters: Sequence[str]
    net_nano: Ints
    total_cents: Ints
    areas: dict[str, AreaSums]
    tariffs: dict[str, Counter[str]]
    flow_wh: Ints
    local_wh: Ints
    import_wh: Ints
    shareable_wh: Ints
    to_neighbours_nano: int
    wear_nano: int

    @property
    def export_wh(self) -> Ints:
        """The sum of the homes that export, (T,)."""
        return self.import_wh - self.flow_wh

    @property
    def by_part(self) -> Counter[str]:
        """The nano of all homes, by the part of the invoice."""
        return sum_by_part(self.areas.values())


def sum_by_part(areas: Iterable[AreaSums]) -> Counter[str]:
    """Add up the amounts of some areas, or of an area's months."""
    amounts_nano = Counter[str]()
    for area in areas:
        amounts_nano.update(area.by_part)
    return amounts_nano


def sum_by_tariff(outcomes: Iterable[Outcome]) -> dict[str, Counter[str]]:
    """Add up each tariff's amounts in some areas or months."""
    amounts_nano = defaultdict[str, Counter[str]](Counter)
    for outcome in outcomes:
        for name, by_part in outcome.tariffs.items():
            amounts_nano[name].update(by_part)
    return dict(amounts_nano)


def join_outcomes(parts: Sequence[Outcome]) -> Outcome:
    """Join the outcomes of different areas in one month and case. All end on the same day."""
    slots = max((part.slots for part in parts), key=len)

    def added(rows: Iterable[Ints]) -> Ints:
        return np.asarray(sum(np.pad(row, (len(slots) - len(row), 0)) for row in rows))

    return Outcome(
        parts[0].case,
        slots,
        [meter for part in parts for meter in part.meters],
        net_nano=np.concatenate([part.net_nano for part in parts]),
        total_cents=np.concatenate([part.total_cents for part in parts]),
        areas={name: sums for part in parts for name, sums in part.areas.items()},
        tariffs=sum_by_tariff(parts),
        flow_wh=added(part.flow_wh for part in parts),
        local_wh=added(part.local_wh for part in parts),
        import_wh=added(part.import_wh for part in parts),
        shareable_wh=added(part.shareable_wh for part in parts),
        to_neighbours_nano=sum(part.to_neighbours_nano for part in parts),
        wear_nano=sum(part.wear_nano for part in parts),
    )


class _HighestInterval:
    """Each home's highest energy in an interval of `slots` slots. The month's slots come in any pieces."""

    def __init__(self, homes: int, slots: int) -> None:
        self.energy_wh = np.zeros(homes, dtype=np.int64)
        self._slots = slots
        self._divided_wh = defaultdict[int, Ints](lambda: np.zeros(homes, dtype=np.int64))

    def add(self, homes: Rows, first: int, energy_wh: Ints) -> None:
        """Add the energy of some homes, (N, T), in the slots from the month's slot `first` on."""
        if self._slots > 1:
            intervals = (first + np.arange(energy_wh.shape[1])) // self._slots
            numbers, starts, counts = np.unique(intervals, return_index=True, return_counts=True)
            energy_wh = np.add.reduceat(energy_wh, starts, axis=1)
            for place in np.flatnonzero(counts < self._slots):
                so_far_wh = self._divided_wh[numbers[place]]
                so_far_wh[homes] += energy_wh[:, place]
                energy_wh[:, place] = so_far_wh[homes]
        self.energy_wh[homes] = np.maximum(self.energy_wh[homes], energy_wh.max(axis=1))


class _Rates:
    """One tariff's prices in the slots of a month, and the peaks of the homes that it charges for them."""

    def __init__(self, month: Month, tariff: Tariff) -> None:
        homes, slots = month.net_wh.shape
        calendar = tariff.calendar(month.slots)
        self.tariff = tariff
        self._prices = tariff.prices_at(calendar)
        # The lines of one part that price the same energy are added up first.
        self.lines = defaultdict[tuple[str, EnergyFrom | None], Ints](lambda: np.zeros(slots, dtype=np.int64))
        for line in rated_lines(tariff, calendar):
            self.lines[line.part, line.energy_from] += line.nano_per_wh(calendar)
        self.dearest_nano = max(int(np.abs(rates).max()) for rates in [*self.lines.values(), np.ones(1)])
        slot_s = month.calendar.slot_s
        due = [peak for peak in tariff.peak if peak.covers(month.days[0].toordinal())]
        self.peaks = [(peak, _HighestInterval(homes, peak.interval_s(slot_s) // slot_s)) for peak in due]

    def prices(self, places: slice) -> SlotPrices:
        """Return the prices in some slots of the month."""
        whole = self._prices
        return SlotPrices(whole.utility[places], whole.neighbours[places], whole.feed_in[places])


class MonthInvoices:
    """The invoices of a month's N homes in one case."""

    def __init__(self, month: Month, groups: TariffGroups) -> None:
        self._month = month
        self._groups = groups
        homes, slots = month.net_wh.shape
        self._rates = [_Rates(month, group.tariff) for group in groups.groups]
        self._by_part = defaultdict[str, Ints](lambda: np.zeros(homes, dtype=np.int64))
        self._neighbours_nano = {side: np.zeros(homes, dtype=np.int64) for side in (1, -1)}
        self._has_neighbours = {side: np.zeros(homes, dtype=bool) for side in (1, -1)}
        self._flow_wh, self._local_wh, self._import_wh, self._shareable_wh = np.zeros(
            (4, slots), dtype=np.int64
        )
        self._local_wh_by_home = np.zeros(homes, dtype=np.int64)
        self._peak_import_wh, self._peak_export_wh = np.zeros((2, len(month.areas)), dtype=np.int64)

    def add_flows(self, places: slice, metered_wh: Ints) -> None:
        """Add the energy of all homes in some slots of the month to the sums and peaks of their areas."""
        flow_wh = self._month.areas.sums(metered_wh)
        import_wh = self._month.areas.sums(metered_wh.clip(0))
        self._flow_wh[places] = flow_wh.sum(axis=0)
        self._import_wh[places] = import_wh.sum(axis=0)
        self._shareable_wh[places] = np.minimum(import_wh, import_wh - flow_wh).sum(axis=0)
        self._peak_import_wh = np.maximum(self._peak_import_wh, flow_wh.max(axis=1))
        self._peak_export_wh = np.maximum(self._peak_export_wh, -flow_wh.min(axis=1))

    def add_alone(self, homes: slice, places: slice, metered_wh: Ints) -> None:
        """Add some slots of the month, in which some homes neither trade nor share."""
        for number, in_block, rows in self._groups.within(homes):
            own_wh = metered_wh[in_block]
            self._add_energy(self._rates[number], rows, places, own_wh, np.zeros_like(own_wh))

    def add_bills(self, homes: slice, places: slice, bills: ItemisedBills, metered_wh: Ints) -> None:
        """Add some slots of the month, in which some homes are in a market.

        `bills` are the ledger's, and lack the `metered_wh` of homes that stay outside.
        """
        for number, in_block, rows in self._groups.within(homes):
            rates = self._rates[number]
            own = bills
            if not self._groups.is_uniform:
                own = at_own_prices(bills.of_homes(in_block), rates.prices(places), metered_wh[in_block])
            self._add_own_bills(rates, rows, places, own)

    def _add_own_bills(self, rates: _Rates, homes: Rows, places: slice, bills: ItemisedBills) -> None:
        neighbours_wh = bills.neighbours_wh
        self._add_energy(rates, homes, places, bills.metered_wh, neighbours_wh)
        prices = rates.prices(places)
        amounts = neighbours_amounts(bills, prices, by_meter=True)
        for side, total_nano in self._neighbours_nano.items():
            has_energy = side * neighbours_wh > 0
            self._has_neighbours[side][homes] |= has_energy.any(axis=1)
            paid_nano = amounts.price_nano * has_energy + amounts.rest_nano * (side * bills.metered_wh > 0)
            total_nano[homes] += paid_nano.sum(axis=1)
        self._by_part[TRADES][homes] += (bills.charge_nano - bills.compensation_nano).sum(axis=1)

    def _add_energy(
        self, rates: _Rates, homes: Rows, places: slice, metered_wh: Ints, neighbours_wh: Ints
    ) -> None:
        month = self._month
        slots = month.slots[places]
        delivered = Delivered(slots.start, slots.step, metered_wh, neighbours_wh, neighbours_wh)
        if month.two_way_wh is not None and rates.tariff.bill_both_registers:
            delivered = replace(delivered, two_way_wh=month.two_way_wh[homes, places].astype(np.int64))
        energy_wh = delivered.rated_wh()
        largest_wh = max(int(energy_wh[source].max()) for source in (EnergyFrom.ANY, None))
        if largest_wh * rates.dearest_nano * len(rates.lines) * len(self._flow_wh) >= NARROW:
            raise AssessmentFailed(
                f"{month.days[0]:%Y-%m}: the bills are too large to add up; check the units of the readings"
            )
        for (part, source), nano_per_wh in rates.lines.items():
            self._by_part[part][homes] += energy_wh[source] @ nano_per_wh[places]
        for peak, highest in rates.peaks:
            highest.add(homes, places.start, delivered.peak_wh(peak.energy_from))
        self._local_wh_by_home[homes] += energy_wh[EnergyFrom.NEIGHBOURS].sum(axis=1)
        self._local_wh[places] += energy_wh[EnergyFrom.NEIGHBOURS].sum(axis=0)

    def outcome(self, case: str, wear_nano: int = 0) -> Outcome:
        """Add the monthly lines to those of the days, and round each home's invoice."""
        month = self._month
        lines = [*self._by_part.items(), ("fixed", self._fixed_nano())]
        for part, side in ((ChargePart.ENERGY, 1), (INCOME, -1)):
            lines.append((part, self._neighbours_nano[side] * self._has_neighbours[side]))
        for number, rates in enumerate(self._rates):
            for peak, highest in rates.peaks:
                _, amount_nano = peak_charge(peak, highest.energy_wh, peak.interval_s(month.calendar.slot_s))
                lines.append(("peak", amount_nano * (self._groups.of_home == number)))

        charges_nano, income_nano = np.zeros((2, len(month.meters)), dtype=np.int64)
        for part, amount_nano in lines:
            total_nano = income_nano if part in (INCOME, TRADES) else charges_nano
            total_nano += amount_nano
        vat_percent = self._groups.market_tariff.taxed_as_on(month.days[0]).vat_percent
        totals = zip(charges_nano.tolist(), income_nano.tolist(), strict=True)
        return Outcome(
            case,
            month.slots,
            month.meters,
            net_nano=charges_nano + income_nano,
            total_cents=np.array([sum(cents_with_vat(*own, vat_percent)) for own in totals]),
            areas=self._area_sums(lines),
            tariffs=self._tariff_sums(lines),
            flow_wh=self._flow_wh,
            local_wh=self._local_wh,
            import_wh=self._import_wh,
            shareable_wh=self._shareable_wh,
            to_neighbours_nano=-sum(self._neighbours_nano[-1][self._has_neighbours[-1]].tolist()),
            wear_nano=wear_nano,
        )

    def _area_sums(self, lines: Sequence[tuple[str, Ints]]) -> dict[str, AreaSums]:
        areas = self._month.areas
        by_part = [Counter[str]() for _ in areas.sizes]
        for part, amount_nano in lines:
            # The sum of many homes may exceed 64 bits.
            for own, nano in zip(by_part, areas.sums(amount_nano.astype(object)), strict=True):
                own[part] += nano
        energies_wh = areas.sums(self._local_wh_by_home), self._peak_import_wh, self._peak_export_wh
        return dict(
            zip(areas.sizes, map(AreaSums, by_part, *(each.tolist() for each in energies_wh)), strict=True)
        )

    def _tariff_sums(self, lines: Sequence[tuple[str, Ints]]) -> dict[str, Counter[str]]:
        groups = self._groups
        names = np.array([tariff_name_of(groups.market_tariff, each.choices) for each in groups.groups])
        sums = {}
        for name in set(names.tolist()):
            has_tariff = (names == name)[groups.of_home]
            sums[name] = Counter[str]()
            for part, amount_nano in lines:
                sums[name][part] += sum(amount_nano[has_tariff].tolist())
        return sums

    def _fixed_nano(self) -> Ints:
        """Return each home's fixed charges for its assessed days. Equal days are priced only once."""
        month = self._month
        starts_s = np.array([month.calendar.slots_of(day).start for day in month.days])
        with_groups = np.column_stack([self._groups.of_home, month.is_assessed])
        patterns, pattern_of_home = np.unique(with_groups, axis=0, return_inverse=True)
        amounts_nano = []
        for pattern in patterns:
            tariff = self._rates[pattern[0]].tariff
            lines = fixed_lines(tariff.fixed, tariff.calendar(starts_s[pattern[1:] == 1]))
            amounts_nano.append(sum(line.amount_nano for line in lines))
        return np.array(amounts_nano, dtype=np.int64)[pattern_of_home.ravel()]
