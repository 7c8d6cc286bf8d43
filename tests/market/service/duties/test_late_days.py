"""Days that are opened after delivery, as for a vZEV whose files begin before its market."""

from datetime import timedelta

import pytest

from chaincode.metering.records import GainCap, PeriodRef
from market.billing.bills.statement import read_gain_cap
from market.town.folder import Town
from tests.market.service.town import FIRST, OPENS, bill_of, make_town, morning_after, opened, write_readings

EARLY = OPENS - timedelta(days=85)


@pytest.mark.long
@pytest.mark.parametrize("is_wanted", [True, False])
async def test_a_day_before_the_first_start_is_shared_and_corrected(tmp_path, is_wanted):
    file = make_town(tmp_path / "town").path / "market.toml"
    text = file.read_text().replace(
        "# bill_closed_days_from = 2026-01-01", f"bill_closed_days_from = {EARLY}"
    )
    file.write_text(text.replace("# open_late", "open_late") if is_wanted else text)
    town = Town(file.parent)
    async with opened(town) as market:
        write_readings(town.inbox / "ann.csv", EARLY, meters=["AT1"])
        sunny = write_readings(town.inbox / "bob.csv", EARLY, meters=["AT2"], kwh="0,0.5")
        sunny.write_text(sunny.read_text().replace("load_kwh", "load_kwh,pv_kwh"))
        await morning_after(market, OPENS)
        if not is_wanted:
            assert await market.period(EARLY) is None
            return
        shared, alone_nano = (
            await bill_of(market, "ann", EARLY),
            500 * market.tariff.prices(market.slots_of(EARLY)).utility.sum(),
        )
        assert 0 < shared.amount_nano < alone_nano
        ref = PeriodRef(organisation="town", slot_start_s=shared.slot_start_s)
        assert await read_gain_cap(market.utility, ref) == GainCap()
        write_readings(town.inbox / "again.csv", EARLY, meters=["AT1"], kwh="0.25")
        await morning_after(market, FIRST)
        assert 0 < (await bill_of(market, "ann", EARLY)).amount_nano < shared.amount_nano
