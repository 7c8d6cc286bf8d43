"""The forms that add members, and change their metering points and connections."""

# ruff: noqa: F811 - fixtures are imported
import re
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pytest
from flask import render_template_string
from msgspec.structs import replace

from market.households.household import Household
from market.office.invoice_runs.progress import Job, save_job
from market.office.invoice_runs.report import Held, RunReport, keep_run
from market.portal.office.bank_files import faulty_field_name
from market.portal.office.importing import column_name
from market.service.health import work
from market.users.user_accounts import Role
from tests.market.meter_files.splits.samples import metering_data, point_id, sdat
from tests.market.office.official import UTILITY
from tests.market.portal.conftest import with_ledger
from tests.market.portal.customer_forms import confirm
from tests.market.portal.support import upload
from tests.market.portal.treasurer import portal, staff  # noqa: F401 - fixtures

austrian = pytest.mark.parametrize("portal", ["AT"], indirect=True)
GERMAN = {"Accept-Language": "de"}
HELD = "/office/held-readings"
NEW, POINTS = "/office/new-home", "/office/homes/home0001/points"
ANNA = {
    "name": "Anna <b>",
    "address": "Gasse 1\r\n4020 Linz",
    "iban": "AT611904300234573201",
    "language": "de",
}
BERND = {"name": "Bernd", "address": "Gasse 2", "iban": "", "language": "de"}


def point(number, since="2025-01-01", direction="consumption"):
    return {"meter": point_id(number), "direction": direction, "since": since, "until": ""}


def save(staff, path, form):
    """Preview and confirm a form; return the page that follows."""
    before = staff.get("/office/changes.json").json["changes"]
    preview = staff.post(path, data=form)
    assert preview.status_code == 200
    assert staff.get("/office/changes.json").json["changes"] == before
    saved = confirm(staff, preview)
    assert saved.status_code == 303
    return staff.get(saved.location)


def periods(staff, home):
    found = staff.get(f"/office/homes/{home}/points.json").json["points"]
    return [(int(each["point"][-3:]), each["since"], each["until"]) for each in found]


def first_month(portal):
    """Return the first day of the month before last, from which the tariff then holds."""
    first = ((portal.today().replace(day=1) - timedelta(days=1)).replace(day=1) - timedelta(days=1)).replace(
        day=1
    )
    file = portal.town.path / "tariff.yaml"
    file.write_text(re.sub(r"(?m)^valid_from: .*", f"valid_from: {first}", file.read_text()))
    return first


def meter_file(portal, staff, day, meter, kwh):
    start = datetime.fromtimestamp(portal.town.settings.slots_of(day).start, UTC)
    text = sdat(metering_data(meter, start, [kwh] * 96), created=f"{day + timedelta(days=1)}T12:00:00Z")
    return upload(staff, "/office/readings", f"{meter}.xml", text)


@austrian
def test_a_member_joins_gets_a_second_point_and_leaves(portal, staff):
    page = save(staff, NEW, ANNA | point(1))
    assert "Anna &lt;b&gt;" in page.text
    save(staff, POINTS, point(2, "2025-06-01", "generation") | {"task": "add"})
    save(staff, POINTS, {"task": "end", "point": point_id(2), "until": "2025-08-31"})
    save(staff, POINTS, {"task": "leave", "until": "2025-10-31"})
    assert periods(staff, "home0001") == [(1, "2025-01-01", "2025-10-31"), (2, "2025-06-01", "2025-08-31")]
    assert portal.records.household("home0001").until == date(2025, 10, 31)

    save(staff, POINTS, {"task": "leave", "until": ""})
    assert periods(staff, "home0001") == [(1, "2025-01-01", None), (2, "2025-06-01", "2025-08-31")]
    save(staff, POINTS, {"task": "leave", "until": "2025-03-31"})
    assert periods(staff, "home0001") == [(1, "2025-01-01", "2025-03-31")]
    assert portal.records.customers()["home0001"].iban == ANNA["iban"]
    changes = staff.get("/office/changes.json").json["changes"]
    assert [each["by"]["way"] for each in changes if each["subject"] == "points"] == ["portal"] * 6
    log = staff.get("/office/changes", headers=GERMAN).text
    assert "Verbrauch ab 01.01.2025" in log
    assert "2025-01-01.." not in log


