"""Register a market's homes on the ledger, with their accounts and agents, and close those that leave."""

import asyncio
from collections.abc import Awaitable, Iterator, Sequence
from datetime import date, timedelta
from typing import Final

import numpy as np

from chaincode.accounts.errors import IssuingLimitReached
from chaincode.accounts.records import CreditLimit, Party
from chaincode.api import InvalidArgument
from chaincode.api.context import Mandate
from chaincode.api.records import decode
from chaincode.registry import keys as registry_keys
from chaincode.registry.errors import CertificateExpired, CertificateNotYetValid, ClientRevoked, PartyBound
from chaincode.registry.records import AgentKey, FormerHome, Home, HomeId, PageOfHomes
from identity import files
from identity.errors import IdentityError, KeyFileError
from market.households.household import Household
from market.office.documents.bill_proofs import read_lineage
from market.office.homes.home_copies import copy_homes
from market.office.issuing_limit import HOMES_OWED, fit_own_limit, own_credit_nano
from market.service.duties.credit_limits import grant_later
from market.service.duties.grid_services import skip_for_absent
from market.service.market import Market, in_turns, submit_once
from market.service.renewal import finish_return
from market.storage.agenda import AHEAD
from market.storage.folder import KEY_DAYS
from market.storage.key_faults import key_fault, note_refused, noting_key_fault
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH
from network.client import Refused, list_all_async
from wattloom import DAY_S
from wattloom.logs import log

SPOT_NANO_PER_WH: Final = 500_000
"""50 cents per kWh: ten times this is about the most that European day-ahead markets allow."""

RETURNING: Final = "returning"
"""A marker file in a home's key folder. It is created before the home's move-out is reversed on the ledger,
and deleted once the ledger uses the certificate from that folder.
"""


async def gather(market: Market, day: date) -> None:
    """Set `market.homes` to the homes that take part on a day, and register arrivals and departures."""
    market.price_book.refresh()
    households = [_with_outside_from(market, home) for home in market.records.households()]
    # First, because the ledger refuses the keys of a home once it is closed.
    await skip_for_absent(market, households)
    waiting = market.without_key & market.connections_kw.keys()
    is_mended = any(not key_fault(market.town, home) for home in waiting)
    if is_mended or market.connections_kw != _present(market, households):
        await match_homes(market)
    shut_out = market.connections_kw.keys() - market.on_ledger
    market.homes = [each for each in households if each.takes_part(day) and each.home not in shut_out]


def _with_outside_from(market: Market, home: Household) -> Household:
    """Store in a home's record from when it stays outside the market, because its agent reads only that."""
    today = market.day(int(market.clock.seconds()))
    outside_from = market.own_prices(home.home).outside_from(home, today)
    if outside_from == home.outside_from:
        return home
    return market.records.change_household(home.home, outside_from=outside_from)


async def was_registered(market: Market, home: str, day: date) -> bool:
    """Tell whether a home is registered on the ledger, or was still registered when a day began."""
    if home in market.on_ledger:
        return True
    key = registry_keys.former_home(market.town.party(home))
    start_s = market.slots_of(day).start
    proof = await market.member("registrar").prove_state([("registry", key)], read_lineage(market.town))
    return any(decode(found.value.encode(), FormerHome).until_s > start_s for found in proof.values)


async def admit_late(market: Market, homes: Sequence[Household], day: date) -> list[str]:
    """Register homes that must be billed for a day on which the ledger has them as closed or unknown.

    A home that has left is closed again afterwards. Returns the homes that could not be registered, either
    because the ledger refused them or because they are now listed in `market.without_key`.
    """
    refused, is_changed = [], False
    for household in homes:
        if not await was_registered(market, household.home, day):
            is_changed, market.connections_kw = True, {}  # after a failure, too, homes are matched again
            if not await _add_home(market, household):
                refused.append(household.home)
    if is_changed:
        await match_homes(market)
    return refused


def _present(market: Market, households: Sequence[Household]) -> dict[str, float]:
    """Return the connection limit, kW, of each home to register; homes stay a day beyond their last day."""
    yesterday = market.day(int(market.clock.seconds())) - timedelta(days=1)
    return {
        each.home: each.connection_kw for each in households if each.until is None or each.until >= yesterday
    }


async def match_homes(market: Market) -> None:
    """Register, update and close homes on the ledger, so that its registry matches the records."""
    registrar = market.member("registrar")
    asked = PageOfHomes(organisation=market.settings.organisation, limit=1_000)
    listed = list_all_async(registrar, "registry:list_homes", asked, Home)
    known = {each.party_id: each.limit_wh async for each in listed}
    households = market.records.households()
    present = _present(market, households)
    shut_out: set[str] = set()

    async def add(household: Household) -> None:
        if not await _add_home(market, household):
            shut_out.add(household.home)

    def changes() -> Iterator[Awaitable[object]]:
        for household in households:
            party_id = market.town.party(household.home)
            if household.home in present and party_id not in known:
                yield add(household)
            elif household.home not in present and party_id in known:
                yield registrar.submit("registry:move_out", HomeId(party_id=party_id))
            elif party_id in known and known[party_id] != _limit_wh(household):
                changed = Home(party_id=party_id, limit_wh=_limit_wh(household))
                yield registrar.submit("registry:change_home", changed)

    await asyncio.to_thread(copy_homes, market.town, [each for each in households if each.home in present])
    await fit_own_limit(market.town, market.utility, present, now_s=int(market.clock.seconds()))
    await in_turns(changes())
    notes = await asyncio.to_thread(list, market.town.keys.glob(f"*/{RETURNING}"))
    returned = {note.parent.name for note in notes}
    returned &= present.keys() - shut_out
    await in_turns(_finish_return(market, each) for each in households if each.home in returned)
    await _allow_own_credit(market, len(present))
    market.on_ledger = present.keys() - shut_out
    market.connections_kw = present
    note_refused(market.town, shut_out - market.without_key)


