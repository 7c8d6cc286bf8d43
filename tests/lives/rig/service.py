"""The market's service and its own ledger, in a thread of this process, on a clock that jumps."""

import asyncio
import threading
from contextlib import AsyncExitStack, closing
from contextvars import Context
from unittest.mock import patch

from chaincode.accounts.records import Account, Party
from market.agents.forecast.community import find_record
from market.endpoint import Endpoint
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.meters.simulated import SimulatedMeters
from market.service.run import run
from market.storage.agenda import Duty
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from tests.lives.rig.kills import killing
from wattloom import DAY_S

PATIENCE_S = 900


class _MeteredHouses(SilentHouses):
    """Homes without devices. They count as simulated, so the service runs their certified meters itself."""

    ends_s = 2**40

    async def counted_wh(self, homes, start_s, /):
        raise AssertionError("readings come in files")


class Service:
    """Does the service's duties only while `work_until` is called. Its servers answer all the time."""

    def __init__(self, folder, now_s):
        self.clock = ReplayClock(now_s)
        self._stack = AsyncExitStack()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        try:
            self.market = self.call(self._start(Town(folder)))
        except BaseException:
            self.stop()
            raise

    def call(self, work):
        """Run a coroutine in the service's thread, and return its result."""
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(PATIENCE_S)

    async def _start(self, town):
        stack = self._stack
        stack.enter_context(town.acquire_service_lock(lambda _: None))
        # A replay's ledger would take any port, but commands look for it at the address in the settings.
        with patch("market.storage.ledger.ANY_PORT", town.settings.ledger.address):
            self.endpoint = await stack.enter_async_context(
                running_ledger(town, self.clock, asks_directly=True)
            )
        # Queries of commands bypass gRPC too, which halves their cost.
        stack.enter_context(patch.object(Endpoint, "client", self.endpoint.client))
        # Certified meters sign only receipts, so that files can still correct their days.
        stack.enter_context(patch.object(SimulatedMeters, "sign_days", return_value=[]))
        records = stack.enter_context(closing(town.records()))
        market = Market(town, records, self.endpoint, self.clock, _MeteredHouses())
        stack.push_async_callback(market.close)
        return market

    def work_until(self, time_s, *, from_s=0, killed_at=None, before_morning=lambda day: None):
        """Do the duties between two times, and tell whether the service was killed at that write instead.

        No home has devices, so slots have no work. A session only opens days, as each morning does too.
        """

        def is_wanted(event):
            if event.duty is Duty.BILL and event.at_s <= time_s:
                Context().run(before_morning, self.market.day(event.at_s))  # no kill reaches this context
            if event.duty is Duty.SESSION:
                return event.at_s > time_s - DAY_S
            return event.duty is not Duty.SLOT and event.at_s >= from_s

        async def work():
            with killing(self.market.town.path, killed_at) as kill:
                await run(self.market, until_s=time_s, only=is_wanted)
                await self.clock.wait_until(time_s)
            return kill.has_happened

        return self.call(work())

    def account(self, home):
        """Return a home's account on the ledger, or None."""
        party = Party(party_id=self.market.town.party(home))
        return self.call(find_record(self.market.member("bank"), "accounts:statement", party, Account))

    def stop(self):
        self.call(self._stack.aclose())
        self.call(self._loop.shutdown_default_executor())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
