"""The tariffs of a community with the official split, from the forms to the invoices."""

import dataclasses
import html
import io
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from fractions import Fraction
from math import floor

import pytest

from market.billing.invoicing.documents import pdf_of, read_issued
from market.corrections.amounts.differences import changes_of
from market.office.approval_requests.store import ApprovalNeeded, reject_imports_of, waiting_requests
from market.office.changes.change_log import SERVICE
from market.office.invoice_runs.run import preview_run, write_run
from market.portal.money.shared_months import shared_months
from market.portal.remedy_links import with_remedy
from market.pricing.unmeant_prices import FORM_SOURCE, PricesUnconfirmed
from market.storage.countries import EXAMPLE_SOURCE
from market.storage.folder import Town
from market.storage.settings import OFFICIAL_TARIFF
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.billing.papers import read_pdf
from tests.market.meter_files.splits.samples import VIENNA, community, point_id, report_csv
from tests.market.office.austrian_quarter import TARIFF, change
from tests.market.office.official import INSTALLED_S, import_members, import_values, make_community
from tests.market.office.support import MONTHLY, run
from tests.market.portal.bank_office import require_approval
from tests.market.portal.price_forms import (
    cell_of,
    confirm,
    enter,
    faults,
    portal_of,
    prefilled,
    preview_correction,
    rows_of,
)
from tests.market.portal.support import signed_in

DAYS = {1: (30, 31), 2: (30, 31), 3: (31,), 4: (30, 31)}
"""Each member's days in January 2025. Member 4 is the producer."""

VALUES = community(date(2025, 1, 30), 2, consumers=(100, 100, 100), producers=(100,))


@pytest.fixture
def town(tmp_path):
    made = make_community(tmp_path / "eeg", changes=MONTHLY)
    rows = (
        f"{n};{point_id(n)};{'generation' if n == 4 else 'consumption'};"
        f"2025-01-{days[0]};2025-01-31;M{n};Gasse {n}\n"
        for n, days in DAYS.items()
    )
    assert (
        import_members(
            made, "member;metering point;direction;since;until;name;address\n" + "".join(rows)
        ).faults
        == []
    )
    return made


@pytest.fixture
def portal(town):
    with portal_of(town, INSTALLED_S) as made:
        yield made


@pytest.fixture
def staff(sign_in):
    return sign_in("", Role.STAFF)


def invoice(town, step=write_run):
    with ThreadPoolExecutor(1) as thread:  # Playwright may have this thread's event loop
        return thread.submit(run, town, step).result()


def homes_of(portal):
    return {int(customer.name[1:]): home for home, customer in portal.records.customers().items()}


def invoiced_cents(town):
    issued, totals = read_issued(town.invoices), Counter()
    changes = changes_of(issued)
    for each in issued:
        totals[int(each.customer.name[1:])] += sum(one.total_cents for one in changes[each.number])
    return dict(totals)


def by_hand(*, day_grid_cents, shares, days=DAYS):
    """Return each member's total in cents, without any of Wattloom's code."""
    totals = {}
    for number, point in enumerate(VALUES, 1):
        columns, energy = list(point.series.values()), Fraction(0)
        for at, start in enumerate(each.astimezone(VIENNA) for each in point.starts):
            if start.day in days[number] and number == 4:
                energy -= Fraction(columns[1][at] - columns[3][at], 10**6) * 8
            elif start.day in days[number]:
                grid = Fraction("21.5") if 10 <= start.hour < 12 else Fraction(day_grid_cents)
                energy += Fraction(columns[3][at], 10**6) * grid * Fraction(80, 100)
        charges = Fraction(100 * len(days[number]), 31) + shares[number]
        charges += max(energy, 0) * (Fraction("0.875") if number == 2 else 1)
        totals[number] = sum(floor(each + Fraction(1, 2)) for each in (charges, charges / 5, min(energy, 0)))
    return totals


