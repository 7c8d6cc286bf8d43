"""Fit a market to the rules that the members have voted for."""

from contextlib import suppress

from msgspec.structs import replace

from chaincode.auction.matching import Pricing
from chaincode.auction.messages import MarketRef, OpenMarket
from chaincode.auction.records import Market as OrderBooks
from chaincode.governance.messages import Parameters
from chaincode.governance.records import MarketRules
from chaincode.metering.records import OpenPeriod
from market.agents.forecast.community import find_record
from market.service.market import Market, submit_once
from market.storage.book_gate import note_book_gate
from network.client import AsyncClient, Refused
from network.consortium.parameter_risks import LONGEST_GATE_S


async def read_rules(client: AsyncClient) -> MarketRules:
    """Return the market's rules as they are now."""
    return (await client.evaluate("governance:read_parameters", None, Parameters)).market


async def with_allowed_wait(client: AsyncClient, period: OpenPeriod) -> OpenPeriod:
    """Return a period whose bills are paid before the ledger stops holding the sellers' earnings."""
    rules = await read_rules(client)
    return replace(period, wait_s=min(period.wait_s, rules.hold_s))


async def find_books(market: Market) -> OrderBooks | None:
    """Return the order books that the market's homes use, if the ledger has them."""
    ref = MarketRef(market_id=market.settings.market_id)
    return await find_record(market.utility, "auction:read_market", ref, OrderBooks)


async def open_books(market: Market, rules: MarketRules) -> bool:
    """Open the utility's own order books if they are missing and the rules allow it; return whether it has.

    Books keep their gate for ever, so they are not opened with one that agents cannot work with.
    """
    settings = market.settings
    is_own = settings.market_id == settings.organisation
    if not is_own or rules.gate_closure_s > LONGEST_GATE_S or await find_books(market) is not None:
        return False
    first_s = market.slots_of(market.day(int(market.clock.seconds()))).start
    request = OpenMarket(
        market_id=settings.organisation,
        slot_s=settings.slot_s,  # type: ignore[arg-type]  # the settings allow no other
        gate_closure_s=60 * max(settings.trading.gate_closure_minutes, _minutes(rules.gate_closure_s)),
        pricing=Pricing.UNIFORM,
        offset_s=first_s % settings.slot_s,  # type: ignore[arg-type]  # clocks are off by quarter hours
    )
    await submit_once(market.utility, "auction:open_market", request)
    return True


async def follow_gate(market: Market, rules: MarketRules) -> None:
    """Let homes order in time for the books' gate. A guest follows only as far as the members' vote goes."""
    with suppress(Refused):  # the check `order_books` reports a wrong name
        books = await find_books(market)
        if books is not None:
            is_own = books.utility == market.town.party("utility")
            gate_s = min(books.gate_closure_s, LONGEST_GATE_S if is_own else rules.gate_closure_s)
            before = market.town.settings
            note_book_gate(market.town, _minutes(min(gate_s, LONGEST_GATE_S)))
            if market.town.settings != before:
                market.settings = market.town.settings


def _minutes(duration_s: int) -> int:
    return -(-duration_s // 60)
