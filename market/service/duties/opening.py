"""Open the coming days on the ledger: publish their prices, sharing key and order books."""

import asyncio
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.accounts.currencies import Currencies, StateCurrency
from chaincode.accounts.records import Account, Party
from chaincode.api import Forbidden, Int64Array
from chaincode.api.versions import CURRENCIES_STATED, MEMBERS_LEAVE_IN_ORDER
from chaincode.auction.messages import SetTariff
from chaincode.governance.leaving import Departure
from chaincode.governance.records import MarketRules
from chaincode.metering.errors import Archived
from chaincode.registry.records import OrganisationId
from market import inventory
from market.agents.forecast.community import find_record
from market.billing.bills.key import BillingError, make_period
from market.office.customers.lookup import admission_of, own_feed_in
from market.office.documents.bill_proofs import sealed_tariff
from market.office.invoice_runs.tariff_entry import (
    follow_tariff_file,
    note_last_day,
    note_opened,
    note_unpriced,
    read_next,
    start_of_first_tariff,
    until_last_day,
)
from market.pricing.unmeant_prices import PricesUnconfirmed, in_place_of_example, require_own_prices
from market.service.duties.grid_services import skip_for_absent
from market.service.duties.members_rules import (
    find_books,
    follow_gate,
    open_books,
    read_rules,
    with_allowed_wait,
)
from market.service.duties.registration import match_homes
from market.service.duties.settlement_mode import (
    change_over,
    key_to_open,
    with_community_price,
    with_gain_cap,
    with_stand_ins,
)
from market.service.ledger_rules import missing_vote
from market.service.market import Market, submit_once
from market.storage.agenda import AHEAD as AHEAD
from market.storage.folder import RESTORED_TO
from market.tariffs.marketable import require_marketable
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.sealed import digest_of
from market.tariffs.spot import quarters_of
from market.tariffs.stored_prices import DayPrices, Origin, Stage
from market.tariffs.tariff import Tariff, TariffError
from network.client import Refused
from network.consortium.checklist import last_day_of
from network.consortium.parameter_risks import LONGEST_GATE_S
from wattloom.logs import log
from wattloom.messages import Message

LEDGER_LAG_S: Final = 30
"""How far the ledger's time may be behind the market's, s."""


async def prepare(market: Market) -> None:
    """Register new homes on the ledger, and open the coming days; safe to repeat."""
    (market.town.path / RESTORED_TO).unlink(missing_ok=True)
    await open_own_account(market)
    # Before `match_homes`, for the same reason as in `registration.gather`.
    await skip_for_absent(market, market.records.households())
    await match_homes(market)
    await open_days(market)


async def open_own_account(market: Market) -> None:
    """Open the utility's account on the ledger, unless it has one."""
    utility = Party(party_id=market.town.party("utility"))
    # Ask first, because a refused transaction stays in its block, where staff would take it for a fault.
    if await find_record(market.utility, "accounts:statement", utility, Account) is None:
        await submit_once(market.utility, "accounts:open", utility)


async def open_days(market: Market) -> list[Message]:
    """Publish the prices and sharing key of the coming days on the ledger, as far as the tariff is valid.

    Returns notes for the journal, such as a tariff change or the reason why a day stays closed.
    """
    rules_version = (await market.utility.describe()).rules_version
    note_opened(market.town, await _last_opened(market), rules_version)
    # Once a day, to add new files to the inventory.
    await asyncio.to_thread(inventory.update_inventory, market.town.path)
    notes = await _follow_file(market)
    try:
        stated: Tariff | None = await _stated_tariff(market)
    except TariffError as error:
        noted = read_next(market.town)
        stated = noted.waiting.tariff if noted and noted.waiting else None
        if stated is None:
            notes.append(Message("the old tariff stays: %(reason)s", reason=error))
        else:
            notes.append(
                Message("the change to %(tariff)s stays: %(reason)s", tariff=stated.name, reason=error)
            )
    market.lacks_days = True
    await _state_currency(market, (stated or market.tariff).currency, rules_version)
    rules = await read_rules(market.utility)
    if await open_books(market, rules):
        await _price_open_days(market)
    await follow_gate(market, rules)
    if vote := missing_vote(rules_version):
        log.warning("the market is closed", reason=str(vote))
        return [*notes, vote]
    days = _days_to_open(market, rules)
    await _follow_last_day(market, rules_version)
    for day in until_last_day(market.town, days):
        try:
            if await market.period(day) is None:
                note_opened(market.town, day, rules_version)  # first, so that it is true after a crash
                if await _open_day(market, day, stated):
                    notes.append(Message("the changed tariff holds from %(day)s on", day=day))
                    notes += await _follow_file(market)  # the change no longer waits
                notes += await change_over(market, day)
        except (TariffError, BillingError, Refused) as error:
            notes.append(Message("the market is closed from %(day)s on: %(reason)s", day=day, reason=error))
            note_opened(market.town, await _last_opened(market), rules_version)
            if isinstance(error, PricesUnconfirmed):
                note_unpriced(market.town, day)
            break  # days must be opened in order, so continuing would skip this one permanently
    else:
        awaits_books = rules.gate_closure_s > LONGEST_GATE_S and await _lacks_own_books(market)
        market.lacks_days = not days or awaits_books
    for note in notes:
        log.warning(note)
    return notes