def test_a_discount_a_percentage_and_a_shared_fee_are_billed_and_corrected_as_by_hand(town, portal, staff):
    homes = homes_of(portal)
    import_values(town, VALUES)
    lunch = {"new1_of": "grid_cents", "new1_price": "21,5", "new1_from": "10:00", "new1_until": "12:00"}
    enter(staff, first="2025-01-01", energy_cents="80 %", grid_cents="29", shared_fee="100", **lunch)
    enter(staff, "?new_tariff=", new_tariff="Sozial", discount_percent="12,5")
    members = {"tariff": "Sozial", "member": homes[2], "since": "2025-01-01"}
    assert confirm(staff, staff.post("/office/prices/members", data=members)).status_code == 303
    invoice(town)
    shares = {1: 2857, 2: 2857, 3: 1429, 4: 2857}  # 100.00 by 2, 2, 1 and 2 days
    assert invoiced_cents(town) == (billed := by_hand(day_grid_cents="29", shares=shares))
    shown = shared_months(portal, portal.records.household(homes[2]), {}, None)
    assert [each.cost_cents for each in shown] == [billed[2]], "the member's page agrees with the invoice"
    issued = read_issued(town.invoices)
    assert max(abs(each.reconciliation.rounding_nano) for each in issued) <= 15 * 10**6
    text = read_pdf(pdf_of(town.invoices, next(e for e in issued if e.home == homes[2])).read_bytes())
    assert "Discount 12.5 %" in text
    assert "Share of common costs" in text
    assert "28.57" in text

    assert faults(
        staff.post("/office/prices", data=prefilled(staff.get("/office/prices")) | {"first": "2025-01-31"})
    ) == ["first"]
    preview = preview_correction(staff, "Grid operator's price", "26,625", "2025-01-01")
    right = by_hand(day_grid_cents="26.625", shares=shares)
    assert rows_of(preview, "effect") == [
        [
            f"M{n}",
            *(
                f"€{cents / 100:.2f}".replace("€-", "-€")
                for cents in (billed[n], right[n], right[n] - billed[n])
            ),
        ]
        for n in (1, 2, 3)
    ]
    assert invoice(town, preview_run).invoices == []
    assert confirm(staff, preview).status_code == 303
    assert confirm(staff, preview).status_code == 422, "a second click corrects nothing twice"
    assert not any("keeps the tariff" in each for each in invoice(town).warnings)
    assert invoiced_cents(town) == right
    logged = staff.get("/office/changes.json").json["changes"][1]["fields"][0]  # the newest is the run
    assert (logged["before"], logged["after"]) == (
        "grid_prices cents_per_kwh: 29",
        "grid_prices cents_per_kwh: 26.625",
    )

    assert change(town, homes[1], since="2025-01-31") == []  # it has joined a day later than was thought
    invoice(town)
    shares = {1: 1667, 2: 3333, 3: 1667, 4: 3333}
    assert invoiced_cents(town) == by_hand(day_grid_cents="26.625", shares=shares, days=DAYS | {1: (31,)})

    portal.records.erase(homes[3])
    assert invoice(town).invoices == [], "the others do not take over the share of an erased member"


def test_the_form_changes_one_price_and_keeps_all_that_it_cannot_state(town, staff):
    special = "fixed:\n  - {name: Zähler, per_day: 0.012345, per_month: 2, valid_until: 2027-12-31}\n"
    (town.path / "tariff.yaml").write_text(TARIFF.replace("fixed:\n", special, 1))
    before = town.stated_tariff()
    assert "It changes no price." in enter(staff).text
    assert town.stated_tariff() == before

    preview = enter(staff, first="2028-03-01", energy_cents="11,626")
    assert [(row[0], *row[2:]) for row in rows_of(preview, "changes")] == [
        ("Energie", "11.5 ct/kWh", "11.626 ct/kWh")
    ]
    after = town.stated_tariff()
    assert (after.fixed, after.meter_fees, after.tariffs) == (before.fixed, before.meter_fees, before.tariffs)
    assert rows_of(staff.get("/office/prices"), "prices")[1][:2] == ["Energie", "11.626 ct/kWh"]

    noon = cell_of(staff.get("/office/prices?tariff=Mittag"), "Energie, 10:00-16:00")
    enter(staff, "?tariff=Mittag", first="2026-01-01", **{noon: ""})
    own = town.stated_tariff().find("Mittag")
    assert [(each.hours, each.valid_until) for each in own.charges] == [
        (None, None),
        ("10:00-16:00", date(2025, 12, 31)),
    ]
    assert not own.feed_in, "it still follows the main tariff"


