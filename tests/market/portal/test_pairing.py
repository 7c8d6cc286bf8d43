# ruff: noqa: F811 - fixtures of other files
import re
import time
from datetime import timedelta
from decimal import Decimal
from unittest.mock import patch

import msgspec
import numpy as np
import pytest
from sqlalchemy.exc import OperationalError

from chaincode.api import Page
from chaincode.escrow.records import Commitment, Deal, Order
from chaincode.escrow.statements import purpose_of
from chaincode.registry.records import Client
from identity.credentials import AgentIdentity
from identity.parsing import describe
from market.agents import pairing
from market.agents.pairing import HomeEquipment, KnownBills, MarketFacts, NewBills, Nothing, Welcome
from market.agents.private import facts
from market.agents.private.desk import AskedOrder
from market.holds.declarations import IN_BROWSER, TradeSide
from market.households.household import HomeBattery
from market.portal.home import moving
from market.tariffs.spot import Spot
from market.tariffs.stored_prices import DayPrices, Origin, Stage
from market.users.user_accounts import Role
from network.client import Client as LedgerClient
from network.client import Refused
from tests.market.portal.conftest import hidden_fields
from tests.market.portal.key_forms import KNOWN, LIMITS, confirm, keys, revoke, take_over, town  # noqa: F401 - fixtures
from tests.market.portal.order_forms import portal  # noqa: F401 - a fixture
from tests.market.portal.paired_computer import HOME, Computer, code_of, family  # noqa: F401 - fixtures


def can_act(portal, key):
    """Tell whether the ledger takes a key for the home's."""
    ledger, agent = portal.ledger(), AgentIdentity(key, portal.town.party(HOME))
    with LedgerClient(
        ledger.addresses, ca_certificate=ledger.ca_certificate, identity=agent, clock=ledger.clock
    ) as client:
        try:
            return bool(client.evaluate("registry:list_agents", {}, Page[Client]).items)
        except Refused:
            return False


def sign(family, path, page, key):
    made = key.sign(bytes.fromhex(re.search(r'data-body="(\w+)"', page.text)[1]))
    return family.post(path, data=hidden_fields(page) | {"signature": made.hex()})


def test_an_agent_moves_home_with_its_limits_and_model_and_the_utility_keeps_neither_model_nor_key(
    app,
    portal,
    family,
):
    confirm(family, "/home/keys/limits", LIMITS, **KNOWN)
    assert "While fewer than three homes have their own agent" in family.get("/home/agent").text
    computer, hosted, before = Computer(app), portal.town.agent(HOME).key, portal.records.household(HOME)
    welcome = msgspec.json.decode(computer.pair(code_of(family).lower()).data, type=Welcome)
    assert welcome.model.battery == before.battery is not None
    assert welcome.market.tariff == portal.tariff
    assert len(welcome.readings) > 6
    assert portal.records.household(HOME) == before  # so a family that gives up here has lost nothing
    assert computer.call(pairing.MARKET).status_code == 403
    assert [computer.call(pairing.START).json for _ in range(2)] == [{"has_mandate": True}] * 2
    assert (can_act(portal, computer.key), can_act(portal, hosted)) == (True, False)
    assert (portal.records.household(HOME).battery, portal.records.plans(HOME)) == (None, {})
    [agent] = keys(family)["agents"]
    assert (agent["is_at_home"], agent["mandate"]["limit_wh"]) == (True, 2_000)
    assert family.post("/home/devices/battery", data={"capacity_kwh": 5, "power_kw": 2}).status_code == 409
    assert "Your devices and plans stay at home" in family.get("/home").text

    confirm(family, "/home/keys/limits", LIMITS | {"limit_kwh": "3"}, **KNOWN)
    assert not can_act(portal, hosted)
    battery = HomeBattery(capacity_kwh=9, power_kw=3)
    tiny = msgspec.structs.replace(battery, efficiency=1e-300)
    refused = computer.call(pairing.LEAVE, HomeEquipment(battery=tiny))
    assert refused.json["error"] == "home.toml, battery.efficiency: is 1e-300; write a number from 0.1 to 1"
    assert refused.status_code == 400
    assert can_act(portal, computer.key) is True
    assert computer.call(pairing.LEAVE, HomeEquipment(battery=battery)).status_code == 200
    assert (can_act(portal, computer.key), can_act(portal, hosted)) == (False, True)
    assert portal.records.household(HOME) == msgspec.structs.replace(before, battery=battery)
    assert keys(family)["agents"][0]["mandate"]["limit_wh"] == 3_000


