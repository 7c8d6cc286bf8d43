"""A community's sharing key as a file, and the metering period that it makes with a tariff.

BillingError  a key or readings cannot be billed; the message gives the reason and a remedy
└── NoGain    the key's price would leave a home worse off than the tariff
"""

from collections.abc import Sequence
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Final

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from chaincode.api import Int64Array
from chaincode.metering.records import MAX_HOMES, MAX_ROUNDS, MAX_SLOTS, OpenPeriod, Part, Rule, Sharing
from market.corrections.amounts.deadline import CORRECT_S
from market.local_time import Ints, day_start_s, local_time
from market.tariffs.charges import HIGHEST_CENTS, Percent, percent_of, require_percent
from market.tariffs.earlier_values import require_rising
from market.tariffs.mistakes import no_prices
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.tariff import Tariff
from wattloom import DAY_S
from wattloom.form import FieldError, WrongField
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError, day_and_time, figure, joined, system_reason
from wattloom.yaml_form import read_form

NANO_PER_WH_OF_CENT = 10_000
"""A cent per kWh in nano per Wh."""

SAME_FORM: Final = "same-form"
"""The page of a remedy for which the refused form has a box, so that it needs neither link nor command."""

WAIT_S = 3 * DAY_S
"""How long after a period payment waits for its bills, s."""


class BillingError(TranslatedError):
    """A key or readings cannot be billed."""


class InvoicesRefused(BillingError):
    """Some invoices cannot be handled as asked; `lines` has a message for each obstacle."""

    def __init__(self, lines: Sequence[Message]) -> None:
        super().__init__(joined(lines, "\n"))
        self.lines = lines


def why_unreadable(error: Exception) -> Message:
    """Return why a stored file cannot be read, without the words of a parser."""
    return system_reason(error) if isinstance(error, OSError) else Message("its content cannot be read")


def damaged_file(file: Path, error: Exception) -> BillingError:
    """Return the error for a stored file that cannot be read."""
    reason = why_unreadable(error)
    return BillingError(
        "%(file)s: is damaged: %(reason)s; restore it from a backup", file=file, reason=reason
    )


def damaged_invoice(file: Path, error: Exception) -> BillingError:
    """Return the error for a stored invoice that cannot be read."""
    reason = why_unreadable(error)
    return BillingError(
        "%(file)s: is not an invoice: %(reason)s; restore it from a backup", file=file, reason=reason
    )


class NoGain(BillingError):
    """The key's price would leave a home worse off than the tariff."""


