"""Set each day's spot prices: a day opens with the fallback price, which is replaced once by the real ones.

The market asks for them after each slot from the session's time on. What is not complete at the tariff's
`wait_until` is replaced by the tariff's rule, so each day is traded and billed. Prices that come later
are kept for the invoices. A day that has begun without prices, as after a pause, stays open while its source
gives no answer, for as long as its bills can wait.
"""

import asyncio
from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

from chaincode.metering.records import Period, SetPrices, is_peer_to_peer
from market.billing.bills.key import BillingError, SharingKey, make_period
from market.billing.invoicing.months import months_later
from market.office.customers.lookup import own_feed_in
from market.office.documents.bill_proofs import sealed_tariff
from market.office.invoice_runs.report import note_change
from market.pricing.exchange_prices import ExchangeQuery, ask_late, days_to_correct
from market.service.duties.opening import set_book_prices
from market.service.market import Market
from market.storage.agenda import moment_s
from market.tariffs.errors import NoPrice, SourceUnavailable, TariffError
from market.tariffs.sealed import digest_of
from market.tariffs.spot import QUARTER_S, IfMissing, Spot, block_means
from market.tariffs.stored_prices import DayPrices, Origin, Stage
from market.tariffs.tariff import Tariff
from network.client import Refused
from wattloom import DAY_S
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError, message_of

DAY: Final = timedelta(days=1)

ASK_AGAIN_S: Final = 60
"""Pause before a source that lacked a day is asked again, s; after a restart many duties come at once."""

ASK_LATE_S: Final = 3_600
"""Pause between requests for days that got substitute prices, s; after downtime many mornings run at once."""

LAST_MORNING_S: Final = 2 * DAY_S
"""A day's prices must be set this long before the ledger closes the day, so that a morning remains to bill
it, s.
"""

CLOCKS_DIFFER: Final = {"TRANSACTION_EXPIRED", "VALIDITY_TOO_FAR"}
"""Refusals that say nothing about the prices, so the duty tries again."""

BILLED_BY: Final = {
    Origin.EXCHANGE: Message("the exchange's spot prices"),
    Origin.PREVIOUS_DAY: Message("the spot prices of the previous day"),
    Origin.FALLBACK: Message("the fallback price"),
}


class PricesAwaited(TranslatedError):
    """A day's spot prices have not arrived, or a missed day cannot be opened yet."""


class _SourceAwaited(PricesAwaited):
    """A day that has begun is waiting for an unreachable price source. This does not block later days."""


async def set_prices(market: Market) -> list[Message]:
    """Set the spot prices of the days that are due, where known; return a note for each problem."""
    notes = []
    unanswered = []
    exchange = _query(market)
    for day in market.town.spot_prices.waiting_days():
        try:
            notes += await _set_day(market, day, exchange)
        except _SourceAwaited as awaited:
            unanswered.append(message_of(awaited))
        except PricesAwaited:
            break
        except (TariffError, BillingError) as error:
            notes.append(
                Message("the spot prices of %(day)s cannot be set: %(reason)s", day=day, reason=error)
            )
    notes += unanswered[:1]
    for note in notes:
        log.warning(note)
    return notes


async def await_prices(market: Market, day: date) -> list[Message]:
    """Set a day's spot prices if they are due, and return notes on their source for the journal.

    Raises `PricesAwaited` while the day's session must wait for them.
    """
    kept = market.town.spot_prices
    notes = await _set_day(market, day, _query(market)) if day in kept.waiting_days() else []
    found = kept.read(day)
    return notes or (
        []
        if found is None
        else [Message("%(day)s goes by %(prices)s", day=day, prices=BILLED_BY[found.origin])]
    )


async def fetch_late_prices(market: Market) -> list[Message]:
    """Fetch and store real prices for days with substitutes, so that invoices use them; return notes."""
    town = market.town
    now_s = market.clock.seconds()
    if abs(now_s - market.late_asked_s) < ASK_LATE_S:
        return []
    try:
        days = days_to_correct(town, market.day(int(now_s)))
        found = await asyncio.to_thread(ask_late, town, days, market.price_servers)
    except TariffError as error:
        return [Message("late spot prices cannot be asked for: %(reason)s", reason=error)]
    for day, prices in found.items():
        note_change(town, market.records, day)  # first, so that a stop in between loses no correction
        town.spot_prices.write(day, Stage.LATE, prices)
    market.late_asked_s = now_s
    return [
        Message("the spot prices of %(day)s have come, and count on its invoices", day=day) for day in found
    ]


def _query(market: Market) -> ExchangeQuery:
    """Return a query for the waiting days whose prices may be published by now."""
    now_s = market.clock.seconds()
    settings = market.settings
    waiting = market.town.spot_prices.waiting_days()
    due = [day for day in waiting if moment_s(day - DAY, settings.day.session, settings) <= now_s]
    return ExchangeQuery(market.town, due, market.price_servers)


