"""A market whose first home has a certified meter, which the tests feed; the second has files."""

import asyncio
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from datetime import timedelta

from identity.client import IdentityClient
from identity.credentials import load_roots
from identity.wire import identity_pb2 as wire
from market.service.health.meter_checks import check_meters
from market.service.health.moment import CheckMoment
from market.service.market import Market
from market.service.meters.simulated import simulated_folder
from market.simulation.replay.simulated_meters import certify_homes
from market.smart_meter.running import RunningMeter
from market.storage.folder import SIMULATED
from tests.market.service.town import OPENS, make_town, opened, start_s


def town_with_meter(path):
    town = make_town(path, chain_id=SIMULATED)
    certify_homes(town, ["ann"], now_s=start_s(OPENS))
    return town


@dataclass
class Fitted:
    market: Market
    meter: RunningMeter
    service: IdentityClient

    @property
    def record(self):
        return self.market.records.certified_meters()[0]

    @property
    def now_s(self):
        return int(self.market.clock.seconds())

    async def sign(self, day, wh):
        """Let the meter sign a day after its end; return how many days the market has taken."""
        await self.market.clock.wait_until(start_s(day + timedelta(days=1)))
        self.meter.sign_day(self.market.slots_of(day), [wh] * 24)
        return await asyncio.to_thread(self.meter.deliver_days, self.service)

    async def deliver(self, **content):
        return await asyncio.to_thread(
            self.service.call, self.service.stub.Deliver, wire.DeliverRequest(**content)
        )

    def sent(self, day):
        return (self.meter.folder / "signed" / f"{start_s(day)}.sent").read_bytes()

    def warnings(self):
        """Return the sentences of the meters' checks that are not ok, by name."""
        moment = CheckMoment(self.market.town, self.now_s, True, None, None)
        found = [*check_meters(moment, self.market.records), *self.market.tasks.checks()]
        return {each.name: each.sentence for each in found if each.state != "ok"}


@asynccontextmanager
async def fitted(town):
    async with opened(town) as market:
        await market.meters.keep_up()
        meter = RunningMeter(simulated_folder(town, market.records.certified_meters()[0].lfdi))
        roots = load_roots(town.path / "identity" / "tls" / "tls-ca.pem")
        with closing(IdentityClient(market.meters.address, ca_certificate=roots)) as service:
            await asyncio.to_thread(meter.enrol, service, now_s=int(market.clock.seconds()))
            await market.meters._started.server.outbox.drained()
            await market.meters.keep_up()
            yield Fitted(market, meter, service)
