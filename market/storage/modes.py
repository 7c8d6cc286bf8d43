"""One interface for the three billing modes: scheduled, on demand, and by the official split.

`Town.mode` is a market's mode. Pages and simple conditions test its attributes, such as `has_agents`. Work
that differs between the modes is done by its methods. If such work needs a higher layer, as the service's
tasks do, that layer chooses the implementation in one place.
"""

# ruff: noqa: ARG002 - the modes share each signature, and each uses only the arguments that it needs

from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from datetime import date
from pathlib import Path
from string import Template
from typing import ClassVar, Final, Protocol

from msgspec.structs import replace

from market.billing.invoicing.months import months_later
from market.storage import meter_periods
from market.storage.countries import ON_DEMAND_TARIFF
from market.storage.on_demand import read_rounds
from market.storage.records import Records
from market.storage.settings import OFFICIAL_TARIFF, MarketSettings
from market.tariffs.charges import EnergyFrom
from market.tariffs.history import TariffHistory, require_small_copy
from market.tariffs.marketable import require_no_shared_fees, require_no_split_lists, require_shared_only
from market.tariffs.mistakes import no_prices
from market.tariffs.tariff import Tariff, TariffError
from wattloom.messages import Message, prefixed

MONTHS: Final = 3
"""Number of past months that may still get corrections, within `CORRECTION_DAYS`."""


class MarketFolder(Protocol):
    """The parts of `Town` that a mode uses. `Town` imports this module, so it cannot be named here."""

    @property
    def path(self) -> Path:
        """The market's folder."""

    @property
    def settings(self) -> MarketSettings:
        """The contents of `market.toml`."""

    def tariff(self) -> Tariff:
        """Return the market's tariff."""


class LastRun(Protocol):
    """What a mode needs to know about the previous invoice run."""

    @property
    def today(self) -> date:
        """The day on which it ran."""

    @property
    def through(self) -> date:
        """The first day of the last month that it invoiced."""


class BillingMode(ABC):
    """What a market can do, and the work that depends on how it bills. A mode has no state."""

    has_agents: ClassVar[bool] = False
    """Whether homes have agents, which steer devices and trade."""

    runs_continuously: ClassVar[bool] = False
    """Whether the market must always run, so that a stop is a fault and a backup is soon out of date."""

    opens_days_ahead: ClassVar[bool] = False
    """Whether each day is opened on the ledger before it begins, so that its prices must be known by then."""

    bills_automatically: ClassVar[bool] = False
    """Whether the service writes bills each morning and invoices each month without being asked."""

    bills_days_on_request: ClassVar[bool] = False
    """Whether days with readings wait until somebody asks the service to share and bill them."""

    estimates_readings: ClassVar[bool] = False
    """Whether an estimate, such as a home's own file, can stand in for the readings of a silent meter."""

    has_treasurer: ClassVar[bool] = False
    """Whether one person sets the market up and runs it in the console, without a separate operator."""

    has_daily_bills: ClassVar[bool] = False
    """Whether a home has readings, a bill and a proof for each day; otherwise it has them for each month."""

    supplies_grid_energy: ClassVar[bool] = False
    """Whether the market bills a home's whole connection; otherwise members keep their own suppliers."""

    has_metering_points: ClassVar[bool] = False
    """Whether a member has a list of metering points in place of a home's meter and connection."""

    has_member_terms: ClassVar[bool] = False
    """Whether members can have their own tariff and VAT treatment, and the community a VAT treatment."""

    has_other_meters: ClassVar[bool] = False
    """Whether members can pay for a common meter by weights, or for a further meter of their own."""

    priced_energy: ClassVar[EnergyFrom]
    """The kind of energy to which the energy price in the console's price form applies."""

    example_tariff: ClassVar[Template]
    """The tariff file with which a treasurer's new market begins."""

    example_cents: ClassVar[tuple[int, int]]
    """That file's prices of energy and of feed-in."""

    @abstractmethod
    def months_to_invoice(
        self, town: MarketFolder, records: Records, through: date, usual: Sequence[date], last: LastRun | None
    ) -> list[date]:
        """Return the first day of each month that an invoice run looks at, in order.

        `usual` has the recent months up to `through`, and those that earlier runs have left unfinished.
        """

    @abstractmethod
    def require_fit(self, tariff: Tariff, history: TariffHistory) -> None:
        """Raise `TariffError` unless this mode can use `tariff` as the next tariff after `history`."""

    @abstractmethod
    def tariff_warnings(self, tariff: Tariff) -> list[Message]:
        """Return a sentence for each price that a tariff seems to lack."""

    @abstractmethod
    def first_free_day(self, town: MarketFolder, records: Records) -> date:
        """Return the first day whose prices can still change; earlier ones are billed."""

    def earliest_day(self, town: MarketFolder, today: date) -> date:
        """Return the first day whose bills a change of homes or meters can still correct."""
        return meter_periods.earliest_day(today)

    def waiting_days(self, town: MarketFolder, records: Records, today: date) -> list[date]:
        """Return the days that would be billed if the treasurer asked for bills now, in order."""
        return []

    def months_without_values(
        self, town: MarketFolder, records: Records, months: Iterable[date]
    ) -> list[date]:
        """Return the given months for which no member has values yet, in order."""
        return []

    def has_imported(self, town: MarketFolder, records: Records, month: date) -> bool:
        """Tell whether a treasurer has imported any values of a month."""
        return not self.months_without_values(town, records, [month])