def test_a_code_needs_the_password_admits_one_key_ends_and_cannot_be_guessed_for_long(app, sign_in, family):
    assert family.post("/home/agent-code", data={"password": "a wrong one"}).status_code == 403
    assert sign_in(HOME, Role.GUEST).post("/home/agent-code", data=KNOWN).status_code == 403
    first, second, replaced, code = Computer(app), Computer(app), code_of(family), code_of(family)
    assert first.pair(replaced).status_code == 403
    assert [each.pair(code).status_code for each in (first, second, first)] == [200, 403, 200]
    assert second.call(pairing.START).status_code == 403
    with patch.object(moving, "CODE_S", -1):
        assert "older than ten minutes" in second.pair(code_of(family)).json["error"]
    assert [second.pair(pairing.new_code()).status_code for _ in range(30)][-1] == 429


def test_a_new_computer_or_the_portal_ends_the_key_of_a_lost_one(app, portal, family):
    lost, new = Computer(app), Computer(app)
    assert lost.join(family)
    assert new.join(family)
    assert can_act(portal, lost.key) is False
    assert lost.call(pairing.BILLS).json["is_final"] is True
    assert family.post("/home/agent-back").status_code == 403
    assert family.post("/home/agent-back", data=KNOWN).status_code == 303
    assert can_act(portal, new.key) is False
    assert new.call(pairing.BILLS).status_code == 403
    assert [each["is_hosted"] for each in keys(family)["agents"]] == [True]


def test_a_browser_that_keeps_the_homes_key_signs_both_moves(app, portal, family):
    key, computer, hosted = take_over(family), Computer(app), portal.town.agent(HOME).key
    [certificate] = (portal.town.keys / HOME).glob("*.der")
    assert describe(certificate.read_bytes()).membership.attributes == IN_BROWSER
    assert "No computer waits" in family.post("/home/agent-admit").text
    assert not computer.join(family)
    asked = family.post("/home/agent-admit")
    assert AgentIdentity(computer.key, portal.town.party(HOME)).client_id[:8] in asked.text
    assert "has not signed" in sign(family, "/home/agent-admit", asked, computer.key).text
    assert portal.records.household(HOME).is_hosted
    sign(family, "/home/agent-admit", sign(family, "/home/agent-admit", asked, key), key)
    assert computer.call(pairing.START).json["has_mandate"]
    assert (can_act(portal, computer.key), can_act(portal, hosted)) == (True, False)
    assert computer.call(pairing.LEAVE, HomeEquipment()).status_code == 409

    asked = family.post("/home/agent-back")
    sign(family, "/home/agent-back", sign(family, "/home/agent-back", asked, key), key)
    assert (can_act(portal, computer.key), can_act(portal, hosted)) == (False, True)


def test_an_agent_gets_its_own_bills_and_prices_by_fresh_signatures_alone(app, portal, family):
    computer = Computer(app)
    computer.join(family)
    [day] = msgspec.json.decode(computer.call(pairing.BILLS).data, type=NewBills).days
    [bill] = portal.views.bills(portal.town.party(HOME), 0, 2**40)
    assert sum(day.total_nano) == bill.amount_nano
    assert sum(day.rebate_nano) > 0
    assert computer.call(pairing.BILLS, KnownBills(marks={day.day: day.mark})).json == {"days": []}
    assert computer.call(pairing.BILLS, sent=b'{"marks": {}}').status_code == 403
    assert computer.call(pairing.BILLS, late_s=3_600).json["now_s"] == pytest.approx(time.time(), abs=600)

    spot = Spot(prices="https://example.org/?key=secret", fallback_cents_per_kwh=Decimal(9))
    changed, today = msgspec.structs.replace(portal.tariff, spot=spot), day.day
    portal.town.tariffs.add(changed, today)
    portal.town.spot_prices.write(today, Stage.FINAL, DayPrices(np.arange(96) * 1_000, Origin.EXCHANGE))
    told = computer.call(pairing.MARKET)
    assert "secret" not in told.text
    assert msgspec.json.decode(told.data, type=MarketFacts).expected(today)[5] == 5_000
    computer.home = "home0002"
    assert computer.call(pairing.BILLS).status_code == 403


