"""A home's connections to its market's portal and ledger, either of which may be unreachable for days."""

import asyncio
import time
from typing import Final

from chaincode.api.context import MarketClock
from identity.credentials import AgentIdentity
from market.agents import pairing
from market.agents.pairing import MarketFacts, NewBills, Nothing
from market.home_app.checks.checker import BillChecker
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.settings import HomeError, HomeSettings
from market.home_app.status import DayCost, cost_in_words
from market.home_app.store import FAST_CLOCK
from market.home_app.utility import PortalClient, WrongClock
from market.local_time import name_days
from network.client import AsyncClient, NotAnswered
from wattloom.logs import log
from wattloom.messages import Message

TIMEOUT_S: Final = 5.0
"""Timeout of a call to an unreachable ledger, s. It is short because the devices wait for the plan."""


def utility_of(folder: HomeFolder, settings: HomeSettings, home: str = "") -> PortalClient:
    """Return a client of the portal in a home's settings, which signs with the agent's key."""
    ca = folder.path / settings.portal_ca if settings.portal_ca else None
    return PortalClient(settings.portal, folder.key, home=home, ca=ca)


class LedgerAway(NotAnswered):
    """None of the home's gateways answers; the message names them."""


class MarketLink:
    """A home's connections to portal and ledger, with the facts cached on disk.

    Create it in the event loop.
    """

    def __init__(self, folder: HomeFolder, settings: HomeSettings) -> None:
        self.folder: Final = folder
        self.settings: Final = settings
        self.facts = folder.facts()
        self.tariff = self.facts.priced_tariff()
        self.store: Final = folder.store(settings, self.facts)
        self.bills = self.store.bills()
        self.utility: Final = utility_of(folder, settings, self.facts.member.home)
        self.clock: Final = HomeClock(
            fast=self.store.note(FAST_CLOCK, MarketClock),
            is_replayed=self.facts.is_replayed,
            not_before_s=self.store.note("confirmed_s", int) or 0,
        )
        self.client = self._connect()
        self.rules_version = 0  # the ledger's, once it has answered
        self.checker: Final = BillChecker(self)

    async def close(self) -> None:
        """Close the connection to the ledger."""
        await self.client.close()

    async def ask_portal(self) -> None:
        """Fetch the current gateways, prices, consents and new bills; raises as `PortalClient.call`."""
        try:
            facts = await asyncio.to_thread(self.utility.call, pairing.MARKET, Nothing(), MarketFacts)
        except WrongClock as wrong:
            self.clock.witness("portal", wrong.now_s)
            raise
        self.clock.witness("portal", time.time())
        if facts != self.facts:
            await self._update_facts(facts)
        answer = await asyncio.to_thread(self.utility.call, pairing.BILLS, self.checker.request(), NewBills)
        if void := [each.day for each in self.bills if each.day in answer.void]:
            log.warning("the utility has withdrawn bills", days=", ".join(name_days(void)))
            self.store.delete_bills(void)
            self.bills = self.store.bills()
        if new := [each for each in answer.days if each not in self.bills]:
            self.store.put_bills(new)
            self.bills = self.store.bills()
            for billed in new:
                log.info("billed %s", cost_in_words(DayCost.of(billed), self.tariff.currency))
        await self.checker.check(answer)

    async def ask_ledger(self) -> int:
        """Fetch the ledger's time and rules version, and return its height.

        Raises `ClientError`, or `HomeError` if the gateway serves another ledger.
        """
        gateways = ", ".join(self._gateways)
        try:
            found = await self.client.describe()
        except NotAnswered as error:
            message = Message("the ledger at %(gateways)s cannot be reached", gateways=gateways)
            raise LedgerAway(message) from error
        if found.chain_id != self.facts.chain_id:
            raise HomeError(
                "%(gateways)s: is the ledger %(found)s, not %(expected)s",
                gateways=gateways,
                found=repr(found.chain_id),
                expected=repr(self.facts.chain_id),
            )
        if found.market_clock != self.clock.fast:
            self.clock.fast = found.market_clock
            self.store.put_note(FAST_CLOCK, found.market_clock)
        self.clock.see_block(found.block_time_s)
        self.rules_version = found.rules_version
        return found.height

    async def follow_ledger(self) -> None:
        """Read the ledger's time once. In a replay, where it is the clock, follow it block by block."""
        height = await self.ask_ledger()
        if self.clock.is_replayed:
            async for block in self.client.blocks(height, lets_rest=True):
                self.clock.see_block(block.block_time_s)

    async def _update_facts(self, facts: MarketFacts) -> None:
        before = self.facts
        if facts.party_id != before.party_id:  # or the portal could pass off a neighbour's bills
            raise HomeError(
                "the portal answers for another home than %(home)s; tell your utility", home=before.party_id
            )
        # both raise on bad facts, before anything is replaced
        tariff = facts.priced_tariff()
        _ = facts.calendar
        self.folder.put_facts(facts)
        self.facts, self.tariff = facts, tariff
        self.store.known = self.folder.household(facts.member, self.settings.model)
        self.checker.trust(facts.genesis_hash)
        if (before.gateways, before.gateway_ca) != (facts.gateways, facts.gateway_ca):
            old = self.client
            self.client = self._connect()
            await old.close()

    @property
    def _gateways(self) -> tuple[str, ...]:
        return self.settings.gateways or self.facts.gateways

    def _connect(self) -> AsyncClient:
        return AsyncClient(
            self._gateways,
            ca_certificate=self.facts.gateway_ca.encode(),
            identity=AgentIdentity(self.folder.key, self.facts.party_id),
            chain_id=self.facts.chain_id,
            patience_s=TIMEOUT_S,
            clock=self.clock.signing_s,
        )