class _FullSupply(BillingMode):
    """The market supplies its homes in full, and shares the energy of each day itself."""

    has_daily_bills = True
    supplies_grid_energy = True
    priced_energy = EnergyFrom.UTILITY
    example_tariff = ON_DEMAND_TARIFF
    example_cents = (28, 8)

    def require_fit(self, tariff: Tariff, history: TariffHistory) -> None:
        history.require_fit(tariff)
        require_no_split_lists(tariff)
        require_no_shared_fees(tariff)
        if tariff.earlier_vat:
            problem = Message(
                "is only for a treasurer's market; remove it, and set valid_from to the first day of the "
                "month from which a new rate holds"
            )
            raise TariffError(prefixed(f"{tariff.name}, earlier_vat", problem))
        require_small_copy(tariff)

    def tariff_warnings(self, tariff: Tariff) -> list[Message]:
        return no_prices(tariff)

    def first_free_day(self, town: MarketFolder, records: Records) -> date:
        return read_rounds(town.path).first_free


class Scheduled(_FullSupply):
    """A utility's market, whose service works through an agenda of duties at fixed times."""

    has_agents = True
    runs_continuously = True
    opens_days_ahead = True
    bills_automatically = True
    estimates_readings = True

    def months_to_invoice(
        self, town: MarketFolder, records: Records, through: date, usual: Sequence[date], last: LastRun | None
    ) -> list[date]:
        """Return the usual months and the last run's recent months.

        If the service was stopped, the run that should have corrected those months may have been skipped.
        """
        recent = (months_later(last.through, -back) for back in range(MONTHS - 1)) if last else ()
        return sorted({*usual, *recent})


class OnDemand(_FullSupply):
    """A community in full supply, whose service may rest until the treasurer asks for bills."""

    bills_days_on_request = True
    has_other_meters = True
    has_treasurer = True

    def months_to_invoice(
        self, town: MarketFolder, records: Records, through: date, usual: Sequence[date], last: LastRun | None
    ) -> list[date]:
        """Return the usual months and the months that were billed again since the last run."""
        corrected = read_rounds(town.path).corrected_since(last.today) if last else ()
        return sorted({*usual, *corrected})

    def require_fit(self, tariff: Tariff, history: TariffHistory) -> None:
        """Check the tariff, but allow a new VAT rate, because billed months keep their own rate."""
        kept = history.newest()
        history.require_fit(replace(tariff, vat_percent=kept.vat_percent) if kept else tariff)
        require_no_split_lists(tariff)
        require_small_copy(tariff)

    def earliest_day(self, town: MarketFolder, today: date) -> date:
        """Return the first correctable day, counting from when each day was billed, not from its date."""
        return max(read_rounds(town.path).first_correctable(today), town.tariff().valid_from)

    def waiting_days(self, town: MarketFolder, records: Records, today: date) -> list[date]:
        """Return the days to bill, in months that are over and from the tariff's first day on."""
        first = town.tariff().valid_from
        end = today.replace(day=1)
        days = map(town.settings.calendar.day, records.due_days())
        return sorted(day for day in days if first <= day < end)

    def months_without_values(
        self, town: MarketFolder, records: Records, months: Iterable[date]
    ) -> list[date]:
        """Return the months in which no member has a reading."""

        def has_readings(month: date) -> bool:
            start_s, end_s = (town.settings.slots_of(each).start for each in (month, months_later(month, 1)))
            return max(records.last_read_days(before_s=end_s).values(), default=0) >= start_s

        return sorted(month for month in set(months) if not has_readings(month))

    def has_imported(self, town: MarketFolder, records: Records, month: date) -> bool:
        """Tell whether a day of the month, or a later one, is billed or waits for its bills."""
        days = map(town.settings.calendar.day, records.due_days())
        return self.first_free_day(town, records) > month or any(day >= month for day in days)


class OfficialSplit(BillingMode):
    """A community whose members keep their suppliers, and pay only for the grid operator's split."""

    has_treasurer = True
    has_metering_points = True
    has_member_terms = True
    priced_energy = EnergyFrom.ANY
    example_tariff = OFFICIAL_TARIFF
    example_cents = (11, 9)

    def months_to_invoice(
        self, town: MarketFolder, records: Records, through: date, usual: Sequence[date], last: LastRun | None
    ) -> list[date]:
        """Return every month since the first, because the values of any month can still change."""
        return split_months(town, records, through) or [through]

    def require_fit(self, tariff: Tariff, history: TariffHistory) -> None:
        """Accept only a tariff for shared energy."""
        history.require_fit(tariff)
        require_shared_only(tariff)

    def tariff_warnings(self, tariff: Tariff) -> list[Message]:
        """Return no warnings, because such a tariff needs no prices for energy from the grid."""
        return []

    def first_free_day(self, town: MarketFolder, records: Records) -> date:
        """Return the first day after the last billed month."""
        billed_s = next(filter(records.split_tariff, reversed(records.value_months())), None)
        return date.min if billed_s is None else months_later(town.settings.calendar.day(billed_s), 1)

    def months_without_values(
        self, town: MarketFolder, records: Records, months: Iterable[date]
    ) -> list[date]:
        """Return the months for which no file has come from the grid operator."""
        return sorted(set(months) - set(map(town.settings.calendar.day, records.value_months())))


def split_months(town: MarketFolder, records: Records, through: date) -> list[date]:
    """Return the months from the first with values, or the first that is invoiced, up to `through`."""
    known = map(town.settings.calendar.day, records.value_months())
    month = (town.settings.day.first_invoiced_month or next(known, date.max)).replace(day=1)
    months = []
    while month <= through:
        months.append(month)
        month = months_later(month, 1)
    return months


def mode_of(settings: MarketSettings) -> BillingMode:
    """Return the billing mode that a market's settings choose."""
    if settings.is_official:
        return OfficialSplit()
    return OnDemand() if settings.day.on_demand else Scheduled()