def test_wrong_cells_and_an_outdated_preview_change_nothing(town, staff):
    form, text = prefilled(staff.get("/office/prices")), (town.path / "tariff.yaml").read_text()
    night = {"new1_of": "energy_cents", "new1_price": "9", "new1_from": "22:00", "new1_until": "06:00"}
    for cells, fault in (
        ({"energy_cents": "101 %"}, "energy_cents"),
        ({"discount_percent": "-5"}, "discount_percent"),
        ({"shared_fee": "1.000"}, "shared_fee"),
        (night | {"new1_until": "06:10"}, "new1_from"),
        (night | {"new1_from": "", "new1_until": ""}, "new1_from"),
        (night | {"new1_price": ""}, "new1_price"),
        (night | {"new1_of": "fee"}, "new1_of"),
        (night | {"new1_days": "never"}, "new1_days"),
        ({"new_tariff": " "}, "new_tariff"),
    ):
        refused = staff.post("/office/prices", data=form | cells)
        assert refused.status_code == 422
        assert faults(refused) == [fault]
    weekend = {"new2_of": "energy_cents", "new2_price": "8", "new2_days": "weekend"}
    assert "two prices for one time" in staff.post("/office/prices", data=form | night | weekend).text
    lacks_grid = staff.post("/office/prices", data=form | {"energy_cents": "80%"})
    assert "the grid operator's prices are missing from" in html.unescape(lacks_grid.text)
    preview = staff.post("/office/prices", data=form | night | {"preview": "1"})
    assert (town.path / "tariff.yaml").read_text() == text
    enter(staff, fee="3")
    assert confirm(staff, preview).status_code == 409
    assert all(each.hours is None for each in town.stated_tariff().charges)


def test_a_member_whose_tariff_is_missing_leads_to_the_form_that_adds_it(town, portal, staff):
    import_values(town, VALUES)
    change(town, homes_of(portal)[1], member_tariff="Groß & klein")
    report = invoice(town, preview_run)
    [held] = report.held
    with staff:
        staff.get("/office/prices")
        link = with_remedy(report.message_for(held.reasons[0]))
    url = html.unescape(re.search('href="([^"]*)"', link)[1])
    assert prefilled(staff.get(url))["new_tariff"] == "Groß & klein"


def test_a_corrected_price_above_the_limit_waits_for_a_second_person(town, staff, app, portal):
    import_values(town, VALUES)
    enter(staff, first="2025-01-01", energy_cents="10")
    invoice(town)
    billed = invoiced_cents(town)
    require_approval(town, above=0)
    request = confirm(staff, preview_correction(staff, "Energy", "30", "2025-01-01")).location
    assert request.startswith("/office/approvals/")
    assert invoice(town, preview_run).invoices == []
    colleague = signed_in(app, portal, Role.STAFF, name="dora")
    shown = colleague.get(f"{request}.json").json["preview"]["lines"]
    assert colleague.post(request, data={"decision": "approved"}).status_code == 303
    invoice(town)
    homes, corrected = homes_of(portal), invoiced_cents(town)
    assert {homes[n]: corrected[n] - billed[n] for n in (1, 2, 3)} == {e["home"]: e["cents"] for e in shown}


