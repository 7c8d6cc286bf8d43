"""A day of participants in a session, some of which are killed."""

import asyncio

import numpy as np

from chaincode.testing import caller
from chaincode.transactive.masked_records import MaskedView
from chaincode.transactive.messages import SessionId
from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.home import Home
from market.transactive.participant import Participant
from tests.chaincode.street_ledger import HOST, Kept, MemoryClient, Street, example_tariff

SLOTS = range(1_700_006_400, 1_700_092_800, 3_600)
TARIFF = example_tariff(3_600)
NAMES = ("ann", "bob", "cleo", "dan", "eve")


def home_of(name, seed=0):
    """Return a home whose use is its own; Ann and Dan have sun."""
    chance = np.random.default_rng([NAMES.index(name), seed])
    sun_kwh = chance.uniform(0.0, 3.0, 24) * (name in ("ann", "dan"))
    devices = MustRun(chance.uniform(0.1, 1.0, 24)), Renewable("pv", sun_kwh)
    return Home(name, 24, 3_600, TARIFF, devices, trade_limit_kwh=14.0)


class Day(Street):
    def __init__(self, agents=3, **ledger):
        super().__init__(NAMES, agents=agents, time_s=SLOTS.start - 43_200, **ledger)
        self.session_id = self.open_day(SLOTS, TARIFF, np.full(24, 0.13))

    def view(self):
        return self.evaluate(
            HOST, "transactive:read_masked", SessionId(session_id=self.session_id), MaskedView
        )

    def start(self, name, *, memory=None, client=MemoryClient, seed=0):
        who = HOST if name == "host" else caller(f"town.{name}", "home")
        homes = [home_of(each, seed) for each in (NAMES[self.agents :] if name == "host" else [name])]
        participant = Participant(client(self, who), who.party_id, memory or Kept())
        return asyncio.ensure_future(participant.run(self.session_id, CommunitySolver.of(homes)))

    async def pass_deadline(self, *, present):
        while self.view().progress.present < present:
            await asyncio.sleep(0)
        self.advance_to(self.view().progress.deadline_s + 1)


class Killed(Exception):
    pass


def dying(sent, *, in_round):
    """Return a client that notes its answers, and dies when that of a round has left it but not arrived."""

    class Dying(MemoryClient):
        async def submit(self, function, argument):
            if function.endswith("submit_masked"):
                sent.append(argument)
                if argument.round == in_round:
                    raise Killed
            await super().submit(function, argument)

    return Dying