def test_an_agent_is_told_of_an_outage_in_its_own_format(app, portal):
    away = OperationalError("", {}, OSError("connection refused"))
    with patch.object(portal.records, "household", side_effect=away):
        answer = Computer(app).call(pairing.START)
    assert answer.status_code == 503
    assert msgspec.json.decode(answer.data, type=pairing.PortalProblem).error == "Service Unavailable"


def test_a_revoked_agent_is_told_how_to_go_on_and_reads_again_with_a_new_mandate(app, family):
    computer = Computer(app)
    computer.join(family)
    revoke(family, **KNOWN)
    refused = computer.call(pairing.BILLS)
    assert (refused.status_code, refused.json["is_final"]) == (403, False)  # so it goes on steering
    assert "Home, Keys" in refused.json["error"]
    confirm(family, "/home/keys/limits", LIMITS, **KNOWN)
    assert computer.call(pairing.BILLS).json["days"]


@pytest.mark.parametrize("ending", ["revoked", "replaced"])
def test_an_agents_order_of_a_purse_ends_with_its_key(app, portal, family, ending):
    """Else the family would pay for a purse that only the lost computer can open."""
    lost = Computer(app)
    lost.join(family)
    order = Order(organisation="town", term=1, amount_nano=10**9, blinded=[bytes(256)])
    assert lost.call(facts.PURSE_ORDER, AskedOrder(order=order, until_s=2**33)).status_code == 200
    assert family.get("/market/private.json").json["asked_nano"] == 10**9
    assert family.post("/market/private/purse").status_code == 200
    revoke(family, **KNOWN) if ending == "revoked" else Computer(app).join(family)
    assert family.get("/market/private.json").json["asked_nano"] is None
    assert "does not need this purse" in family.post("/market/private/purse").text


def test_an_agent_gets_no_signature_for_a_trade_that_it_could_make_after_its_key_has_ended(
    app, portal, family
):
    computer, purse = Computer(app), f"town.{'ab' * 32}"
    computer.join(family)

    def ask(ends_in_s):
        end_s = int(portal.now_s()) + ends_in_s
        deal = Deal(
            payee=purse,
            energy_wh=1_000,
            price_nano_per_wh=1,
            starts_at_s=end_s - 3_600,
            ends_at_s=end_s,
            salt="5a" * 32,
        )
        commitment = Commitment(
            purse=purse, term=1, number=1, amount_nano=1_000, expires_at_s=end_s, purpose=purpose_of(deal)
        )
        asked = facts.AskCountersignature(side=TradeSide.SOLD, commitment=commitment, deal=deal)
        return computer.call(facts.COUNTERSIGN, asked)

    assert ask(-1).status_code == 200
    assert (ask(900).status_code, ask(900).json["is_final"]) == (422, False)


def test_a_home_whose_keys_have_ended_with_its_move_neither_gets_a_code_nor_uses_one(app, portal, family):
    code = code_of(family)
    portal.records.change_household(HOME, until=portal.today() - timedelta(days=2))
    refused = family.post("/home/agent-code", data=KNOWN)
    assert refused.status_code == 422
    assert "pairing-code" not in refused.text
    assert Computer(app).pair(code).status_code == 403


def test_a_move_that_is_repeated_after_an_outage_keeps_the_agents_limits(app, portal, family):
    confirm(family, "/home/keys/limits", LIMITS, **KNOWN)
    computer, away = Computer(app), OperationalError("UPDATE", {}, OSError("database is locked"))
    computer.pair(code_of(family))
    for path, record in ((pairing.START, Nothing()), (pairing.LEAVE, HomeEquipment())):
        with patch.object(moving, "record_move", side_effect=away):
            assert computer.call(path, record).status_code == 503
        assert computer.call(path, record).status_code == 200
        assert [each["mandate"]["limit_wh"] for each in keys(family)["agents"]] == [2_000]
