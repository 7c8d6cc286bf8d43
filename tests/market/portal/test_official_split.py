"""The pages of a market that bills by the official split."""

import asyncio
import io
import re
import zipfile
from contextlib import closing
from datetime import date

import msgspec
import pytest
from typer.testing import CliRunner

from market.commands.bill.main import app as bill_commands
from market.office.invoice_runs.run import clerks_run
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.views import open_views
from market.users.user_accounts import Accounts, Role
from tests.market.meter_files.splits.samples import community, point_id, report_csv
from tests.market.office.official import INSTALLED_S, MEMBERS, import_members, import_values, make_community
from tests.market.portal.conftest import PASSWORD, hidden_fields, with_ledger
from tests.market.portal.support import upload


@pytest.fixture
def portal(tmp_path):
    town = make_community(tmp_path / "eeg")
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
        with_ledger(Portal(town, records, Views(views), accounts, lambda: INSTALLED_S, None)) as running,
    ):
        yield running


def test_the_treasurer_chooses_a_members_vat_from_a_month_on(portal, sign_in, monkeypatch):
    monkeypatch.setattr("market.portal.office.importing.market_now_s", lambda *_: INSTALLED_S)
    import_members(portal.town)
    staff, page = sign_in("", Role.STAFF), "/office/homes/home0005"
    assert '<option value="at-flat-rate-13">Austria: farmers&#39; flat rate, 13 %' in staff.get(page).text
    for form in (
        {"vat_treatment": "private", "vat_treatment_since": ""},
        {"vat_treatment": "at-flat-rate-13", "vat_treatment_since": "2025-02-01"},
    ):
        preview = staff.post(page, data=form)
        assert ("invoiced already are corrected" in preview.text) == (not form["vat_treatment_since"])
        assert staff.post(page, data=hidden_fields(preview)).status_code == 303
    assert "<ins>Austria: farmers&#39; flat rate, 13 %</ins>" in preview.text
    assert staff.get(f"{page}.json").json["customer"]["vat_treatments"] == [
        {"name": "private", "since": None},
        {"name": "at-flat-rate-13", "since": "2025-02-01"},
    ]
    assert "<dt>VAT before that</dt><dd>private</dd>" in staff.get(page).text
    assert staff.post(page, data={"vat_treatment_since": "2025-02-02"}).status_code == 422


def test_months_whose_file_has_not_come_are_named_once_and_list_no_member(portal, sign_in):
    import_members(portal.town)
    import_values(portal.town, community(date(2025, 1, 31), 1, consumers=(100, 50, 100), producers=(100, 30)))
    staff = sign_in("", Role.STAFF)
    page = staff.get("/office/split").text
    assert page.count("no values yet") == 2
    assert re.findall(r'id="month-([^"]*)', page) == ["2025-01-01"]
    run = asyncio.run(clerks_run(portal.town, portal.records, portal.ledger(), is_preview=False))
    assert {each.month.month for each in run.held} == {1, 2, 3}
    page = staff.get("/office/invoices").text
    assert "file: February 2025, March 2025</p>" in page
    assert re.findall(r"<td>(\w+) 2025</td>", page) == ["January"] * 4


def dead_links(browser, start):
    """Follow all links to pages; return those that fail."""
    waiting, found = [start], {}
    while waiting:
        if (path := waiting.pop()) not in found:
            found[path] = (answer := browser.get(path, follow_redirects=True, buffered=True)).status_code
            if answer.mimetype == "text/html":
                links = re.findall(r'<a [^>]*href="(/[^"#?]*)', answer.text)
                waiting += [each for each in links if not re.match(r"/console/(explorer|blocks?)/", each)]
    return {path: status for path, status in found.items() if status != 200}


@pytest.mark.long
def test_a_treasurer_bills_in_the_browser_and_a_member_checks_it(portal, sign_in, tmp_path, monkeypatch):
    monkeypatch.setattr("market.portal.office.importing.market_now_s", lambda *_: INSTALLED_S)
    staff, points = (
        sign_in("", Role.STAFF),
        community(date(2025, 3, 1), 31, consumers=(100, 50, 100), producers=(100, 30)),
    )
    points[1].marks[0] = "L3"
    taken = upload(staff, "/office/readings", "march.csv", report_csv(points))
    assert taken.status_code == 200
    assert "No member has these metering points" in taken.text
    assert upload(staff, "/office/readings", "notes.csv", "a;b\n1;2\n").status_code == 422
    preview = upload(staff, "/office/import", "members.csv", MEMBERS)
    assert point_id(4) in preview.text
    assert staff.post("/office/import", data=hidden_fields(preview)).status_code == 200
    [march] = staff.get("/office/readings.json", follow_redirects=True).json["months"]
    assert [(each["home"], each["provisional"]) for each in march["gaps"]] == [("home0002", ["2025-03-01"])]

    run = asyncio.run(clerks_run(portal.town, portal.records, portal.ledger(), is_preview=False))
    assert [each.home for each in run.invoices] == ["home0001", "home0004", "home0005"]
    assert "Values are provisional. Import the final ones." in staff.get("/office/invoices").text

    anna = sign_in("home0001")
    [month] = anna.get("/money/shared.json").json["months"]
    assert (month["bill"]["received_milli_wh"], month["bill"]["given_milli_wh"]) == (
        sum(points[0].shared),
        sum(points[3].shared),
    )
    assert "Some members are still to be billed." in anna.get("/", follow_redirects=True).text
    (proof := tmp_path / "proof.json").write_bytes(anna.get("/money/proof/2025-03").data)
    genesis = re.search(
        r"names ([0-9a-f]{64})", CliRunner().invoke(bill_commands, ["check", str(proof)]).output
    )[1]
    checked = CliRunner().invoke(bill_commands, ["check", str(proof), "--genesis", genesis])
    assert checked.exit_code == 0
    # The community's sums would show her the values of the member who is billed later.
    [proven] = msgspec.json.decode(proof.read_bytes())["state"]["values"]
    assert proven["key"].startswith("split_bill/")
    assert "sums" not in anna.get("/money/shared.json").json
    assert f"{point_id(4)}: {sum(points[3].shared) / 1e6:.3f} kWh at 8 cents" in checked.output
    with zipfile.ZipFile(io.BytesIO(anna.post("/home/data.zip", data={"password": PASSWORD}).data)) as export:
        assert [
            each["shared_milli_wh"] for each in msgspec.json.decode(export.read("shared_energy.json"))
        ] == [points[0].shared, points[3].shared]

    for path in (
        "/market",
        "/market/book",
        "/market/orders",
        "/market/private",
        "/market/requests",
        "/market/trades",
        "/home/devices",
        "/home/services",
    ):
        assert anna.get(path).status_code == 404
    assert anna.post("/agent/pair").status_code == staff.get("/console/grid").status_code == 404
    assert dead_links(anna, "/") == dead_links(staff, "/") == {}
