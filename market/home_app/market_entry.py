"""Pair a home's own agent with the utility, take over from the hosted agent, and hand back to it."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from msgspec.structs import asdict, replace

from identity.digests import agent_id
from market.agents import pairing
from market.agents.pairing import MarketFacts, Nothing, Started, Welcome
from market.agents.private.desk import PRIVATE, PrivateTradeStore
from market.devices.remedies import in_addon
from market.home_app.converted_readings import in_calendar
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink, utility_of
from market.home_app.settings import HomeError, HomeSettings
from market.home_app.store import FAST_CLOCK, HANDED_OVER, HAS_LEFT
from market.home_app.utility import NotAdmitted
from market.households.readings import Source
from network.client import NotAnswered
from wattloom.messages import Message

ASK_AGAIN_S: Final = 2.0


def is_paired(folder: HomeFolder, settings: HomeSettings) -> bool:
    """Return whether the portal knows the folder's key as the home's agent.

    If so, refresh the cached facts.
    """
    with suppress(HomeError, NotAdmitted):
        utility = utility_of(folder, settings, folder.facts().member.home)
        folder.put_facts(utility.call(pairing.MARKET, Nothing(), MarketFacts))
        return True
    return False


def is_in_market(folder: HomeFolder, settings: HomeSettings) -> bool:
    """Return whether a paired home's agent still acts in its market, and so must leave the market first.

    If the store records that the home has left, the portal is not asked. Otherwise, raise `PortalAway` if the
    portal cannot be reached.
    """
    with suppress(HomeError):
        if folder.store(settings, folder.facts()).note(HAS_LEFT, bool):
            return False
    return is_paired(folder, settings)


def pair(folder: HomeFolder, settings: HomeSettings, code: str) -> HomeSettings:
    """Redeem a pairing code and store the portal's data; return the settings with the home's device model.

    Nothing changes at the utility, and the same folder may use the code again for an hour.
    """
    asked = pairing.Pair(code=code, public_key=folder.key.public_key.spki.hex())
    welcome = utility_of(folder, settings).call(pairing.PAIR, asked, Welcome)
    with suppress(HomeError):
        before = folder.facts()
        if (before.chain_id, before.party_id) != (welcome.market.chain_id, welcome.market.party_id):
            advice = in_addon(
                Message("get a code of that home, or install the add-on anew"),
                otherwise=Message("get a new code, and name a new folder"),
            )
            raise NotAdmitted(
                Message(
                    "%(folder)s: holds the data of %(home)s, and the code is of %(other_home)s; %(advice)s",
                    folder=folder.path,
                    home=before.party_id,
                    other_home=welcome.market.party_id,
                    advice=advice,
                )
            )
    folder.put_facts(welcome.market)
    store = folder.store(settings, welcome.market)
    home = welcome.market.member.home
    # The store keeps its previous calendar until the agent starts in the market.
    calendar = welcome.market.calendar
    for start_s, reading in in_calendar(welcome.readings, calendar, store.calendar() or calendar).items():
        if not store.readings(start_s, start_s + 1, source=Source.LIVE):
            store.put_readings(start_s, {home: reading}, source=Source.LIVE)
    store.put_note(HANDED_OVER, max(welcome.readings, default=0))
    if folder.settings_file.exists():
        return settings
    return replace(settings, **asdict(welcome.model.arrived()))


def start(folder: HomeFolder, settings: HomeSettings, tell: Callable[[str], None]) -> None:
    """Take over from the hosted agent: check that the ledger answers, and wait for the key's mandate.

    The utility then deletes the home's device model.
    """
    try:
        reach_ledger(folder, settings)
    except NotAnswered as error:
        remedy = "ask your utility for its public address, and run this again with --gateway HOST:PORT"
        raise NotAnswered(f"{error}; {remedy}. Your utility still runs your agent") from error
    if key_id := ask_for_mandate(folder, settings):
        tell(f"open {settings.portal}/home/agent in the browser that keeps your home's key,")
        tell(f"and confirm the key {key_id}; this command waits for that")
        while ask_for_mandate(folder, settings):
            time.sleep(ASK_AGAIN_S)


def reach_ledger(folder: HomeFolder, settings: HomeSettings) -> None:
    """Raise `NotAnswered` unless the home's ledger answers."""
    asyncio.run(_reach_ledger(folder, settings))


def ask_for_mandate(folder: HomeFolder, settings: HomeSettings) -> str:
    """Ask to take over the agent; return "" if granted, else the key ID that a browser must confirm."""
    facts = folder.facts()
    utility = utility_of(folder, settings, facts.member.home)
    if not utility.call(pairing.START, Nothing(), Started).has_mandate:
        return agent_id(facts.party_id, folder.key.public_key.spki)[:8]
    folder.store(settings, facts).put_note(HAS_LEFT, None)
    return ""


def leave(folder: HomeFolder) -> None:
    """Hand the agent back to the utility, with the model of the home's devices.

    Raises
    ------
    HomeError : its wallet has money, which the utility could never reach
    """
    if (settings := folder.settings()).is_alone:
        raise HomeError(f"{folder.path}: runs without a market, so there is no utility to move back to")
    facts = folder.facts()
    if not PrivateTradeStore(folder.path / PRIVATE).is_settled():
        raise HomeError(
            "private trades or offers are open, or money is in purses; let the agent run until "
            "they have ended, and move the money to your account on its page"
        )
    utility_of(folder, settings, facts.member.home).call(pairing.LEAVE, settings.model.portable(), Nothing)
    folder.store(settings, facts).put_note(HAS_LEFT, value=True)


def go_alone(folder: HomeFolder, settings: HomeSettings) -> None:
    """Store the settings of a home without a market. The agent must have left its market before."""
    store = folder.store(settings, folder.facts_for(settings))
    if folder.settings_file.exists() and not folder.settings().is_alone:
        store.put_note(FAST_CLOCK, None)
    folder.put_settings(settings)
    store.put_note(HAS_LEFT, None)


async def _reach_ledger(folder: HomeFolder, settings: HomeSettings) -> None:
    link = MarketLink(folder, settings)
    try:
        await link.ask_ledger()
    finally:
        await link.close()