@austrian
def test_a_point_is_handed_to_a_new_member_and_then_to_a_known_one(portal, staff):
    save(staff, NEW, ANNA | point(1))
    handover = {"task": "hand-over", "point": point_id(1), "until": "2025-02-09", "to_home": ""}
    form = staff.post(POINTS, data=handover, follow_redirects=True)
    assert 'value="2025-02-09"' in form.text
    save(staff, NEW, BERND | dict(form.request.args))
    save(staff, "/office/homes/home0002/points", handover | {"until": "2025-04-30", "to_home": "home0001"})
    assert periods(staff, "home0001") == [(1, "2025-01-01", "2025-02-09"), (1, "2025-05-01", None)]
    assert periods(staff, "home0002") == [(1, "2025-02-10", "2025-04-30")]
    assert [each.name for each in portal.records.customers().values()] == ["Anna <b>", "Bernd"]


@austrian
def test_wrong_entries_are_refused_with_their_reason_and_change_nothing(portal, staff):
    save(staff, NEW, ANNA | point(1))
    before = portal.records.points(), portal.records.customers()
    end = {"task": "end", "point": point_id(1), "until": "2025-02-01"}
    for path, form, said in (
        (NEW, BERND | point(1), "already has this meter"),  # the import would rename Anna
        (NEW, ANNA | point(2), 'href="/office/homes/home0001"'),
        (NEW, BERND | point(1, "2025-03-01"), f'href="{POINTS}"'),
        (NEW, BERND | point(2) | {"iban": "AT61"}, 'id="fault-iban"'),
        (NEW, BERND | point(2, ""), 'id="fault-since"'),
        (NEW, point(2), 'id="fault-name"'),
        (POINTS, point(2) | {"task": "add", "meter": "<>"}, 'id="fault-meter"'),
        (POINTS, end | {"until": "2024-12-31"}, "is before the first day"),
        (POINTS, end | {"until": "soon"}, 'id="fault-until"'),
        (POINTS, end | {"point": point_id(2)}, 'id="fault-point"'),
        (NEW, BERND | end | {"from_home": "home0001", "until": ""}, 'id="fault-until"'),
    ):
        answer = staff.post(path, data=form)
        assert answer.status_code == 422, form
        assert said in answer.text, form
    stale = staff.post(POINTS, data=end | {"digest": "0"})
    assert stale.status_code == 409
    assert "since the preview" in stale.text
    assert (portal.records.points(), portal.records.customers()) == before


@austrian
def test_each_direction_of_one_metering_point_can_end_on_its_own_day(portal, staff):
    save(staff, NEW, ANNA | point(1))
    save(staff, POINTS, point(1, direction="generation") | {"task": "add"})
    save(staff, POINTS, {"task": "end", "point": f"{point_id(1)} generation", "until": "2025-02-01"})
    assert periods(staff, "home0001") == [(1, "2025-01-01", None), (1, "2025-01-01", "2025-02-01")]


@austrian
def test_a_preview_of_invoices_cannot_be_written_after_members_have_changed(portal, staff, monkeypatch):
    def is_outdated_by(change):
        (portal.town.path / "run").mkdir(exist_ok=True)
        report = RunReport(today=portal.today(), through=first)
        save_job(portal.town.path, Job(is_preview=True, is_running=False, preview=report))
        assert "Preview up to" in staff.get("/office/invoices").text
        change()
        return "Preview up to" not in staff.get("/office/invoices").text

    first = first_month(portal)
    form = ANNA | point(1, str(first))
    assert not is_outdated_by(lambda: staff.post(NEW, data=form))
    assert is_outdated_by(lambda: save(staff, NEW, form))
    assert staff.get("/office/invoices.json").json["job"]["is_outdated"]
    started = []
    monkeypatch.setitem(vars(portal), "ledger", lambda: None)
    monkeypatch.setattr("market.portal.office.invoices.start_job", lambda *_, **how: started.append(how))
    assert staff.post("/office/invoices", data={"write": "yes", "check_preview": "yes"}).status_code == 409
    assert not started
    assert staff.post("/office/invoices", data={"write": "yes"}).status_code == 303, "as programs send it"
    assert [each["is_preview"] for each in started] == [False]


