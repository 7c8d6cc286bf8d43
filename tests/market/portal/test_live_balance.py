# ruff: noqa: F811 - fixtures of other files
"""An agent at home reports through the portal, and gets the signal that the service makes."""

import msgspec

from market.agents import pairing
from market.agents.agent import Agent
from market.agents.control.live_balance import FRESH_S, BalanceAnswer, BalanceReport, Signal
from market.agents.ports import Telemetry
from market.agents.store import MemoryStore
from market.home_app.balance_link import BalanceLink
from market.households.consent import WITH_BALANCE, Purpose
from market.households.household import Household
from market.service.live_balance import LiveBalance
from tests.market.portal.key_forms import keys, town  # noqa: F401 - fixtures
from tests.market.portal.order_forms import portal  # noqa: F401 - a fixture
from tests.market.portal.paired_computer import HOME, Computer, family  # noqa: F401 - a fixture

OFFER = BalanceReport(draw_w=0, less_w=4_000)
ALL = [each.value for each in Purpose]


def drawing(name, at_s, **fields):
    agent = Agent(Household(home=name, meter=name, **fields), None, MemoryStore([]))
    agent.telemetry = Telemetry(at_s=at_s, grid_w=500)
    return agent


def test_a_stored_home_has_not_consented():
    stored = b'{"home": "a", "meter": "1", "consents": [{"purpose": "devices", "is_given": true}]}'
    for text in (stored, b'{"home": "a", "meter": "1"}'):
        assert not msgspec.json.decode(text, type=Household).allows(Purpose.BALANCE)


async def test_only_a_signed_report_with_consent_counts_and_it_is_soon_deleted(app, portal, family):
    computer, now_s = Computer(app), int(portal.now_s())
    computer.join(family)
    assert computer.call(pairing.BALANCE, OFFER).json == {"signal": None, "has_consent": False}
    assert (
        "several times a minute"
        in family.post("/home/consent", data={"purpose": ALL}, follow_redirects=True).text
    )
    assert Computer(app).call(pairing.BALANCE, OFFER).status_code == 403
    assert computer.call(pairing.BALANCE, BalanceReport(draw_w=0, less_w=-1)).status_code == 400
    assert portal.records.fresh_reports(0) == {}

    assert computer.call(pairing.BALANCE, OFFER).json == {"signal": None, "has_consent": True}
    service = LiveBalance(portal.records)
    service.expect(portal.records.households())
    hosted = [drawing(name, now_s, consents=WITH_BALANCE) for name in "ab"] + [drawing("refuses", now_s)]
    assert service.signal(hosted, now_s) == Signal(at_s=now_s, share=-0.25)

    link = BalanceLink(
        lambda told: msgspec.json.decode(computer.call(pairing.BALANCE, told).data, type=BalanceAnswer)
    )
    assert await link.exchange(drawing(HOME, now_s, consents=WITH_BALANCE), now_s)
    assert link.signal_of([], now_s).share == -0.25

    service.signal([], now_s + FRESH_S + 60)
    assert (portal.records.fresh_reports(0), portal.records.signal()) == ({}, None)
