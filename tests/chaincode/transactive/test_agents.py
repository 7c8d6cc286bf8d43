"""An agent decides for its home at prices within its mandate."""

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array, Mandate
from chaincode.api.errors import BeyondMandate
from tests.chaincode.transactive.community import Community, terms

MANDATE = Mandate(limit_wh=2_000, highest_nano_per_wh=250_000, lowest_nano_per_wh=100_000)
WH = 10**6


def test_an_agent_joins_with_its_limit_and_decides_within_its_prices():
    pair = Community(2)
    agents = [replace(home, mandate=MANDATE) for home in pair.homes]
    dear, cheap = 300_000 * 10**6, 50_000 * 10**6
    pair.open(terms(slots=2, start_price_pico_per_kwh=Int64Array([dear, cheap])))
    pair.join(*agents)
    assert pair.own(pair.homes[0]).limit_wh == 2_000
    with pytest.raises(BeyondMandate):
        pair.decide(agents[0], [1 * WH, 0])
    with pytest.raises(BeyondMandate):
        pair.decide(agents[0], [0, -1 * WH])
    pair.decide(agents[0], [-5 * WH, 5 * WH])
    pair.decide(pair.homes[1], [5 * WH, -5 * WH])


def test_an_agent_joins_only_with_trades_within_its_prices():
    pair = Community(2)
    agent = replace(pair.homes[0], mandate=MANDATE)
    pair.open(terms(slots=1, start_price_pico_per_kwh=Int64Array([300_000 * 10**6])))
    with pytest.raises(BeyondMandate):
        pair.join_from(agent, [5 * WH])
    pair.join_from(agent, [-5 * WH])