def test_a_home_named_new_keeps_its_page(portal, staff):
    assert staff.get("/office/homes/new").location == NEW
    portal.records.put_households([Household(home="new", meter="CH1")])
    assert staff.get("/office/homes/new").status_code == 200


def test_a_member_who_has_already_left_is_added_and_gets_the_file_that_waited(portal, staff):
    first = first_month(portal)
    refused = meter_file(portal, staff, first, "CH1", 0.2)
    assert f'href="{NEW}?meter=CH1"' in refused.text
    assert "wattloom market" not in refused.text
    form = ANNA | {"meter": "CH1", "since": str(first), "until": str(first + timedelta(days=9))}
    too_early = staff.post(NEW, data=form | {"since": "2020-01-01", "until": "2020-02-01"})
    assert too_early.status_code == 422
    assert "read again: 1" in save(staff, NEW, form).text
    assert staff.get("/office/invoices.json").json["waiting_days"] == [str(first)]
    taken = staff.post(NEW, data=form | BERND)
    assert taken.status_code == 422
    assert portal.records.customers()["home0001"].name == "Anna <b>"


def test_billing_waits_for_readings_beyond_the_connection_until_the_limit_is_raised(portal, staff):
    first = first_month(portal)
    for person, meter in ((ANNA, "CH1"), (BERND, "CH2")):
        save(staff, NEW, person | {"meter": meter, "since": str(first)})
    meter_file(portal, staff, first, "CH1", 0.2)
    held = meter_file(portal, staff, first, "CH2", 7.25)
    for page in (held, staff.get("/office/invoices"), staff.get("/office/readings", headers=GERMAN)):
        assert HELD in page.text
        assert "wattloom market" not in page.text
        assert 'name="bill"' not in page.text

    assert staff.post("/office/homes/home0002", data={"connection_kw": "0"}).status_code == 422
    save(staff, "/office/homes/home0002", {"connection_kw": "14,2"})
    assert "home0002" not in portal.records.last_read_days()
    save(staff, "/office/homes/home0002", {"connection_kw": "30"})
    assert "home0002" in portal.records.last_read_days()
    assert staff.get(f"{HELD}.json").json == {"too_high": [], "unread": []}
    assert 'name="bill"' in staff.get("/office/invoices").text
    logged = staff.get("/office/changes.json").json["changes"][0]["fields"]
    assert logged == [{"column": "connection_kw", "before": "14.2", "after": "30"}]


@pytest.mark.parametrize(("decision", "connection_kw"), [("accepted", 29), ("refused", 14)])
def test_a_clerk_decides_on_held_readings_on_their_page(portal, staff, sign_in, decision, connection_kw):
    first = first_month(portal)
    save(staff, NEW, ANNA | {"meter": "CH1", "since": str(first)})
    meter_file(portal, staff, first, "CH1", 7.25)
    page = staff.get(HELD, headers=GERMAN).text
    assert "Anna &lt;b&gt;" in page
    form = {"home": "home0001", "day": re.search(r'name="day" value="(.*?)"', page)[1], "decision": decision}
    assert sign_in("", Role.AUDITOR).post(HELD, data=form).status_code == 403
    assert staff.post(HELD, data=form | {"day": f"{first}_28.500_1.000"}).status_code == 422
    assert staff.post(HELD, data=form).status_code == 303
    assert staff.post(HELD, data=form).status_code == 422
    assert 'id="held"' not in staff.get("/office/invoices").text
    assert portal.records.household("home0001").connection_kw == connection_kw
    assert ("home0001" in portal.records.last_read_days()) == (decision == "accepted")
    assert f"Held readings {decision}" in staff.get("/office/changes").text


