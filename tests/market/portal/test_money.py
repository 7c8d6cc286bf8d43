import csv

import pytest

from chaincode.api.records import decode
from market.agents.household import Household
from market.billing.statement import Statement


@pytest.fixture
def day(portal):
    """The first day that was billed."""
    return portal.local(portal.views.bills(portal.town.party("home0001"), 0, 2**40)[0].slot_start_s).date()


def test_the_lines_of_a_bill_make_its_total(sign_in, day):
    bill = sign_in("home0001").get(f"/money/day/{day}.json").json
    lines = [line for slot in bill["slots"] for line in slot["lines"]]
    assert {line["way"] for line in lines} >= {"agreed", "utility"}
    for parts in (lines, bill["lines"]):
        assert sum(line["amount_nano"] for line in parts) == bill["total_nano"]
    assert len(bill["billed"]["tx_id"]) == 64


def test_energy_on_a_bill_is_what_the_meter_has_counted(sign_in, day):
    browser = sign_in("home0002")
    told = decode(browser.get(f"/money/day/{day}/statement").data, Statement)
    bill = browser.get(f"/money/day/{day}.json").json
    assert [sum(line["energy_wh"] for line in slot["lines"]) for slot in bill["slots"]] == list(
        told.metered_wh
    )


def test_a_table_has_every_slot_of_a_month(sign_in, day):
    browser = sign_in("home0001")
    rows = list(csv.DictReader(browser.get(f"/money/month/{day:%Y-%m}.csv").text.splitlines()))
    month = browser.get(f"/money/month/{day:%Y-%m}.json").json
    total = sum(each["total_nano"] for each in month["days"])
    assert sum(float(row["amount"]) for row in rows) == pytest.approx(total / 1e9, abs=1e-3)
    assert len({row["slot_start"] for row in rows}) == 24


def test_pages_lead_from_the_account_to_a_slot(sign_in, day):
    browser = sign_in("home0002")
    assert browser.get("/money.json").json["months"][0]["days"][0]["day"] == str(day)
    assert f'href="/money/month/{day:%Y-%m}"' in browser.get("/money").text
    assert f'href="/money/day/{day}"' in browser.get(f"/money/month/{day:%Y-%m}").text
    assert "from neighbours" in browser.get(f"/money/day/{day}").text


def test_a_home_without_bills_is_told_when_the_first_one_comes(sign_in, portal, day):
    portal.records.put_households([Household(home="new", meter="new")])
    browser = sign_in("new")
    assert "Your first bill comes" in browser.get("/money").text
    for address in (f"day/{day}", f"day/{day}.csv", f"day/{day}/statement", f"month/{day:%Y-%m}"):
        assert browser.get(f"/money/{address}").status_code == 404


def test_an_invoice_is_found_by_its_home_alone(sign_in, portal):
    folder = portal.town.path / "invoices" / "2024-06"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "home0001-7.pdf").write_bytes(b"%PDF-")
    assert sign_in("home0001").get("/money/invoice/7.pdf").data == b"%PDF-"
    assert sign_in("home0002").get("/money/invoice/7.pdf").status_code == 404


@pytest.mark.parametrize(
    "address",
    [
        "day/yesterday",
        "day/20240601",
        "day/2024-06-31",
        "day/0001-01-01",
        "month/2024-13",
        "month/9999-12",
        "month/x",
    ],
)
def test_nonsense_is_not_found(sign_in, address):
    assert sign_in("home0001").get(f"/money/{address}").status_code == 404


def test_a_day_can_be_printed_and_its_lines_lead_to_their_place_on_the_ledger(sign_in, portal):
    browser = sign_in("home0001")
    assert browser.get("/money/day/2024-06-09.pdf").data.startswith(b"%PDF-")
    assert browser.get("/money/day/2024-06-01.pdf").status_code == 404
    page, session = browser.get("/money/day/2024-06-09").text, portal.views.sessions(0, 2**40)[0]
    assert 'href="#agreed"' in page
    assert f"Block {session.ended.height}" in page.partition('id="agreed"')[2]
