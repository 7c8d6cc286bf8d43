"""A market raises its own issuing limit only if nobody else has a vote."""

from types import SimpleNamespace

import pytest

from chaincode.api import Page
from market.office import issuing_limit
from market.office.issuing_limit import fit_own_limit
from market.units import NANO
from tests.market.service.town import make_town


class Ledger:
    """A client of a ledger on which nothing has been issued or proposed yet."""

    def __init__(self, electors):
        self._electors = electors

    async def evaluate(self, function, arguments, result_type):
        if function == "governance:read_validators":
            return SimpleNamespace(electors=self._electors)
        return Page(items=[], bookmark="")


@pytest.mark.parametrize(("electors", "limits"), [(["town"], [2 * 1_001 * 500]), (["north", "town"], [])])
async def test_a_market_proposes_no_limit_if_another_organisation_votes(
    tmp_path, monkeypatch, electors, limits
):
    proposed = []

    async def propose(town, client, action, *, now_s):
        proposed.append(action.limit_nano // NANO)

    monkeypatch.setattr(issuing_limit, "_pass_alone", propose)
    await fit_own_limit(make_town(tmp_path / "town"), Ledger(electors), ["ann"], now_s=0)
    assert proposed == limits