async def _set_day(market: Market, day: date, exchange: ExchangeQuery) -> list[Message]:
    """Set a day's final spot prices. Each step is safe to repeat after a crash."""
    kept = market.town.spot_prices
    notes = list[Message]()
    eve_s = moment_s(day - DAY, "00:00", market.settings)
    if market.clock.seconds() < eve_s:
        raise PricesAwaited("the spot prices of %(day)s come the day before", day=day)
    tariff = market.town.tariff(before=day + DAY)
    period = await market.period(day)
    opening = kept.read(day, Stage.PROVISIONAL)
    if tariff.spot is None or period is None or opening is None:  # the day was never opened on the ledger
        if period is None and market.clock.seconds() >= market.slots_of(day).start:
            kept.forget(day, Stage.PROVISIONAL)  # `open_late` asks for the day's prices
        return notes
    prices = kept.read(day) or kept.read(day, Stage.PENDING)
    if prices is None:
        prices, notes = await _find(market, tariff.spot, period, opening, exchange)
        if not period.provisional:
            substitute = _substitute(market, tariff.spot, day, opening)
            prices = _on_ledger(market, period, [prices, substitute, opening])
        kept.write(day, Stage.PENDING, prices)
    if period.provisional:
        try:
            await market.utility.submit("metering:set_prices", _terms(market, tariff, prices, period))
        except Refused as refusal:
            if refusal.code in CLOCKS_DIFFER:
                raise
            now = await market.period(day)
            if now is None or now.provisional:  # otherwise an earlier attempt has succeeded
                prices = opening
                notes = [
                    Message(
                        "%(day)s goes by %(prices)s: the ledger refuses others: %(reason)s",
                        day=day,
                        prices=BILLED_BY[Origin.FALLBACK],
                        reason=refusal,
                    )
                ]
    if market.clock.seconds() < period.end_s:
        try:
            await set_book_prices(market, day, tariff.with_spot(prices))
        except Refused as refusal:
            notes.append(Message("%(day)s has no order books: %(reason)s", day=day, reason=refusal))
    kept.finish(day, prices)
    market.spot_unavailable_s.pop(day, None)
    return notes


async def _find(
    market: Market, spot: Spot, period: Period, opening: DayPrices, exchange: ExchangeQuery
) -> tuple[DayPrices, list[Message]]:
    """Return a day's prices from a source, or substitutes with a note. May raise `PricesAwaited`."""
    day = market.day(period.slot_start_s)
    now_s = market.clock.seconds()
    until_s = moment_s(day - DAY, spot.wait_until, market.settings)
    if now_s < min(until_s, moment_s(day - DAY, market.settings.day.session, market.settings)):
        raise PricesAwaited("the spot prices of %(day)s are asked for at the session's time", day=day)
    asked_s, reason = market.spot_asked
    if now_s >= until_s or abs(now_s - asked_s) >= ASK_AGAIN_S:  # the clock may have been set back
        try:
            return await asyncio.to_thread(exchange.of_day, day), []
        except NoPrice as error:
            reason = message_of(error)
            if isinstance(error, SourceUnavailable) and now_s >= period.slot_start_s:
                since_s = market.spot_unavailable_s.setdefault(day, now_s)
                if now_s < (last_s := _bills_wait_until_s(market, period, since_s)):
                    raise _SourceAwaited(
                        "%(reason)s; the day stays open until %(day)s", reason=reason, day=market.day(last_s)
                    ) from error
            market.spot_asked = now_s, reason
    if now_s < until_s:
        raise PricesAwaited(
            "%(reason)s; the session waits until %(time)s", reason=reason, time=spot.wait_until
        )
    prices = _substitute(market, spot, day, opening)
    return prices, [
        Message(
            "%(day)s goes by %(prices)s: %(reason)s", day=day, prices=BILLED_BY[prices.origin], reason=reason
        )
    ]


def _bills_wait_until_s(market: Market, period: Period, unavailable_since_s: float) -> int:
    """Return how long a day waits for its source: until its month is invoiced, but at least one day."""
    settings = market.settings
    month = market.day(period.slot_start_s).replace(day=1)
    invoice_day = months_later(month, 1).replace(day=settings.day.invoices_on)
    until_s = max(moment_s(invoice_day, settings.day.bills, settings), int(unavailable_since_s) + DAY_S)
    return min(until_s, period.closes_s - LAST_MORNING_S)


def _substitute(market: Market, spot: Spot, day: date, opening: DayPrices) -> DayPrices:
    """Return the substitute for a day's missing prices, by the tariff's rule and averaged over each slot."""
    previous = market.town.spot_prices.previous(day) if spot.if_missing is IfMissing.PREVIOUS_DAY else None
    prices = previous or opening
    return DayPrices(block_means(prices.nano_per_wh, market.settings.slot_s // QUARTER_S), prices.origin)


def _on_ledger(market: Market, period: Period, candidates: Sequence[DayPrices]) -> DayPrices:
    """Return the candidate prices that match the period's hash, as after a restore; else the first ones."""
    day = market.day(period.slot_start_s)
    digests = {digest_of(sealed_tariff(market.town, day, each)): each for each in reversed(candidates)}
    return digests.get(period.tariff_digest or "", candidates[0])


def _terms(market: Market, tariff: Tariff, prices: DayPrices, period: Period) -> SetPrices:
    has_key_price = not (period.has_community_price or is_peer_to_peer(period))
    key = market.town.sharing_key() if has_key_price else SharingKey()
    day = market.day(period.slot_start_s)
    terms = make_period(
        tariff.with_spot(prices),
        key,
        first=day,
        days=1,
        slot_s=period.slot_s,
        organisation=period.organisation,
        own_feed_in_nano_per_wh=own_feed_in(market.town, market.records, tariff, day),
    )
    assert terms.sharing is not None, "see `make_period`"  # noqa: S101 - for the type checker
    return SetPrices(
        slot_start_s=period.slot_start_s,
        shortfall_nano_per_wh=terms.shortfall_nano_per_wh,
        surplus_nano_per_wh=terms.surplus_nano_per_wh,
        inside_nano_per_wh=terms.sharing.inside_nano_per_wh,
        fee_nano_per_wh=terms.sharing.fee_nano_per_wh,
        tariff_digest=digest_of(sealed_tariff(market.town, day, prices)),
    )