def test_a_members_own_price_for_invoiced_days_waits_for_a_second_person(town, staff, app, portal):
    homes = homes_of(portal)
    import_values(town, VALUES)
    enter(staff, first="2025-01-01", energy_cents="10")
    enter(staff, "?new_tariff=", new_tariff="Sozial", discount_percent="50")
    invoice(town)
    billed = invoiced_cents(town)
    colleague = signed_in(app, portal, Role.STAFF, name="dora")

    def own_price(point, since):
        heading = "home;metering point;direction;since;cents_per_kwh"
        result = import_members(town, f"{heading}\n{homes[4]};{point_id(point)};generation;{since};99\n")
        return [each.sentence for each in result.faults]

    for correct in (
        lambda: own_price(4, "2025-01-30"),
        lambda: own_price(5, "2025-01-30"),
        lambda: change(town, homes[2], member_tariff="Sozial"),
        lambda: change(town, homes[2], member_tariff="Sozial", member_tariff_since="2025-01-01"),
    ):
        with pytest.raises(ApprovalNeeded):
            correct()
    assert invoice(town, preview_run).invoices == []
    assert own_price(4, "2025-02-01") == []
    assert change(town, homes[3], member_tariff="Sozial", member_tariff_since="2025-02-01") == []
    assert change(town, homes[2], email="m2@example.org") == []

    outdated, *_, social = [f"/office/approvals/{each.number}" for each in waiting_requests(portal.records)]
    assert colleague.post(outdated, data={"decision": "approved"}).status_code == 409
    assert "Sozial" in colleague.get(social).text
    assert colleague.post(social, data={"decision": "approved"}).status_code == 303
    invoice(town)
    corrected = invoiced_cents(town)
    fee_cents = 120 * 2 / 31  # the discount is only on energy
    assert corrected[2] - fee_cents == pytest.approx((billed[2] - fee_cents) / 2, abs=1)
    assert corrected | {2: billed[2]} == billed


def test_an_erasure_ends_a_waiting_import_that_has_the_members_data(town, staff, app, portal):
    homes = homes_of(portal)
    import_values(town, VALUES)
    enter(staff, first="2025-01-01", energy_cents="10")
    invoice(town)
    signed_in(app, portal, Role.STAFF, name="dora")
    with pytest.raises(ApprovalNeeded):
        import_members(town, f"home;member_tariff\n{homes[1]};Sozial\n{homes[2]};Sozial\n")
    reject_imports_of(portal.records, SERVICE, homes[3])
    assert len(waiting_requests(portal.records)) == 1
    reject_imports_of(portal.records, SERVICE, homes[2])
    assert waiting_requests(portal.records) == []


def test_an_import_of_prices_needs_the_permission_for_prices(town, staff, app, portal):
    home = homes_of(portal)[4]
    clerk = signed_in(app, portal, Role.STAFF, name="cleo", permissions=[Permission.CUSTOMERS])
    price = (
        f"home;metering point;direction;since;cents_per_kwh\n{home};{point_id(4)};generation;2025-01-30;99\n"
    )

    def is_refused(browser, text):
        page = browser.post("/office/import", data={"file": (io.BytesIO(text.encode()), "members.csv")})
        return "needs the permission for prices" in page.text

    assert is_refused(clerk, price)
    assert is_refused(clerk, f"home;member_tariff\n{home};Sozial\n")
    assert not is_refused(clerk, price.replace(";99", ";"))
    assert not is_refused(staff, price)


def example_of(town):
    (town.path / "tariff.yaml").write_text(
        OFFICIAL_TARIFF.substitute(time_zone="Europe/Vienna", valid_from="2025-01-01")
    )


def test_a_community_is_not_invoiced_at_the_examples_prices_until_it_confirms_them(town, staff):
    import_values(town, VALUES)
    example_of(town)
    with pytest.raises(PricesUnconfirmed, match="still an example"):
        invoice(town)
    unchanged = prefilled(staff.get("/office/prices"))
    assert faults(staff.post("/office/prices", data=unchanged)) == ["energy_cents"]
    enter(staff, energy_cents="11 ct")
    assert len(invoice(town).invoices) == 4