async def _finish_return(market: Market, household: Household) -> None:
    try:
        await finish_return(market.town, market.member("registrar"), household)
    except (Refused, IdentityError) as error:
        log.warning("a home may still have its old certificate", home=household.home, reason=str(error))
    else:
        (market.town.keys / household.home / RETURNING).unlink(missing_ok=True)


async def _allow_own_credit(market: Market, homes: int) -> None:
    """Set the utility's own credit limit according to its number of homes.

    With more than `HOMES_OWED` homes, a refusal because of the issuing limit is only logged, and the credit
    limit stays unchanged.
    """
    try:
        await _allow_credit(market, "utility", own_credit_nano(market.town, homes))
    except Refused as refusal:
        if refusal.code != IssuingLimitReached.code or homes <= HOMES_OWED:
            raise
        log.warning("the utility's credit is not raised", reason=str(refusal))


def _limit_wh(household: Household) -> int:
    return int(household.connection_kw * WH_PER_KWH)


def usual_mandate(household: Household, tariff: Tariff, *, now_s: int) -> Mandate:
    """Return a new agent's default mandate: up to the grid connection limit, at a capped price.

    The cap is ten times the tariff's price for buying from the utility at `now_s`; if the coming week has a
    price of zero or less, ten times the week's largest absolute price. Spot prices are not known ahead, so
    they count as at least `SPOT_NANO_PER_WH`. Where feeding in can cost money, the agent may pay up to the
    cap to sell.
    """
    week = tariff.prices_at(tariff.with_spot(None).nearest(range(now_s, now_s + AHEAD * DAY_S, 3_600)))
    price = int(week.utility[0] if week.utility.min() > 0 else np.abs(week.utility).max())
    highest = 10 * (price if tariff.spot is None else max(price, SPOT_NANO_PER_WH))
    may_cost = tariff.spot is not None or any(rate.cents_per_kwh < 0 for rate in tariff.feed_in)
    return Mandate(
        limit_wh=_limit_wh(household),
        highest_nano_per_wh=highest,
        lowest_nano_per_wh=-highest if may_cost else 0,
    )


async def _add_home(market: Market, household: Household) -> bool:
    """Give a home an account, credit and an agent with a mandate, and finally register it.

    Returns False if the home's keys cannot be read, if its name is invalid or belongs to another member, or
    if it has moved out and the ledger cannot take it back.
    """
    if not market.town.is_ledger_name(household.home):  # 0.2.0 stored such homes
        log.warning("a home's name is not valid on the ledger", home=household.home)
        return False
    try:
        with noting_key_fault(market.town, household.home):
            own = market.town.member(household.home)
            agent_key = market.town.agent(household.home).key
    except KeyFileError as fault:
        log.warning("a home is not registered yet", home=household.home, reason=str(fault))
        market.without_key.add(household.home)
        return False
    market.without_key.discard(household.home)
    party_id = market.town.party(household.home)
    limit_wh = _limit_wh(household)
    registrar = market.member("registrar")
    await submit_once(registrar, "accounts:open", Party(party_id=party_id))
    try:
        await _allow_credit(market, household.home, market.settings.credit * NANO)
    except Refused as refusal:
        if refusal.code != IssuingLimitReached.code:
            raise
        grant_later(market, household.home)
    now_s = int(market.clock.seconds())
    agent = AgentKey(
        public_key=agent_key.public_key.spki,
        mandate=usual_mandate(household, market.own_prices(household.home).tariff, now_s=now_s),
        until_s=now_s + KEY_DAYS * DAY_S,
    )
    try:
        # Otherwise the home has paired its own agent; simulated agents at home use the hosted key.
        if household.own_agent in ("", agent.public_key.hex()):
            await market.utility.acting_as(own).submit("registry:authorise_agent", agent)
    except Refused as refusal:
        # A home that has taken over its key authorises its agents itself. A home without a valid key gets no
        # agent, but is still billed.
        invalid = ClientRevoked.code, CertificateNotYetValid.code, CertificateExpired.code
        if refusal.code in invalid:
            log.warning("a home's agent gets no mandate", home=household.home, reason=str(refusal))
        elif refusal.code != PartyBound.code:
            raise
    home = Home(party_id=party_id, limit_wh=limit_wh)
    try:
        if await submit_once(registrar, "registry:register_home", home):
            return True
    except Refused as refusal:
        if refusal.code != InvalidArgument.code:
            raise
        log.warning("a home has another member's name", home=household.home, reason=str(refusal))
        await _allow_credit(market, household.home, 0)
        return False
    (market.town.keys / household.home / RETURNING).touch(mode=files.PRIVATE)
    try:
        await submit_once(registrar, "registry:move_back", home)
    except Refused as refusal:
        log.warning("a home has moved out for good", home=household.home, reason=str(refusal))
        return False
    return True


async def _allow_credit(market: Market, name: str, limit_nano: int) -> None:
    limit = CreditLimit(party_id=market.town.party(name), limit_nano=limit_nano)
    await market.utility.submit("accounts:set_credit_limit", limit)
