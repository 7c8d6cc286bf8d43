"""The portal checks a bill at a button, and hands out the file with which anybody can."""

import json
from dataclasses import replace
from decimal import Decimal

import msgspec

from market.billing.bills.proof import check_proof
from market.portal.app import create_app
from market.tariffs.home_choices import TariffChoice
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD, copy_of, with_ledger
from tests.releases.shell import run


def billed_day(portal):
    return portal.local(portal.views.bills("town.home0002", 0, 2**40)[0].slot_start_s).date()


def test_the_proof_is_for_the_very_number_on_the_page(portal, tmp_path):
    day, genesis_hash = billed_day(portal), portal.town.ledger().genesis().hash.hex()
    portal.accounts.accept(portal.accounts.invite(Role.HOME, "home0002", now_s=0), "ann", PASSWORD, now_s=0)
    with with_ledger(replace(portal, town=copy_of(portal.town, tmp_path))) as served:
        browser = create_app(served).test_client()
        browser.post("/sign-in", data={"name": "ann", "password": PASSWORD})
        total_nano = browser.get(f"/money/day/{day}.json").json["total_nano"]
        for kind, period in (("day", day), ("month", f"{day:%Y-%m}")):
            assert f'href="/money/{kind}/{period}/check"' in browser.get(f"/money/{kind}/{period}").text
            page = browser.get(f"/money/{kind}/{period}/check").text
            assert "The amount is right." in page
            assert f"proof-{period}.json --genesis {genesis_hash}" in page
            (tmp_path / "proof.json").write_bytes(browser.get(f"/money/proof/{period}").data)
            verdict = json.loads(run(f"bill check --json --genesis {genesis_hash}", tmp_path / "proof.json"))
            assert (verdict["party_id"], verdict["total_nano"]) == ("town.home0002", total_nano)
            assert verdict["wrong"] == verdict["unproven"] == []


def test_a_german_check_shows_the_homes_own_feed_in_price_with_a_decimal_comma(portal, tmp_path, monkeypatch):
    def with_own_price(*arguments):
        own = TariffChoice(feed_in_cents_per_kwh=Decimal("9.125"))
        return msgspec.structs.replace(check_proof(*arguments), tariffs=(own,))

    monkeypatch.setattr("market.portal.money.proof.check_proof", with_own_price)
    portal.accounts.accept(portal.accounts.invite(Role.HOME, "home0002", now_s=0), "ann", PASSWORD, now_s=0)
    with with_ledger(replace(portal, town=copy_of(portal.town, tmp_path))) as served:
        browser = create_app(served).test_client()
        browser.post("/sign-in", data={"name": "ann", "password": PASSWORD})
        page = browser.get(f"/money/day/{billed_day(portal)}/check", headers={"Accept-Language": "de"}).text
    assert "kWh: 9,125</p>" in page


def test_without_a_ledger_the_page_says_so_and_days_without_a_bill_are_not_found(portal, sign_in):
    browser, day = sign_in("home0002"), billed_day(portal)
    assert "gives no proof right now" in browser.get(f"/money/day/{day}/check").text
    assert browser.get(f"/money/proof/{day}").status_code == 503
    for address in ("day/2024-01-01/check", "month/2024-01/check", "proof/2024-01", "proof/x"):
        assert browser.get(f"/money/{address}").status_code == 404
