"""The periods of a home's prices, as the previews of imports, edits and moves show them."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date, timedelta
from decimal import Decimal
from functools import cached_property

import msgspec

from market.billing.home_tariffs import why_outside
from market.households.household import Household
from market.local_time import Ints
from market.office.customers.lookup import StoredChoices
from market.office.invoice_runs.tariff_entry import read_next
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.admission import Outside
from market.tariffs.cautions import nearest_day
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.home_choices import TariffChoice, choices_between
from market.tariffs.narrowest import narrowest_of, prices_in_market, spot_parts, week_of, week_prices
from market.tariffs.tariff import SlotPrices, Tariff, TariffError
from wattloom.form import WrongField
from wattloom.messages import Message, Text, figure, join_messages

DAY = timedelta(days=1)


class PricePeriod(msgspec.Struct, frozen=True, kw_only=True):
    """A home's prices from its day `first` to its day `last`; None is an open end.

    Fields
    ------
    supply_cents, feed_in_cents : the lowest and the highest price per kWh without VAT, on the period's day
        that is nearest to today; None for a price that follows spot prices
    outside : why the home takes no part in sharing and trading; None if it takes part
    """

    first: date | None
    last: date | None
    tariff: str
    supply_cents: tuple[Decimal, Decimal] | None
    feed_in_cents: tuple[Decimal, Decimal] | None
    outside: Outside | None

    def covers(self, day: date) -> bool:
        """Tell whether a day lies within the period."""
        return (self.first or day) <= day <= (self.last or day)

    def message(self) -> Text:
        """Return the period in one sentence."""
        prices = Message(
            "%(days)s: %(tariff)s, supply at %(supply)s, feed-in at %(feed_in)s",
            days=self._days(),
            tariff=self.tariff,
            supply=_price_text(self.supply_cents),
            feed_in=_price_text(self.feed_in_cents),
        )
        if self.outside is None:
            return prices
        return join_messages([prices, Message("stays outside, because %(why)s", why=self.outside.message)])

    def _days(self) -> Message:
        if self.first and self.last:
            return Message("%(first)s until %(last)s", first=self.first, last=self.last)
        if self.last:
            return Message("until %(last)s", last=self.last)
        return Message("from %(first)s", first=self.first) if self.first else Message("on all days")


class PriceOutlook:
    """A market's tariff on any day: as the day was opened, or as it would be opened now."""

    def __init__(self, town: Town, records: Records, today: date) -> None:
        self._town = town
        self._records = records
        self._today = today
        self._coming = dict[date, Tariff]()
        self._ledger = dict[date, SlotPrices]()
        self._periods = dict[tuple[TariffChoice, date], PricePeriod]()

    @cached_property
    def last_opened(self) -> date:
        """The last day whose prices are on the ledger; `date.min` if there is none."""
        town = self._town
        if not town.tariffs.first_days():
            return date.min
        if town.mode.opens_days_ahead:
            noted = read_next(town)
            return noted.last_opened if noted else self._today
        return max(town.mode.first_free_day(town, self._records), date.min + DAY) - DAY

    @cached_property
    def _opened(self) -> Tariff:
        return self._town.with_later_tariffs(self._town.tariff()).with_spot(None)

    @cached_property
    def _stated(self) -> Tariff:
        return self._town.stated_tariff().with_spot(None)

    @cached_property
    def _choices(self) -> StoredChoices:
        return StoredChoices(self._town, self._records)

    def tariff_on(self, day: date) -> Tariff:
        """Return the market's tariff with its admission of a day. May raise `TariffError`."""
        if day <= self.last_opened:
            return self._opened
        if day not in self._coming:
            stated = self._stated
            admission = self._choices.admission(stated, nearest_day(stated, day))
            self._coming[day] = stated.with_admissions([admission.undated()])
        return self._coming[day]

    def ledger_prices(self, day: date) -> SlotPrices:
        """Return the ledger's prices for a whole week, by the terms of a day. May raise `TariffError`."""
        if day not in self._ledger:
            tariff = self.tariff_on(day)
            prices = narrowest_of(list(prices_in_market(tariff, week_of(tariff, day)).values()))
            admission = tariff.admission_on(nearest_day(tariff, day))
            if admission and admission.own_feed_in_nano_per_wh is not None:
                prices = replace(prices, feed_in=prices.feed_in.clip(min=admission.own_feed_in_nano_per_wh))
            self._ledger[day] = prices
        return self._ledger[day]

    def periods(self, choices: Sequence[TariffChoice], home: Household) -> list[PricePeriod]:
        """Return the periods within a home's days; none if the market's tariff cannot price them."""
        if self._town.mode.has_member_terms or (home.until or date.max) < (home.since or date.min):
            return []
        own = choices_between(choices, home.since or date.min, home.until or date.max)
        firsts = [home.since, *(each.since for each in own[1:])]
        lasts = [*(day and day - DAY for day in firsts[1:]), home.until]
        try:
            return [self._period(*each) for each in zip(own, firsts, lasts, strict=True)]
        except (TariffError, WrongField):  # the checks and the row's own errors report it
            return []

    def shown_day(self, first: date | None, last: date | None) -> date:
        """Return the day that stands for a period: the next one to be opened, or else the nearest to it."""
        coming = max(self._today, self.last_opened + DAY)
        return min(max(coming, first or date.min), last or date.max)

    def _period(self, choice: TariffChoice, first: date | None, last: date | None) -> PricePeriod:
        key = msgspec.structs.replace(choice, since=None), self.shown_day(first, last)
        if key not in self._periods:  # most homes of a list have the same prices
            self._periods[key] = self._prices_on(*key)
        return msgspec.structs.replace(self._periods[key], first=first, last=last)

    def _prices_on(self, choice: TariffChoice, day: date) -> PricePeriod:
        tariff = self.tariff_on(day)
        day = nearest_day(tariff, day)
        prices = week_prices(tariff, choice.name, day)
        spot = spot_parts(tariff.named(choice.name), day)
        feed_in_cents = None if "feed_in" in spot else _range_cents(prices.feed_in)
        if (own_nano_per_wh := choice.feed_in_nano_per_wh) is not None:
            feed_in_cents = cents_of(own_nano_per_wh), cents_of(own_nano_per_wh)
        return PricePeriod(
            first=day,
            last=day,
            tariff=(tariff.find(choice.name) or tariff).name,
            supply_cents=None if "charges" in spot else _range_cents(prices.utility),
            feed_in_cents=feed_in_cents,
            outside=why_outside(tariff, [choice], day),
        )


def cents_of(nano_per_wh: int) -> Decimal:
    """Return a price in cents per kWh, without trailing zeros."""
    return Decimal(nano_per_wh) / CENT_PER_KWH


def _range_cents(nano_per_wh: Ints) -> tuple[Decimal, Decimal]:
    return cents_of(int(nano_per_wh.min())), cents_of(int(nano_per_wh.max()))


def _price_text(cents: tuple[Decimal, Decimal] | None) -> Message:
    if cents is None:
        return Message("spot prices")
    lowest, highest = (figure(each, "f") for each in cents)
    if cents[0] == cents[1]:
        return Message("%(cents)s cents", cents=lowest)
    return Message("%(lowest)s to %(highest)s cents", lowest=lowest, highest=highest)
