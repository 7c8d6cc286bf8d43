import pytest
from msgspec.structs import replace

from market.portal.app import create_app


@pytest.mark.parametrize(
    ("chain_id", "is_marked"),
    [("loadtest", True), ("loadtest-north", True), ("loadtesters", False), ("north-loadtest", False)],
)
def test_pages_say_that_a_ledger_was_made_for_load_tests(portal, monkeypatch, chain_id, is_marked):
    monkeypatch.setattr(portal.town, "settings", replace(portal.town.settings, chain_id=chain_id))
    page = create_app(portal).test_client().get("/sign-in").text
    assert ("runs on a ledger for load tests" in page) == is_marked