async def _follow_last_day(market: Market, rules_version: int) -> None:
    """Note the last day that the utility's administrator may have named. Only a network can be left."""
    if market.settings.ledger.gateways and rules_version >= MEMBERS_LEAVE_IN_ORDER:
        own = OrganisationId(organisation=market.settings.organisation)
        departure = await market.utility.evaluate("governance:read_departure", own, Departure)
        note_last_day(market.town, last_day_of(departure))


async def _state_currency(market: Market, currency: str, rules_version: int) -> None:
    """State the market's currency, before it opens a day on which its homes can trade."""
    if rules_version < CURRENCIES_STATED:
        return
    known = await market.utility.evaluate("accounts:read_currencies", None, Currencies)
    if known.by_organisation.get(market.settings.organisation) != currency:
        await market.utility.submit("accounts:state_currency", StateCurrency(currency=currency))


def _days_to_open(market: Market, rules: MarketRules) -> list[date]:
    """Return the coming days that begin within the members' horizon."""
    latest_s = market.clock.seconds() + rules.horizon_s - LEDGER_LAG_S * market.clock.pace
    days = (_today(market) + timedelta(days=ahead) for ahead in range(1, AHEAD + 1))
    return [day for day in days if market.slots_of(day).start <= latest_s]


async def _lacks_own_books(market: Market) -> bool:
    return market.settings.market_id == market.settings.organisation and await find_books(market) is None


async def _price_open_days(market: Market) -> None:
    """Give order books to the days that were opened while the members' gate allowed none."""
    for day in (_today(market) + timedelta(days=ahead) for ahead in range(AHEAD + 1)):
        period = await market.period(day)
        if period is not None and not period.provisional:
            try:
                await set_book_prices(market, day, market.tariff)
            except (TariffError, Refused) as error:
                log.warning("no order books", day=str(day), reason=str(error))


async def keep_up(market: Market) -> None:
    """Before each duty, pick up a changed tariff file, and open the days that were missed during downtime."""
    today = _today(market)
    changed_ns = 0
    with suppress(OSError):  # such as of a published tariff
        changed_ns = (market.town.path / market.settings.tariff).stat().st_ctime_ns
    if market.tariff_seen == (today, changed_ns):
        return
    noted = read_next(market.town)
    if noted is None or (noted.last_opened - today).days < AHEAD - 1:
        await open_days(market)
    else:
        for note in await _follow_file(market):
            log.warning(note)
    market.tariff_seen = today, changed_ns


def _today(market: Market) -> date:
    return market.day(int(market.clock.seconds()))


async def _follow_file(market: Market) -> list[Message]:
    try:
        notes = await asyncio.to_thread(follow_tariff_file, market.town, _today(market))
        if notes:
            market.tariff = market.town.tariff()
    except (TariffError, BillingError) as error:
        return [Message("a change of tariff cannot be noted: %(reason)s", reason=error)]
    return notes