def test_a_dismissed_file_is_not_read_again(portal, staff, sign_in):
    first = first_month(portal)
    meter_file(portal, staff, first, "CH1", 0.2)
    form = {"name": "CH1.xml", "is_refused": "1"}
    assert sign_in("", Role.AUDITOR).post("/office/readings/dismiss", data=form).status_code == 403
    staff.post("/office/readings/dismiss", data=form)
    save(staff, NEW, ANNA | {"meter": "CH1", "since": str(first)})
    assert portal.records.last_read_days() == {}


def test_months_without_any_file_get_one_sentence(portal, staff, monkeypatch):
    monkeypatch.setattr("market.portal.office.invoices.waiting_days", lambda *_: [])  # as after billing
    first = first_month(portal)
    save(staff, NEW, ANNA | {"meter": "CH1", "since": str(first)})
    meter_file(portal, staff, first, "CH1", 0.2)
    months = [first, (first + timedelta(days=31)).replace(day=1)]
    held = [Held(home="home0001", month=each, reasons=[f"reason {each}"]) for each in months]
    portal.town.invoices.mkdir(exist_ok=True)
    keep_run(portal.town, RunReport(today=portal.today(), through=months[1], held=held))
    page = staff.get("/office/invoices").text
    assert [f"reason {each}" in page for each in months] == [True, False]
    assert "empty-months" in page


@pytest.mark.parametrize("portal", ["AT", "CH"], indirect=True)
def test_a_treasurers_pages_speak_of_members(portal, staff, app):
    (portal.town.path / "customers.yaml").write_text(UTILITY)
    save(staff, NEW, ANNA | point(1, str(portal.today())))
    paths = ["/homes", "/console", NEW, POINTS, "/office/homes/home0001", "/office/homes/home0001/invoices"]
    paths += [
        f"/office/{each}" for each in ("import", "invitations", "changes", "readings", "invoices", "bank")
    ]
    paths += [f"/office/{each}" for each in ("accounts", "reminders", "mail", "mail/settings", "users")]
    with with_ledger(portal) as running:
        running.attach(app)
        answers = {path: staff.get(path, headers=GERMAN, follow_redirects=True) for path in paths}
    assert [path for path, each in answers.items() if each.status_code != 200] == []
    pages = {path: each.text for path, each in answers.items()}
    found = {path: re.findall(r"[^<>]*(?:Haushalt|Kunden?\b)[^<>]*", page) for path, page in pages.items()}
    assert {path: words for path, words in found.items() if words} == {}
    assert "EEG Sonnenhang" in pages["/console"]
    assert "Add a member" in staff.get("/homes").text


@austrian
def test_a_metering_point_of_the_wrong_length_is_refused_in_its_field(portal, staff):
    refused = staff.post(NEW, data=ANNA | point(1) | {"meter": point_id(1)[:-2]}, follow_redirects=True)
    assert re.search('id="fault-meter">[^<]*has 31 characters', refused.text)
    assert portal.records.households() == []