@pytest.mark.parametrize(("source", "is_corrected"), [("our meeting", True), (FORM_SOURCE, False)])
def test_invoices_at_the_examples_prices_are_corrected_once_a_person_says_so(
    town, staff, monkeypatch, source, is_corrected
):
    import_values(town, VALUES)
    example_of(town)
    file = town.path / "tariff.yaml"
    file.write_text(file.read_text().replace(EXAMPLE_SOURCE, source))
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(Town, "is_simulated", True)
        invoice(town)
    enter(staff, first="2025-02-01", energy_cents="22", feed_in_cents="9")
    received_milli_wh = sum(list(VALUES[0].series.values())[3])
    asked = invoice(town)
    assert (asked.invoices, bool(asked.held)) == ([], is_corrected)
    if is_corrected:
        assert f"would be {received_milli_wh / 10**8 * 22:.2f} by" in str(asked.held)
        assert "No, correct them" in staff.get("/office/invoices").text
    answer = staff.post("/office/prices/example", data={"month": "2025-01-01", "corrects": "yes"})
    assert answer.status_code == (303 if is_corrected else 409)
    invoice(town)
    expected_cents = received_milli_wh / 10**6 * (22 if is_corrected else 11)
    assert invoiced_cents(town)[1] == round(expected_cents)
    file.write_text(file.read_text().replace("22", "33"))
    assert invoice(town).invoices == []


def test_a_members_own_price_below_one_cent_needs_its_unit(town, portal):
    def problems(price):
        heading = "home;metering point;direction;since;cents_per_kwh"
        row = f"{homes_of(portal)[4]};{point_id(4)};generation;2025-01-30;{price}"
        return [each.sentence for each in import_members(town, f"{heading}\n{row}\n").faults]

    [problem] = problems("0,09")
    assert "write 9 if you mean that" in problem
    assert problems("0,09 ct") == []
    assert problems("0.09") == [], "an export can be imported again"


def test_fees_of_zero_can_be_corrected_after_the_invoices(town, portal, staff):
    import_values(town, VALUES)
    enter(staff, first="2025-01-01", energy_cents="10", fee="0", meter_fee="0", vat_percent="0")
    invoice(town)
    billed = invoiced_cents(town)
    assert faults(preview_correction(staff, "Membership", "0", "2025-01-01")) == ["value"]
    for label, euros in (("Membership", "3,10"), ("Meter fee", "6,20")):
        assert confirm(staff, preview_correction(staff, label, euros, "2025-01-01")).status_code == 303
    assert faults(preview_correction(staff, "Membership", "3,10", "2025-01-01")) == ["value"]
    invoice(town)
    corrected = invoiced_cents(town)
    # January has 31 days, so the two fees are 10 and 20 cents a day.
    assert {n: corrected[n] - billed[n] for n in DAYS} == {n: 30 * len(DAYS[n]) for n in DAYS}
    assert [each.per_month for each in town.stated_tariff().fixed] == [Fraction(31, 10)]


def test_an_upload_asks_before_it_changes_an_invoiced_month_and_an_old_file_undoes_nothing(town, staff):
    first = report_csv(VALUES)
    enter(staff, first="2025-01-01", energy_cents="10")
    import_values(town, VALUES)
    invoice(town)
    billed = invoiced_cents(town)
    halved = [
        dataclasses.replace(
            each, series={name: [value // 2 for value in row] for name, row in each.series.items()}
        )
        for each in VALUES
    ]

    def upload(text, address="/office/readings"):
        page = staff.post(address, data={"file": (io.BytesIO(text.encode()), "report.csv")}).text
        return page, dict(re.findall(r'id="(invoiced|replace)"[^>]* action="([^"]+)"', page))

    _, forms = upload(report_csv(halved))
    assert invoice(town).invoices == []
    assert "is imported" in upload(report_csv(halved), forms["invoiced"])[0]
    page, forms = upload(first)
    assert ("was imported before" in page, list(forms)) == (True, ["replace"])
    invoice(town)
    fee_cents = 120 * 2 / 31
    assert invoiced_cents(town)[1] - fee_cents == pytest.approx((billed[1] - fee_cents) / 2, abs=1)