async def _last_opened(market: Market) -> date:
    """Return the last day opened on the ledger; if there is none, the day before the market's first day."""
    noted = read_next(market.town)
    day = _today(market) + timedelta(days=AHEAD)
    day = max(day, noted.last_opened) if noted else day  # the clock may have been set back
    first = _today(market) + timedelta(days=1)
    with suppress(TariffError):  # `_open_day` reports it
        first = min(market.town.tariffs.first_days(), default=first)
    try:
        while day >= first and await market.period(day) is None:
            day -= timedelta(days=1)
    except Refused as refusal:
        if refusal.code != Archived.code:
            raise
    return day


async def _stated_tariff(market: Market) -> Tariff:
    """Read the tariff for days to come; raise `TariffError` for a change that would close the market."""
    stated = market.town.stated_tariff()
    kept = market.town.tariffs.newest()
    if kept not in (None, stated):
        await asyncio.to_thread(require_marketable, stated)  # checking a large tariff takes seconds
        require_own_prices(market.town, stated, _today(market))
    return stated


async def _open_day(market: Market, day: date, stated: Tariff | None) -> bool:
    """Open a day with the tariff `stated` if valid by then, else the last one; return whether it changed."""
    town, settings = market.town, market.settings
    kept = town.tariffs.newest()
    tariff = stated if stated and stated.valid_from <= day else kept or town.stated_tariff()
    require_own_prices(town, in_place_of_example(town, tariff, day) if tariff is kept else tariff, day)
    tariff = tariff.with_registers_stated()
    admission = await asyncio.to_thread(admission_of, town, market.records, tariff, day)
    period = make_period(
        tariff.with_admissions([admission]).with_spot(None),
        key_to_open(market),
        first=day,
        days=1,
        slot_s=settings.slot_s,
        organisation=settings.organisation,
        own_feed_in_nano_per_wh=admission.own_feed_in_nano_per_wh,
    )
    town.tariffs.admit(admission, day)
    town.spot_prices.forget(day, Stage.PROVISIONAL)  # left over from a failed attempt
    if tariff.spot is not None and tariff.follows_spot(day):
        period = replace(period, provisional=True)
        fallback = np.full(len(quarters_of(day, settings.zone)), tariff.spot.fallback_nano_per_wh)
        town.spot_prices.write(day, Stage.PROVISIONAL, DayPrices(fallback, Origin.FALLBACK))
    first = day if kept else start_of_first_tariff(town, tariff, day)
    if tariff != kept:
        town.tariffs.add(tariff, first)  # first, so that no crash leaves a day without its tariff
    market.tariff = town.tariff()
    period = replace(period, tariff_digest=digest_of(sealed_tariff(town, day, None)))
    try:
        if not period.provisional:
            await set_book_prices(market, day, market.tariff)
        period = await with_gain_cap(market, with_community_price(market, period))
        period = with_stand_ins(market, period)
        period = await with_allowed_wait(market.utility, period)
        await market.utility.submit("metering:open_period", period)
    except Refused:
        if await market.period(day) is None:  # otherwise an earlier attempt has succeeded
            town.tariffs.take_back(first)
            town.spot_prices.forget(day, Stage.PROVISIONAL)
            market.tariff = town.tariff()
            raise
    return kept not in (None, tariff)


async def set_book_prices(market: Market, day: date, tariff: Tariff) -> None:
    """Open a day's order books at the narrowest prices, if the utility runs its own books.

    No books are opened if another utility has taken the market's name. Energy is still shared and billed.
    """
    slots = market.slots_of(day)
    own_nano_per_wh = await asyncio.to_thread(own_feed_in, market.town, market.records, tariff, day)
    prices = narrowest_prices(tariff, slots, own_nano_per_wh)
    if market.settings.market_id != market.settings.organisation or await find_books(market) is None:
        return
    terms = SetTariff(
        market_id=market.settings.organisation,
        day_start_s=slots.start,
        day_s=slots.stop - slots.start,
        grid_nano_per_wh=Int64Array(prices.utility.tolist()),
        feed_in_nano_per_wh=Int64Array(prices.feed_in.tolist()),
        fee_nano_per_wh=Int64Array(prices.neighbours.tolist()),
    )
    try:
        await submit_once(market.utility, "auction:set_tariff", terms)
    except Refused as refusal:
        if refusal.code != Forbidden.code:
            raise
        log.warning("no order books: another utility has taken this market's name", day=str(day))