@austrian
def test_a_wrong_metering_point_is_corrected_with_its_price_or_removed(portal, staff):
    save(staff, NEW, ANNA | point(7, "2025-02-01"))
    [wrong] = portal.records.points()["home0001"]
    stored = replace(wrong, point=point_id(7)[:-2], cents_per_kwh=Decimal("0.5"))  # as 0.10.0 took it
    with portal.records.transaction() as transaction:
        transaction.put_points({"home0001": [stored]})
    save(staff, POINTS, {"task": "correct", "point": stored.point, "meter": point_id(1)})
    assert portal.records.points()["home0001"] == [replace(stored, point=point_id(1))]
    form = {"task": "correct", "point": point_id(1), "meter": "", "direction": "generation"}
    save(staff, POINTS, form | {"since": "2025-01-01"})
    save(staff, POINTS, form | {"since": "2025-03-01"})
    [right] = portal.records.points()["home0001"]
    assert (right.direction, right.since, right.cents_per_kwh) == (
        "generation",
        date(2025, 3, 1),
        Decimal("0.5"),
    )
    assert portal.records.household("home0001").since == date(2025, 3, 1)
    save(staff, POINTS, {"task": "remove", "point": point_id(1)})
    assert periods(staff, "home0001") == []
    save(staff, NEW, BERND | point(1, direction="generation"))


def test_a_home_that_was_entered_by_mistake_is_taken_back_and_frees_its_meter(portal, staff):
    home = {"meter": "CH1", "since": str(first_month(portal))}
    save(staff, NEW, ANNA | home)
    path = "/office/homes/home0001/move"
    assert 'name="remove"' in staff.get(path).text
    confirm(staff, staff.post(path, data={"remove": "1"}), save="1")
    assert staff.get(f"{path}.json").json["home"]["is_taken_back"]
    save(staff, NEW, BERND | home)


def test_half_a_day_is_not_counted_as_a_day_with_new_readings(portal, staff):
    day = first_month(portal)
    save(staff, NEW, ANNA | {"meter": "CH1", "since": str(day)})
    start = datetime.fromtimestamp(portal.town.settings.slots_of(day).start, UTC)
    text = sdat(metering_data("CH1", start, [1] * 144), created=f"{day + timedelta(days=2)}T12:00:00Z")
    page = upload(staff, "/office/readings", "CH1.xml", text).text
    assert "Days with new readings: 1." in page
    assert "covers only in part: 1." in page


def test_the_german_console_writes_days_in_one_format_and_its_fields_keep_theirs(portal, staff):
    first = first_month(portal)
    mandate = {"iban": "AT611904300234573201", "mandate_reference": "M-1", "mandate_signed_on": "2020-01-02"}
    save(staff, NEW, ANNA | mandate | {"meter": "CH1", "since": str(first)})
    member = "/office/homes/home0001"
    assert "02.01.2020" in staff.get(member, headers=GERMAN).text
    for path in ("/homes", member, f"{member}/move", "/office/changes", "/office/prices"):
        page = staff.get(path, headers=GERMAN).text
        shown = re.sub(r"(?s)<textarea.*?</textarea>|<[^>]+>", " ", page)
        assert re.findall(r".{,30}\d{4}-\d\d-\d\d", shown) == [], path
        assert not re.search(r'value="\d\d\.\d\d\.', page)
    assert f'value="{first}"' in staff.get("/office/homes/home0001/move", headers=GERMAN).text
    refused = staff.post(
        NEW, data=BERND | {"meter": "CH2", "since": str(first), "until": "2020-05-04"}, headers=GERMAN
    )
    assert "04.05.2020" in refused.text


def test_a_check_links_to_the_page_that_mends_it_instead_of_naming_a_command(app, staff):
    check = work.READINGS.warning("no readings")
    page = '{% from "checks.html" import alert with context %}{{ alert(check) }}'
    with staff:
        staff.get("/office/readings")
        shown = render_template_string(page, check=check)
    assert '<a href="/office/readings">Import the missing meter files</a>' in shown
    assert "wattloom market" not in shown


def test_the_german_console_names_fields_by_their_labels_and_not_by_their_keys(staff):
    labels = {
        "iban.new": "IBAN",
        "mandate.returned": "Mandat",
        "mandate.reference": "Mandatsreferenz",
        "utility.creditor_id": "Gläubiger-ID",
        "mark-paid": "",
    }
    with staff:
        staff.get("/office/readings", headers=GERMAN)
        assert {field: faulty_field_name(field) for field in labels} == labels
        assert column_name("meter_fees") == "Gebühr je Zählpunkt und Monat"