class EarlierPrice(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The price of shared energy up to the day `until`; see `SharingKey` for the other fields."""

    until: date
    inside_cents_per_kwh: Decimal | None = None
    inside_percent: Percent | None = None


class SharingKey(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The rule by which a community shares its surplus.

    Fields
    ------
    rounds : `use` or `fixed`, each for what the one before has left
    inside_cents_per_kwh : what a producer is paid; None: half of what sharing saves, in each slot
    inside_percent : the same price as a percentage of the utility's price in each slot
    parts : fixed parts by home
    earlier_prices : the prices that hold before the key's own begins, the oldest first
    """

    rounds: Annotated[tuple[Rule, ...], Meta(min_length=1, max_length=MAX_ROUNDS)] = (Rule.USE,)
    inside_cents_per_kwh: Decimal | None = None
    inside_percent: Percent | None = None
    parts: dict[str, Annotated[int, Meta(ge=1, le=10**6)]] = msgspec.field(default_factory=dict)
    earlier_prices: Annotated[tuple[EarlierPrice, ...], Meta(max_length=500)] | UnsetType = UNSET

    def on(self, day: date) -> "SharingKey":
        """Return the key with one day's price."""
        found = next((each for each in self.earlier_prices or () if day <= each.until), self)
        price = {"inside_cents_per_kwh": found.inside_cents_per_kwh, "inside_percent": found.inside_percent}
        return msgspec.structs.replace(self, earlier_prices=UNSET, **price)

    def inside_prices(self, utility_nano_per_wh: Ints) -> Ints | None:
        """Return each slot's price of shared energy, given the utility's; None if the key sets no price."""
        if self.inside_percent is not None:
            return percent_of(utility_nano_per_wh, self.inside_percent)
        if self.inside_cents_per_kwh is None:
            return None
        return np.full_like(utility_nano_per_wh, int(self.inside_cents_per_kwh * NANO_PER_WH_OF_CENT))


NO_SHARING: Final = SharingKey(rounds=(Rule.FIXED,))
"""The key of a peer-to-peer day. It gives no home a part, so its period only states the grid fee."""


def read_key(file: Path) -> SharingKey:
    """Read a key from a YAML file; raise `BillingError`, which names file, line, field and remedy."""
    try:
        key = read_form(file, SharingKey, check=_refuse_slips)
    except FieldError as error:
        raise BillingError(error.in_file(file)) from error
    if not file.stat().st_size:  # as a failed export leaves it
        log.warning(
            "%s: is empty, so the surplus is shared by use; write `rounds: [use]` if that is meant", file
        )
    return key


def _refuse_slips(key: SharingKey) -> None:
    if (Rule.FIXED in key.rounds) != bool(key.parts):
        raise WrongField(
            "parts", "belong to rounds by `fixed` parts; give both or neither", other=("rounds",)
        )
    if len(key.parts) > MAX_HOMES:
        what = Message(
            "has %(count)s homes, and the ledger takes %(most)s; share by `use` instead",
            count=figure(len(key.parts), ","),
            most=figure(MAX_HOMES, ","),
        )
        raise WrongField("parts", what)
    require_rising("earlier_prices", [each.until for each in key.earlier_prices or ()])
    _refuse_wrong_price(key)
    for at, each in enumerate(key.earlier_prices or ()):
        try:
            _refuse_wrong_price(each)
        except WrongField as error:
            raise error.below(("earlier_prices", at)) from error


def _refuse_wrong_price(key: SharingKey | EarlierPrice) -> None:
    if key.inside_cents_per_kwh and abs(key.inside_cents_per_kwh) > HIGHEST_CENTS:
        what = Message(
            "is %(cents)s; write cents per kWh, up to %(most)s",
            cents=key.inside_cents_per_kwh,
            most=HIGHEST_CENTS,
        )
        raise WrongField("inside_cents_per_kwh", what)
    if key.inside_percent is not None:
        require_percent("inside_percent", key.inside_percent)
        if key.inside_cents_per_kwh is not None:
            raise WrongField(
                "inside_percent", "cannot be combined with inside_cents_per_kwh; remove one of them"
            )


def make_period(
    tariff: Tariff,
    key: SharingKey,
    *,
    first: date,
    days: int,
    slot_s: int,
    organisation: str,
    own_feed_in_nano_per_wh: int | None = None,
) -> OpenPeriod:
    """Return the period of some local days, with the `narrowest_prices` (without VAT) and a community's key.

    Where the feed-in price leaves neighbours nothing to gain, they do not share. A fixed inside price gives
    way to a spot tariff's bounds, and to a home's own feed-in price.

    Raises
    ------
    NoPrice : the tariff does not cover the days
    BillingError : a fixed inside price would cost more than the utility's energy, or earn less, at some time
    """
    start_s, end_s = (day_start_s(first + timedelta(days=number), tariff.zone) for number in (0, days))
    starts = range(start_s, end_s, slot_s)
    if len(starts) > MAX_SLOTS:
        raise BillingError(
            "%(count)s slots are too many for a period: take at most %(max_slots)s",
            count=len(starts),
            max_slots=MAX_SLOTS,
        )
    for doubt in no_prices(tariff):
        log.warning(doubt)
    if (day_key := key.on(first)) != key.on(first + timedelta(days=days - 1)):
        raise BillingError(
            "the price of shared energy changes within the period; settle each price's days apart"
        )
    prices = narrowest_prices(tariff, starts, own_feed_in_nano_per_wh)
    highest = np.maximum(prices.utility - prices.neighbours, prices.feed_in)
    inside = (highest + prices.feed_in) // 2
    if (stated := day_key.inside_prices(prices.utility)) is not None:
        gives_way = (highest == prices.feed_in) | tariff.follows_spot(first)
        if own_feed_in_nano_per_wh is not None:
            gives_way |= prices.feed_in == own_feed_in_nano_per_wh
        inside = np.where(gives_way, np.clip(stated, prices.feed_in, highest), stated)
    _require_gain(tariff, starts, inside, prices.feed_in, highest)
    parts = [Part(party_id=f"{organisation}.{home}", parts=part) for home, part in sorted(key.parts.items())]
    return OpenPeriod(
        slot_start_s=start_s,
        slot_s=slot_s,  # type: ignore[arg-type]  # the ledger refuses other lengths
        slots=len(starts),
        shortfall_nano_per_wh=_packed(prices.utility),
        surplus_nano_per_wh=_packed(prices.feed_in),
        sharing=Sharing(
            inside_nano_per_wh=_packed(inside),
            fee_nano_per_wh=_packed(prices.neighbours),
            rounds=list(key.rounds),
            parts=parts,
        ),
        wait_s=WAIT_S,
        correct_s=CORRECT_S,
    )


def _packed(prices: Ints) -> Int64Array:
    """Pack prices per slot into an array; equal prices become one value, to keep the record small."""
    return Int64Array(prices[:1].tolist() if (prices == prices[0]).all() else prices.tolist())


def _require_gain(tariff: Tariff, starts: Sequence[int], inside: Ints, lowest: Ints, highest: Ints) -> None:
    wrong = np.flatnonzero((inside < lowest) | (inside > highest))
    if wrong.size:
        slot = int(wrong[0])
        low, paid, high = (Decimal(int(row[slot])) / NANO_PER_WH_OF_CENT for row in (lowest, inside, highest))
        when = local_time(starts[slot], tariff.zone)
        raise NoGain(
            "%(when)s: a neighbour would be paid %(paid)s cents per kWh; the utility pays %(low)s, "
            "and energy from neighbours is worth %(high)s after its charges: choose "
            "inside_cents_per_kwh or inside_percent between them",
            when=day_and_time(when),
            paid=paid,
            low=low,
            high=high,
        )
