# ruff: noqa: F811 - fixtures of other files
import re
from collections import Counter
from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest
from msgspec import structs

from market.agents.plan.reasons import Action, ActionReason
from market.agents.private.desk import PrivateTradeStore
from market.households.cooling import Cooling
from market.households.devices import HeatPump, HomeCar
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.negotiation.terms import Side
from market.readings.incomplete_days import save_incomplete_days
from market.users.user_accounts import Role
from tests.market.portal.conftest import copy_of
from tests.market.portal.support import own_portal  # noqa: F401 - a fixture
from wattloom import DAY_S


def test_today_tells_cost_and_rebate_of_the_billed_day(sign_in, portal):
    browser = sign_in("home0001")
    saving = browser.get("/today.json").json["saving"]
    party = portal.town.party("home0001")
    day = portal.slots_of(portal.local(portal.views.bills(party, 0, 2**40)[-1].slot_start_s).date())
    trades = portal.views.trades(party, day)
    paid = sum(trades.session.paid_nano) + sum(trades.orders.paid_nano)
    assert saving["paid_nano"] == paid + portal.views.bills(party, 0, 2**40)[-1].amount_nano
    assert saving["alone_nano"] - saving["paid_nano"] == saving["rebate_nano"] > 0
    assert "You saved" not in browser.get("/today").text


def card_of(page, name):
    return " ".join(
        re.sub("<[^>]*>", "", page.partition(f'id="{name}">')[2].partition("</section>")[0]).split()
    )


def test_today_begins_with_the_price_with_vat_and_the_months_gain(sign_in):
    browser = sign_in("home0002")
    page = browser.get("/today").text
    estimate = browser.get("/today.json").json["ahead"]["sharing"][0]
    assert f"≈ {1.2 * estimate['buy_nano_per_wh'] / 10_000:.1f} ct" in card_of(page, "price-now")
    [month] = browser.get("/money/savings.json").json["months"]
    assert month["saved_nano"] > 10**7
    # This home only buys and steers nothing, so it gains its rebate and the VAT on it.
    assert f"€{1.2 * month['rebate_nano'] / 1e9:.2f} better off" in card_of(page, "month-gain")


def test_a_home_with_its_own_agent_sees_its_gain_against_its_tariff(sign_in, own_portal):
    own_portal.records.change_household("home0001", own_agent="00")
    browser = sign_in("home0001")
    saving = browser.get("/today.json").json["saving"]
    gain = f"€{saving['on_invoice']['rebate_nano'] / 1e9:.2f} better off than with your tariff alone"
    assert gain in card_of(browser.get("/today").text, "month-gain")


def test_a_waiting_neighbour_is_shown_first_and_on_every_page_until_delivery_begins(
    sign_in, portal, app, tmp_path, monkeypatch
):
    now_s = int(portal.now_s())
    own, other = (PrivateTradeStore(tmp_path / name) for name in ("own", "other"))
    terms = {"energy_wh": 500, "price_nano_per_wh": 150_000, "delivery": range(now_s + 3_600, now_s + 7_200)}
    sent = other.offer(own.new_code(), Side.BUYER, at_s=now_s, **terms)
    own.put(structs.replace(sent, side=Side.SELLER, key=own.code_key()))
    monkeypatch.setattr("market.portal.open_decisions.desk_of", lambda *_: own)
    browser = sign_in("home0001")
    above = browser.get("/today").text.partition('id="price-now"')[0]
    assert re.search(
        f'href="/market/private/[^"]*{sent.trade_id}">.*A neighbour is waiting', above, re.DOTALL
    )
    assert "Waiting for you:</span> 1" in browser.get("/money").text
    assert "Waiting for you" not in sign_in("home0001", Role.GUEST).get("/today").text
    replace(portal, now_s=lambda: now_s + 3_600).attach(app)
    assert "Waiting for you" not in browser.get("/money").text
    (own.path / "trades" / f"{sent.trade_id}.json").write_text("{")
    assert browser.get("/money").status_code == 200, "only the pages of trades fail for a damaged file"


