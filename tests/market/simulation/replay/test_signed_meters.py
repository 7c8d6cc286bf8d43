import asyncio
from datetime import timedelta
from hashlib import sha256

import pytest

from chaincode.metering.records import Quality
from market.billing.bills.statement import audit
from market.readings.meter_enrolment import relayer
from market.service.duties.bills import bills_on_ledger
from market.service.private_trading import HostedHome
from market.simulation.replay.run import simulating
from market.simulation.replay.town import open_town
from network.client import Refused
from tests.market.simulation.replay.days import write_days

pytestmark = pytest.mark.long


async def test_simulated_meters_sign_their_days_and_get_keys_for_receipts_beside_a_home_with_files(tmp_path):
    data = write_days(tmp_path / "data", days=10, homes=4)
    made = open_town(
        tmp_path / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=4, signed_meters=3
    )
    slots = made.town.settings.slots_of(made.first)
    async with simulating(made.town, made.houses, start_s=made.start_s) as simulation:
        market = simulation.market
        await simulation.run_until(slots[20], lambda *_: None)
        homes, epoch = market.records.households(), await market.meters.epoch()
        assert epoch.number == 2  # the witnesses of the first have enlisted again
        assert [await market.meters.can_sign(home) for home in homes] == [True, True, True, False]
        evening = range(slots[19], slots[20])
        receipt = await market.meters.receipt(homes[2], sha256(b"a trade").hexdigest(), 900, evening)
        assert receipt.energy_wh == 900
        buyer, name = HostedHome(market, homes[2].home), sha256(b"another").hexdigest()
        market.records.change_household(buyer.home, until=made.first - timedelta(days=1))
        assert await buyer.receipt(name, 1, evening) is None, "that is the next tenant's energy"
        market.records.change_household(buyer.home, until=homes[2].until)
        assert await buyer.receipt(name, 1, evening) is not None
        with pytest.raises(Refused, match="signature"):  # only the escrow takes a receipt for the market
            await market.utility.acting_as(relayer(made.town)).submit("existence:spend", receipt)

        await simulation.run_until(made.end_s, lambda *_: None)
        bills = await bills_on_ledger(market, made.first)
        assert [each.quality for each in bills.values()] == [*[Quality.SIGNED] * 3, Quality.MEASURED]
        statements = await asyncio.to_thread(market.records.statements, slots.start, slots.stop)
        assert [each.wrong for each in await audit(market.member("auditor"), statements)] == [[]] * 4
        assert [
            each.sentence
            for each in market.tasks.checks()
            if each.name == "meter_service" and each.state != "ok"
        ] == []
