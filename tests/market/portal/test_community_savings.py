# ruff: noqa: F811 - a fixture of another file
"""The console's savings by month, and the offer of the live balance with its worth."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from datetime import date, datetime, timedelta

import pytest
from msgspec import structs

from market.households.consent import Purpose
from market.households.readings import Source
from market.service.duties.bills import bill_day
from market.simulation.replay.result import result_of
from market.simulation.replay.run import replaying
from market.simulation.replay.town import open_town
from market.storage.folder import Town
from market.users.user_accounts import Role
from tests.market.firm_days import firm_trades
from tests.market.portal.support import (
    own_portal,  # noqa: F401 - a fixture
    put_days,
)
from tests.market.simulation.replay.days import JUNE, TARIFF, write_days

EURO = 10**9
FEE = "  - {name: Grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}\nfeed_in:"
AGREE = "I agree: follow the live balance"


async def two_days_and_a_correction(folder, key):
    """Replay four homes, three with batteries, on the last day of June and the first of July."""
    data = write_days(folder / "data", days=11, homes=4, start=datetime(2024, 6, 22, tzinfo=JUNE.tzinfo))
    meters = data / "homes.csv"
    meters.write_text(re.sub(r"(T1[12]:.*,h[12],.*),0.000", r"\1,1.100", meters.read_text()))
    (data / "tariff.yaml").write_text(TARIFF.replace("feed_in:", FEE))
    replayed = open_town(folder / "town", data, days=2, tariff=str(data / "tariff.yaml"), most_homes=4)
    path = replayed.town.path
    if key:
        (path / "sharing.yaml").write_text(key)
        (path / "market.toml").write_text(
            (path / "market.toml").read_text().replace("# sharing =", "sharing =")
        )
    replayed = replace(replayed, town=Town(path))
    async with replaying(replayed) as simulation:
        await simulation.run_until(replayed.end_s, lambda *_: None)
        market, records = simulation.market, simulation.market.records
        months = [await result_of(market, day, 1) for day in (date(2024, 7, 1), date(2024, 6, 30))]
        days, july_s = records.community_days(), market.slots_of(date(2024, 7, 1)).start
        lived = records.readings(july_s, july_s + 1, source=Source.LIVE)[july_s]["home0002"]
        records.put_readings(
            july_s, {"home0002": structs.replace(lived, quality=[0] * 24)}, source=Source.LIVE
        )
        records.change_household("home0003", own_agent="ab", battery=None)
        await bill_day(market, july_s, [])
        return months, days, records.community_days()[july_s]


@pytest.mark.long
@pytest.mark.parametrize(
    ("sessions", "key"),
    [(nullcontext, ""), (firm_trades, "rounds: [fixed]\nparts: {home0002: 1, home0004: 9}\n")],
    ids=["metered", "firm with fixed parts"],
)
def test_each_month_has_the_costs_of_the_replay(tmp_path, own_portal, sign_in, sessions, key):
    with sessions(), ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        lived = two_days_and_a_correction(tmp_path / "replay", key)
        replayed, days, corrected = thread.submit(asyncio.run, lived).result()
    for start_s, day in days.items():  # the portal's own town was billed earlier in June
        own_portal.records.put_community_day(start_s, day)
    july, june = sign_in("", Role.STAFF).get("/console/savings.json").json["months"]
    [earlier, *_] = own_portal.records.community_days().values()
    assert july["month"] == "2024-07-01"
    assert july["days"] == 1
    assert june["month"] == "2024-06-01"
    assert june["days"] == 2
    for name, way in (("alone_nano", "alone"), ("sharing_nano", "sharing"), ("actual_nano", "market")):
        shown = [july[name] / EURO, (june[name] - getattr(earlier, name)) / EURO]
        assert shown == pytest.approx([each.ways[way].total for each in replayed], abs=1e-5), way
    assert july["by_sharing_nano"] > EURO / 100 < abs(july["by_coordination_nano"])
    assert (july["home_days"], july["simulated_home_days"], july["gap_home_days"]) == (4, 3, 0)
    assert all(each.balance_nano is not None for each in days.values())
    assert (corrected.simulated_home_days, corrected.gap_home_days, corrected.own_agent_home_days) == (
        1,
        1,
        1,
    )
    assert corrected.balance_nano is None


def test_a_loss_is_named_as_plainly_as_a_gain_and_no_home_is_named(own_portal, sign_in):
    costs = {"alone_nano": 10 * EURO, "sharing_nano": 8 * EURO, "actual_nano": 9 * EURO}
    put_days(own_portal, date(2024, 7, 30), 3, **costs)
    office = sign_in("", Role.AUDITOR)
    page, figures = office.get("/console/savings").text, office.get("/console/savings.json")
    july = re.search(r"July 2024(.*?)</tr>", page, re.DOTALL)[1]
    assert re.findall(r"([\d.]+) EUR ?(\w*)", july) == [
        *((each, "") for each in ("20.00", "16.00", "18.00")),
        ("4.00", "saved"),
        ("2.00", "lost"),
    ]
    assert [each["days"] for each in figures.json["months"]] == [1, 2, 1]
    assert figures.json["total"]["by_coordination_nano"] == sum(
        each["by_coordination_nano"] for each in figures.json["months"]
    )
    assert "home000" not in page + figures.text


def test_the_worth_is_of_the_last_four_weeks_and_needs_seven_days(own_portal, sign_in):
    family, today = sign_in("home0001"), own_portal.today()
    put_days(own_portal, today - timedelta(days=40), 10, balance_nano=EURO)
    put_days(own_portal, today - timedelta(days=10), 6, balance_nano=555_000_000)
    assert "Too little is known" in family.get("/home/devices").text
    put_days(own_portal, today - timedelta(days=10), 7, balance_nano=555_000_000)
    assert "about €3.90 more over 7 recent days" in family.get("/home/devices").text
    assert family.get("/home/devices.json").json["balance_worth"] == {"days": 7, "saved_nano": 3_900_000_000}
    put_days(own_portal, today - timedelta(days=10), 7, balance_nano=0)
    assert "would have saved your community nothing" in family.get("/home/devices").text


def test_a_new_battery_brings_the_offer_and_only_the_family_agrees_to_it_alone(own_portal, sign_in):
    def consents():
        return set(filter(own_portal.records.household("home0002").allows, Purpose))

    family, guest = sign_in("home0002"), sign_in("home0002", Role.GUEST)
    assert AGREE not in family.get("/home/devices").text
    family.post("/home/consent", data={"purpose": ["devices"]})
    battery = {"capacity_kwh": 5, "power_kw": 2, "reserve_percent": 0}
    page = family.post("/home/devices/battery", data=battery, follow_redirects=True).text
    assert (AGREE in page, 'href="#balance"' in page, "shows when you are at home" in page) == (True,) * 3
    assert AGREE not in guest.get("/home/devices").text
    assert guest.post("/home/balance").status_code == 403
    assert consents() == {Purpose.DEVICES}
    page = family.post("/home/balance", follow_redirects=True).text
    assert AGREE not in page
    assert "You have agreed" in page
    assert consents() == {Purpose.DEVICES, Purpose.BALANCE}


def test_a_home_with_its_own_agent_can_agree_although_the_utility_knows_no_device(own_portal, sign_in):
    own_portal.records.change_household("home0002", own_agent="ab")
    assert AGREE in sign_in("home0002").get("/home/devices").text


def test_the_kinds_of_daily_bills_add_up_to_all_of_them(own_portal, sign_in):
    counts = {"home_days": 10, "simulated_home_days": 4, "own_agent_home_days": 3, "gap_home_days": 0}
    put_days(own_portal, date(2024, 7, 30), 1, **counts)
    page = sign_in("", Role.AUDITOR).get("/console/savings").text.partition('id="left-out"')[2]
    page = page.partition("</section>")[0]
    total, *parts = map(int, re.findall(r'class="number">(\d+)<', page))
    assert sum(parts) == total > 10