def test_a_session_that_only_plans_is_shown_as_no_trade(sign_in, portal, app):
    browser, session = sign_in("home0001"), portal.views.sessions(0, 2**40)[0]
    replace(portal, now_s=lambda: session.slot_start_s - 3600).attach(app)
    page = browser.get("/market").text
    assert "3 homes plan to share" in page
    assert "A plan binds nobody" in page


def test_what_flows_into_the_home_also_flows_out(sign_in, portal, app):
    browser = sign_in("home0001")
    heard_s = browser.get("/today.json").json["heard_s"]
    replace(portal, now_s=lambda: heard_s).attach(app)
    now = browser.get("/today.json").json["now"]
    assert now["sun_w"] + now["neighbours_w"] + now["grid_w"] == now["use_w"] + now["charge_w"]


def test_the_grid_is_spoken_of_only_while_energy_flows_there(sign_in, portal, app, tmp_path):
    with closing(copy_of(portal.town, tmp_path).records()) as records:
        browser, midnight = sign_in("home0002"), portal.slots_of(portal.local(portal.now_s()).date()).start
        replace(portal, records=records, now_s=lambda: midnight + 3_600).attach(app)
        for net_wh, is_told in ((-400, True), (0, False)):
            told = Reading(net_wh=[net_wh], load_wh=[500 + net_wh], sun_wh=[500], quality=[Quality.MEASURED])
            records.put_readings(midnight, {"home0002": told}, source=Source.LIVE)
            page = browser.get("/today").text
            assert ("How much of the grid" in page or "an estimate from your last bills" in page) == is_told


def test_the_flow_estimates_the_neighbours_part_from_the_same_hour_of_the_last_bill(sign_in, own_portal):
    browser, midnight = sign_in("home0002"), own_portal.slots_of(own_portal.today()).start
    slots = browser.get(f"/money/day/{own_portal.today() - timedelta(days=1)}.json").json["slots"]
    billed = [Counter({line["way"]: line["energy_wh"] for line in slot["lines"]}) for slot in slots]
    for hour in (max(range(24), key=lambda hour: billed[hour][way]) for way in ("utility", "shared")):
        load_wh = [0] * hour + [2 * billed[hour].total()]
        told = Reading(net_wh=load_wh, load_wh=load_wh, sun_wh=[0] * len(load_wh))
        own_portal.records.put_readings(midnight, {"home0002": told}, source=Source.LIVE)
        now = browser.get("/today.json").json["now"]
        assert (now["expected_shared_w"], now["grid_w"]) == (2 * billed[hour]["shared"], load_wh[-1])
    assert f">≈ {now['expected_shared_w'] / 1_000:.1f} kW<" in browser.get("/today").text


def test_a_home_without_bills_has_no_estimate_and_no_neighbours_in_its_flow(sign_in, own_portal, app):
    own_portal.records.put_households([Household(home="new", meter="new")])
    told, midnight = Reading(net_wh=[400], load_wh=[400]), own_portal.slots_of(own_portal.today()).start
    own_portal.records.put_readings(midnight, {"new": told}, source=Source.LIVE)
    replace(own_portal, now_s=lambda: midnight + 3_600).attach(app)
    page = sign_in("new").get("/today").text
    assert ">Grid<" in page
    assert ">Neighbours<" not in page


def test_a_home_that_nobody_has_heard_of_yet_has_a_page(sign_in, portal):
    portal.records.put_households([Household(home="new", meter="new")])
    browser = sign_in("new")
    assert browser.get("/today.json").json["now"] is None
    page = browser.get("/today").text
    assert 'id="now"' not in page
    assert "What comes next" not in page
    portal.records.change_household("new", car=HomeCar())
    assert "Nothing has come from your home" in browser.get("/today").text


