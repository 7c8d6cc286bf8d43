"""A market whose meters have chains from OpenSSL, and whose manufacturer is voted out."""

from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import pytest

from chaincode.governance.messages import CastVote, Proposal, Propose, RemoveManufacturer
from chaincode.metering.records import Quality
from identity.device_chains import verify_root
from market.billing.bills.statement import audit
from market.households.household import Household
from market.readings.meter_enrolment import (
    MeterRefused,
    enrol_meters,
    genuine_meter,
    late_officer,
    manufacturers_of,
    trust_manufacturer,
)
from market.service.meters.simulated import simulated_folder
from market.smart_meter.meter import Meter
from market.smart_meter.running import open_meter
from market.storage.folder import METER_ADMIN, SIMULATED
from tests.identity.openssl_chains import PROFILES, make_meter, marked, with_s
from tests.market.service.meters.fitted import fitted
from tests.market.service.town import (
    FIRST,
    OPENS,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
)

pytestmark = pytest.mark.long

SECOND, THIRD = (FIRST + timedelta(days=more) for more in (1, 2))
NANO_PER_WH_A_DAY = 19 * 200_000 + 5 * 350_000


def fit(town, home, serial, *, trusted=-1):
    """Give a home a meter of a new manufacturer, and return the clerk's record of it."""
    meter = with_s(make_meter(town.path.parent / home, PROFILES[serial]), high=True)
    trust_manufacturer(town, meter.chain[trusted])
    folder = simulated_folder(town, meter.lfdi)
    meter.save(folder)
    Meter.prepare(folder, chain_id=town.settings.chain_id)
    with closing(town.records()) as records:
        return enrol_meters(town, records, {home: meter.chain}, now_s=start_s(OPENS))[0]


async def vote_out(market, manufacturer):
    admin = market.utility.acting_as(late_officer(market.town, METER_ADMIN, "consortium-admin"))
    wish = Propose(action=RemoveManufacturer(manufacturer=manufacturer))
    receipt = await admin.submit("governance:propose", wish, Proposal)
    await admin.submit("governance:vote", CastVote(number=receipt.result.number, approve=True))


@pytest.mark.parametrize("trusted", [-1, -2], ids=["root", "intermediate"])
async def test_a_device_of_ieee_2030_5_signs_a_billed_day_which_outlasts_its_manufacturer(tmp_path, trusted):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    record = fit(town, "ann", "SN-0042", trusted=trusted)
    async with fitted(town) as own:
        market = own.market
        assert await own.sign(FIRST, 400) == 1
        write_readings(town.inbox / "first.csv", meters=["AT2"])
        await morning_after(market, FIRST)
        assert await own.sign(SECOND, 300) == 1

        await vote_out(market, record.manufacturer)
        write_readings(town.inbox / "late.csv", meters=["AT2"], kwh="0.6")  # the first day is billed again
        write_readings(town.inbox / "second.csv", SECOND, meters=["AT2"])
        await morning_after(market, SECOND)
        assert await own.sign(THIRD, 100) == 0
        write_readings(town.inbox / "third.csv", THIRD)
        await morning_after(market, THIRD)
        for day, quality, wh in [
            (FIRST, Quality.SIGNED, 400),
            (SECOND, Quality.MEASURED, 300),
            (THIRD, Quality.MEASURED, 500),
        ]:
            bill = await bill_of(market, "ann", day)
            assert bill.quality is quality
            assert bill.amount_nano == wh * NANO_PER_WH_A_DAY
        statements = market.records.statements(start_s(FIRST), start_s(FIRST) + 1)
        checks = await audit(market.member("auditor"), statements)
        assert [list(check.wrong) for check in checks] == [[], []]
        assert "was voted out" in own.warnings()["meter_service"]


async def test_such_meters_get_certificates_of_existence_unless_their_manufacturer_is_removed(tmp_path):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    town.add_homes([Household(home=name, meter=name) for name in ("cy", "di")], now_s=start_s(OPENS))
    removed, *others = (fit(town, *pair) for pair in zip(("ann", "bob", "cy", "di"), PROFILES, strict=False))
    houses = SimpleNamespace(devices=lambda *_: None, counted_wh=lambda *_: {}, ends_s=0)
    async with opened(town, houses=houses) as market:
        await market.meters.keep_up()
        await vote_out(market, removed.manufacturer)
        for _ in range(9):
            await market.clock.wait_until(int(market.clock.seconds()) + 3_600)
            await market.meters.keep_up()
        epoch = await market.meters.epoch()
    assert {witness.lfdi for witness in epoch.witnesses} == {record.lfdi for record in others}
    for record in (removed, *others):
        with open_meter(simulated_folder(town, record.lfdi)) as meter:
            assert meter.left(epoch.number) == (0 if record is removed else 16)


def test_a_service_certificate_is_refused_unless_it_is_enrolled_already(tmp_path):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    chain = make_meter(tmp_path / "aggregator", marked("2.3")).chain
    name = trust_manufacturer(town, chain[-1])
    with closing(town.records()) as records, pytest.raises(MeterRefused, match="service provider"):
        enrol_meters(town, records, {"ann": chain}, now_s=start_s(OPENS))
    trusted = manufacturers_of(town)
    assert genuine_meter(chain, trusted, enrols_at_s=start_s(OPENS), enrolled_under=name).serial == "Marked"
    with pytest.raises(MeterRefused, match="does not trust"):
        genuine_meter(chain, trusted, enrolled_under=verify_root(chain[1]))