def test_a_home_without_devices_sees_yesterday_as_its_meter_has_counted_it(sign_in, portal):
    portal.records.put_households([Household(home="plain", meter="plain")])
    browser, midnight = sign_in("plain"), portal.slots_of(portal.local(portal.now_s()).date()).start
    page = browser.get("/today").text
    assert 'id="energy"' not in page
    assert "meter readings are still awaited" in page
    for days_ago, net_wh in ((2, [100] * 24), (1, [400] * 12 + [-900] * 12)):
        counted = Reading(net_wh=net_wh, quality=[Quality.MEASURED] * 24)
        portal.records.put_readings(midnight - days_ago * DAY_S, {"plain": counted}, source=Source.METER)
    assert browser.get("/today.json").json["meter_day"]["net_wh"] == net_wh
    page = browser.get("/today").text
    assert card_of(page, "energy").endswith("Yesterday Drawn4.8 kWh Fed in11 kWh")
    assert "awaited" not in page


def test_an_unbilled_home_is_told_that_a_neighbours_readings_are_awaited(sign_in, own_portal):
    yesterday = own_portal.today() - timedelta(days=1)
    own_portal.records.put_households([Household(home="late", meter="late")])
    counted = Reading(net_wh=[400] * 24, quality=[Quality.MEASURED] * 24)
    own_portal.records.put_readings(
        own_portal.slots_of(yesterday).start, {"late": counted}, source=Source.METER
    )
    save_incomplete_days(own_portal.town, [yesterday])
    assert "still awaited" in sign_in("late").get("/today").text
    assert "still awaited" not in sign_in("home0001").get("/today").text


def test_with_sharing_market_opens_on_prices_unless_a_trade_is_asked_for(sign_in):
    browser = sign_in("home0002")
    page = browser.get("/market").text
    assert page.index("You share automatically") < page.index('id="prices"')
    assert "You share automatically" not in browser.get("/market?side=buy").text
    [today, market] = (
        browser.get(path).json["ahead"]["expected"] for path in ("/today.json", "/market.json")
    )
    assert market == today != []


def test_pages_speak_german(sign_in):
    text = sign_in("home0001").get("/today", headers={"Accept-Language": "de-AT,de;q=0.9"}).text
    assert '<html lang="de">' in text
    assert "Batterie" in text


def test_the_page_says_since_when_a_home_is_silent(sign_in, portal, app):
    browser = sign_in("home0001")
    assert "00:00. Check its internet connection." in browser.get("/today").text
    heard_s = browser.get("/today.json").json["heard_s"]
    replace(portal, now_s=lambda: heard_s).attach(app)
    assert "Check its internet connection" not in browser.get("/today").text


def test_the_page_tells_the_co2_that_was_avoided_once_the_utility_says_what_the_grid_emits(
    sign_in, portal, monkeypatch
):
    browser = sign_in("home0001")
    assert browser.get("/today.json").json["saving"]["co2_avoided_g"] is None
    assert "CO₂" not in browser.get("/today").text
    monkeypatch.setattr(portal.town, "settings", structs.replace(portal.town.settings, co2_g_per_kwh=1_000))
    saving = browser.get("/today.json").json["saving"]
    day = browser.get(f"/money/day/{saving['day']}.json").json
    start_s = day["slots"][0]["start_s"]
    reading = portal.records.readings(start_s, start_s + 1, source=Source.LIVE)[start_s]["home0001"]
    from_grid_wh = sum(max(0, wh) for wh in reading.net_wh)
    assert 0 < saving["co2_avoided_g"] <= sum(reading.sun_wh) + from_grid_wh
    assert "of CO₂" in browser.get("/today").text


def test_a_home_has_its_car_charge_now_and_a_guest_cannot(sign_in, portal):
    portal.records.put_households([Household(home="driver", meter="driver", car=HomeCar())])
    browser, guest = sign_in("driver"), sign_in("driver", Role.GUEST)
    form = {"wish": "now", "energy_kwh": "12"}
    assert guest.post("/today/car", data=form).status_code == 403
    assert "from 0.1 to 200" in browser.post("/today/car", data=form | {"energy_kwh": "12000"}).text
    assert portal.records.household("driver").car_wish is None
    page = browser.post("/today/car", data=form, follow_redirects=True).text
    assert "You have asked for 12 kWh more" in page
    assert "cannot steer the car now" in page, "its charger has never answered"
    wish = portal.records.household("driver").car_wish
    assert (wish.need_wh, wish.at_once) == (12_000, True)


def test_of_a_home_with_its_own_agent_the_portal_shows_meter_and_bills_alone(sign_in, portal):
    own = Household(home="own", meter="own", own_agent="ab")
    midnight = portal.slots_of(portal.local(portal.now_s()).date()).start
    counted = Reading(net_wh=[400] * 24, quality=[Quality.MEASURED] * 24)
    portal.records.put_households([own])
    portal.records.put_readings(midnight - DAY_S, {"own": counted}, source=Source.METER)
    browser = sign_in("own")
    page = browser.get("/today").text
    assert "your plans and devices are on its own page" in page
    assert "Drawn9.6 kWh" in card_of(page, "energy")
    assert "What comes next" not in page
    assert browser.post("/today/car", data={"wish": "none"}).status_code == 404


def test_today_and_a_week_add_up_the_readings_and_prefer_the_meter(sign_in, own_portal):
    records, midnight = own_portal.records, own_portal.slots_of(own_portal.today()).start
    records.put_households([Household(home="sums", meter="sums")])
    today = Reading(net_wh=[1_000, -2_000], load_wh=[1_000, 3_000], sun_wh=[0, 5_000])
    whole = Reading(net_wh=[100] * 24, load_wh=[500] * 24, sun_wh=[400] * 24)
    counted = Reading(net_wh=[250] * 24, quality=[Quality.MEASURED] * 24)
    for days_ago, reading in ((0, today), (1, whole), (2, today), (7, whole)):
        records.put_readings(midnight - days_ago * DAY_S, {"sums": reading}, source=Source.LIVE)
    records.put_readings(midnight - DAY_S, {"sums": counted}, source=Source.METER)
    browser = sign_in("sums")

    def tiles(period):
        page = (
            browser.get(f"/today?period={period}").text.rpartition('class="totals"')[2].partition("</dl>")[0]
        )
        return re.findall("<dd[^>]*>(.+?)</dd>", page)

    # Used, sun, self-sufficiency, drawn, fed in and sun kept. The unfinished day does not count.
    assert tiles("day") == ["4.0 kWh", "5.0 kWh", "75%", "1.0 kWh", "2.0 kWh", "60%"]
    assert tiles("week") == ["16 kWh", "15 kWh", "56%", "7.0 kWh", "2.0 kWh", "86%"]
    assert tiles("month") == ["28 kWh", "24 kWh", "66%", "9.4 kWh", "2.0 kWh", "92%"]
    assert "are left out: 5." in browser.get("/today?period=week").text

    records.change_household("sums", own_agent="ab")
    assert tiles("week") == ["6.0 kWh"], "only the meter counts once the devices report elsewhere"


@pytest.mark.parametrize(("is_cooling", "kind", "verb"), [(False, "heat", "Heats"), (True, "cool", "Cools")])
def test_a_heat_pump_shows_the_room_temperature_and_its_next_run(
    sign_in, own_portal, app, is_cooling, kind, verb
):
    records = own_portal.records
    slots = own_portal.slots_of(own_portal.today())
    records.change_household("home0001", heat_pump=HeatPump(cooling=Cooling()))
    told = Reading(net_wh=[500, 500], load_wh=[500, 500], sun_wh=[0, 0], indoor_c=[20.0, 23.46])
    records.put_readings(slots.start, {"home0001": told}, source=Source.LIVE)
    run = Action(
        device="heat_pump",
        reason=ActionReason.SUN,
        from_s=slots[22],
        until_s=slots[23],
        energy_wh=900,
        nano_per_wh=0,
        is_cooling=is_cooling,
    )
    plan = structs.replace(records.plans()["home0001"], actions=[run], is_cooling=is_cooling)
    plan = structs.replace(plan, from_s=slots[2], indoor_c=[23.0] * len(plan.net_wh))
    replace(own_portal, now_s=lambda: slots[2]).attach(app)
    records.put_plans({"home0001": plan})
    page = sign_in("home0001").get("/today").text
    tile = re.search(f'<li class="{kind}">(.*?)</li>', page, re.DOTALL)[1]
    assert "23.5 °C" in tile
    assert f"{verb} from 22:00" in tile
    assert re.findall('<li class="area (heat|cool)"', page) == [kind]
