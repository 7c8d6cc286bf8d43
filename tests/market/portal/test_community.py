"""A treasurer enters the community and its prices in the console."""

# ruff: noqa: F811 - fixtures are imported

import re
import time
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from io import BytesIO

import pytest
from msgspec.structs import force_setattr

from market.backup.taking import back_up
from market.backup.tar_file import read_manifest
from market.households.household import Household
from market.meter_files.splits.points import PointDirection
from market.office.customers.lookup import customers_in_file
from market.office.homes.importing import import_homes, one_row
from market.storage.folder import Town
from market.storage.on_demand import BillingRound, BillingRounds, keep_rounds
from market.storage.records.points import PointValues
from market.users.user_accounts import Role
from tests.market.billing.papers import picture
from tests.market.meter_files.splits.samples import metering_data, sdat
from tests.market.portal.treasurer import init, portal, staff  # noqa: F401 - fixtures

COMMUNITY = {
    "name": "No: 1 & <Co>",
    "address": "Seestrasse 12a\r\n8002 Zürich",
    "iban": "CH58 0079 1123 0008 8901 2",
}
PRICES = {
    "energy_cents": "27,5",
    "feed_in_cents": "7",
    "inside_cents": "20",
    "fee": "2",
    "vat_percent": "0",
    "first": "2026-01-01",
}


def logged(staff):
    changes = staff.get("/office/changes.json").json["changes"]
    return [(each["subject"], each["by"]["way"], len(each["fields"])) for each in reversed(changes)]


@pytest.mark.parametrize(
    ("options", "wanted"),
    [
        (["--country", "at"], ("official-split", False, "Europe/Vienna", "EUR", 20)),
        (["--country", "CH"], ("full-supply", True, "Europe/Zurich", "CHF", Decimal("8.1"))),
        (
            ["--country", "CH", "--official-split"],
            ("official-split", False, "Europe/Zurich", "CHF", Decimal("8.1")),
        ),
    ],
)
def test_a_country_gets_settings_and_a_tariff_that_fit(tmp_path, options, wanted):
    assert init(tmp_path, *options).exit_code == 0
    settings, tariff = Town(tmp_path).settings, Town(tmp_path).stated_tariff()
    assert (
        settings.billing,
        settings.day.on_demand,
        tariff.time_zone,
        tariff.currency,
        tariff.vat_percent,
    ) == wanted
    assert (settings.language, settings.has_agenda, settings.day.invoice_period) == ("de", False, "quarter")


def test_an_unknown_country_makes_no_folder(tmp_path):
    result = init(tmp_path / "new", "--country", "DE")
    assert result.exit_code == 2
    assert "write AT or CH" in result.output
    assert not (tmp_path / "new").exists()


def test_the_community_is_saved_and_logged_and_a_wrong_entry_changes_nothing(portal, staff):
    file = portal.town.path / "customers.yaml"
    for name, text in (
        ("iban", "CH44 3199 9123 0008 8901 2"),
        ("iban", ""),
        ("qr_iban", "x"),
        ("pay_within_days", "0"),
    ):
        refused = staff.post("/office/community", data=COMMUNITY | {name: text})
        assert refused.status_code == 422
        assert f'problem" id="about-{name}"' in refused.text
        assert not file.exists()
    assert staff.post("/office/community", data=COMMUNITY).status_code == 303
    utility = customers_in_file(portal.town).utility
    assert (utility.name, utility.address[1], utility.payouts_in_chf) == ("No: 1 & <Co>", "8002 Zürich", True)

    by_hand = "# who pays cash\nhomes:\n  ann: {name: Ann}  # the chair\n"
    file.write_text(f"# ours\n{file.read_text()}  carry_below_cents: 50\n{by_hand}")
    staff.post("/office/community", data=COMMUNITY | {"contact": "kasse@example.org"})
    assert (file.read_text()[:7], file.read_text()[-len(by_hand) :]) == ("# ours\n", by_hand)
    assert customers_in_file(portal.town).utility.carry_below_cents == 50
    assert logged(staff)[-2:] == [("utility", "file", 1), ("utility", "portal", 1)]


def test_a_logo_and_texts_are_entered_and_a_bad_logo_changes_nothing(portal, staff):
    def save(logo=None, **cells):
        upload = {"logo_file": (BytesIO(logo), "../our logo.png")} if logo else {}
        return staff.post(
            "/office/community", data=COMMUNITY | cells | upload, headers={"Accept-Language": "de"}
        )

    texts = {"closing_text": "Danke: #1\r\n\r\n- Der Vorstand", "portal_url": "https://sonne.example"}
    assert save(picture(), legal_footer="ZVR 123", opening_text="no", **texts).status_code == 303
    first = customers_in_file(portal.town).utility
    assert (first.closing_text, first.opening_text) == ("Danke: #1\n- Der Vorstand", "no")
    assert (portal.town.path / first.logo).read_bytes() == picture()
    assert staff.get("/office/community/logo.jpg").mimetype == "image/jpeg"
    for refused, field, reason in (
        (save(b"<svg/>"), "logo", "keine lesbare PNG- oder JPEG-Datei; speichern Sie es"),
        (save(picture((4_001, 1))), "logo", "mehr als 4.000 Pixel"),
        (save(picture(kind="JPEG"), opening_text="x" * 401), "opening_text", "400"),
        (save(portal_url="javascript:alert(1)"), "portal_url", "eine Adresse wie"),
        (
            staff.post("/office/community", data=COMMUNITY | {"logo": "keys/a.png"}),
            "logo",
            "beside this file",
        ),
    ):
        assert refused.status_code == 422
        assert re.search(f'problem" id="about-{field}">[^<]*{reason}', refused.text), field
    assert customers_in_file(portal.town).utility == first
    assert [each.name for each in portal.town.path.glob("logo*")] == [first.logo]

    save(picture(kind="JPEG"))  # invoices that name the first logo can still be drawn again
    assert len(list(portal.town.path.glob("logo*"))) == 2
    backup = back_up(portal.town, portal.town.path.parent)
    assert first.logo in read_manifest(backup.file).files
    (portal.town.path / customers_in_file(portal.town).utility.logo).unlink()
    assert "the logo cannot be read" in staff.get("/office/community").text
    staff.post("/office/community", data=COMMUNITY | {"logo": ""})
    assert not customers_in_file(portal.town).utility.logo


def test_the_page_readings_names_the_days_with_temporary_values(portal, staff):
    day = portal.today() - timedelta(days=3)
    start_s = portal.town.settings.slots_of(day).start
    portal.records.put_households([Household(home="ann", meter="CH1")])
    series = metering_data("CH1", datetime.fromtimestamp(start_s, UTC), [0] * 4, conditions={0: 21})
    upload = BytesIO(sdat(series, created=f"{day}T12:00:00Z").encode()), "e66.xml"
    page = staff.post("/office/readings", data={"file": upload}).text
    assert str(day) in page.partition('id="provisional"')[2].partition("</section>")[0]
    figures = staff.get("/office/readings.json").json
    assert (figures["provisional"], figures["waits_for_final"]) == (
        [{"home": "ann", "days": [str(day)]}],
        True,
    )


@pytest.fixture(params=["approval_above", "second_person"])
def require_four_eyes(request, portal):
    def require():
        if request.param == "approval_above":
            force_setattr(portal.town.settings.accounts, "approval_above", 100)
        else:
            code = portal.accounts.invite(Role.STAFF, "", now_s=0)
            portal.accounts.accept(code, "chair", "three plain words", now_s=0)

    return require


def test_under_four_eyes_a_clerk_cannot_enter_the_account(portal, staff, require_four_eyes):
    require_four_eyes()
    assert staff.post("/office/community", data=COMMUNITY).status_code == 422
    assert customers_in_file(portal.town) is None
    assert "Only the operator can enter" in staff.get("/office/community").text


def test_under_four_eyes_the_account_stays_even_before_the_first_invoice(portal, staff, require_four_eyes):
    staff.post("/office/community", data=COMMUNITY)
    before = customers_in_file(portal.town).utility
    require_four_eyes()
    for change in ({"iban": "CH93 0076 2011 6238 5295 7"}, {"qr_iban": "CH44 3199 9123 0008 8901 2"}):
        assert "only the operator can change it" in staff.post("/office/community", data=change).text
    assert customers_in_file(portal.town).utility == before
    assert staff.post("/office/community", data=COMMUNITY | {"contact": "a@example.org"}).status_code == 303


def test_one_of_two_clerks_cannot_divert_the_payments(portal, staff, monkeypatch):
    staff.post("/office/community", data=COMMUNITY)
    monkeypatch.setattr("market.office.administration.community.last_number", lambda _: 1)
    other = COMMUNITY | {"iban": "CH93 0076 2011 6238 5295 7"}
    assert staff.post("/office/community", data=other).status_code == 303
    portal.accounts.accept(
        portal.accounts.invite(Role.STAFF, "", now_s=0), "chair", "three plain words", now_s=0
    )
    assert "only the operator can change it" in staff.post("/office/community", data=COMMUNITY).text
    assert customers_in_file(portal.town).utility.iban == "CH9300762011623852957"


def test_prices_are_saved_by_their_first_day_and_billed_days_keep_theirs(portal, staff):
    town = portal.town
    assert "still an example" in staff.post("/office/invoices", data={"bill": "yes"}).text
    assert staff.post("/office/prices", data=PRICES).status_code == 303
    billed = BillingRound(on=date(2026, 4, 9), first=date(2026, 1, 1), last=date(2026, 3, 31))
    keep_rounds(town.path, BillingRounds(rounds=[billed]))
    later, before = PRICES | {"first": "2026-04-01", "energy_cents": "30", "fee": "0"}, logged(staff)
    files = {each: each.read_bytes() for each in town.path.glob("*.yaml")}
    for name, text in (
        ("first", "2026-03-31"),
        ("fee", "-1"),
        ("energy_cents", "1e3"),
        ("inside_cents", "31"),
    ):
        refused = staff.post("/office/prices", data=later | {name: text})
        assert refused.status_code == 422
        assert f'problem" id="about-{name}"' in refused.text
    assert staff.post("/office/prices", data={"text": "name: x"}).status_code == 422
    assert {each: each.read_bytes() for each in files} == files
    assert logged(staff) == before

    assert staff.post("/office/prices", data=later).status_code == 303
    page = staff.get("/office/prices.json").json
    assert [tuple(each.values()) for each in page["rows"]] == [
        ("2026-01-01", "27.5", "7", "2", "0", "0"),
        ("2026-04-01", "30", "7", "0", "0", "0"),
    ]
    assert page["inside_cents"] == "20"
    assert {each[:2] for each in logged(staff)} == {("tariff", "portal")}

    by_day = page["text"].replace("fixed:\n", "fixed:\n- {name: Meter, per_day: 0.1}\n")
    assert staff.post("/office/prices", data={"text": by_day}).status_code == 303
    assert "has more prices than the form" in staff.post("/office/prices", data=later).text


@pytest.mark.parametrize(
    ("portal", "own", "foreign"),
    [("AT", "at-vat-20", "ch-vat-8.1"), ("CH", "ch-vat-8.1", "at-vat-20")],
    indirect=["portal"],
)
def test_the_vat_of_another_country_is_refused(portal, staff, own, foreign):
    refused = staff.post("/office/community", data=COMMUNITY | {"vat_treatment": foreign})
    assert refused.status_code == 422
    assert customers_in_file(portal.town) is None
    taxed = COMMUNITY | {"vat_treatment": own, "vat_id": "ATU12345675"}
    assert staff.post("/office/community", data=taxed).status_code == 303
    if portal.town.settings.is_official:
        page = staff.get("/office/community").text
        assert "is another country" in refused.text
        assert own in page
        assert foreign not in page
    portal.town.change_periods(
        portal.records, lambda _: [Household(home="ann", meter="M1")], today=date(2026, 1, 1), now_s=0
    )
    faults = [
        import_homes(
            portal.town,
            portal.records,
            one_row("ann", {"name": "Ann", "vat_treatment": name}),
            today=date(2026, 1, 1),
            now_s=0,
        ).faults
        for name in (foreign, own, "private")
    ]
    assert [[each.column for each in found] for found in faults] == [["vat_treatment"], [], []]


@pytest.mark.parametrize("portal", ["AT"], indirect=True)
def test_a_later_vat_treatment_and_later_fees_keep_the_earlier_ones(portal, staff):
    details = COMMUNITY | {"iban": "AT611904300234573201", "vat_treatment": "at-small-business"}
    later = details | {
        "vat_treatment": "at-vat-20",
        "vat_treatment_since": "2026-07-01",
        "vat_id": "ATU12345675",
    }
    for wrong in (
        {"vat_treatment_since": "2026-07-02"},
        {"vat_treatment": "private"},
        {"invoice_prefix": ""},
    ):
        assert (
            f'problem" id="about-{next(iter(wrong))}"'
            in staff.post("/office/community", data=later | wrong).text
        )
    assert [staff.post("/office/community", data=each).status_code for each in (details, later)] == [303, 303]
    utility = customers_in_file(portal.town).utility
    assert [(each.name, each.since) for each in utility.vat_treatments] == [
        ("at-small-business", None),
        ("at-vat-20", date(2026, 7, 1)),
    ]
    assert (utility.invoice_prefix, utility.credit_note_prefix) == ("RE", "GS")

    staff.post("/office/prices", data=PRICES | {"meter_fee": "0,5", "joining_fee": "0"})
    staff.post("/office/prices", data=PRICES | {"meter_fee": "0", "joining_fee": "20", "first": "2026-07-01"})
    rows = staff.get("/office/prices.json").json["rows"]
    assert [(each["meter_fee"], each["joining_fee"]) for each in rows] == [("0.5", "0"), ("0", "20")]
    assert re.findall(r">([0-9.]+) EUR", staff.get("/office/prices").text) == ["2.00", "0.50", "20.00"]


@pytest.mark.parametrize("portal", ["AT"], indirect=True)
def test_no_escape_in_a_tariff_gets_new_prices_past_the_log(portal, staff):
    file = portal.town.path / "tariff.yaml"
    text = file.read_text("utf-8")
    dearer = text.replace("cents_per_kwh: 9", "cents_per_kwh: 90")

    half = staff.post("/office/prices", data={"text": dearer.replace("Tarif der Gemeinschaft", r'"\ud800"')})
    assert half.status_code == 422
    assert file.read_text("utf-8") == text
    assert logged(staff) == []
    assert "only half of a character" in half.text

    staff.post("/office/prices", data={"text": dearer.replace("Tarif der Gemeinschaft", r'"\ud83c\udf1e"')})
    assert portal.town.stated_tariff().name == "\N{SUN WITH FACE}"
    assert logged(staff) == [("tariff", "portal", 2)]


@pytest.mark.parametrize("portal", ["AT"], indirect=True)
def test_the_reduced_grid_fee_is_logged(portal, staff):
    for form in ({"grid": "4.125"}, {"grid": "-1"}, {"grid": "0"}, {"remove": "2026-01-01"}):
        staff.post("/office/grid-fee", data={"since": "2026-01-01"} | form)
    assert logged(staff) == 3 * [("tariff", "portal", 1)]
    changes = staff.get("/office/changes.json").json["changes"]
    assert [each["fields"][0]["before"] for each in changes] == [
        "cents_per_kwh: 0",
        "cents_per_kwh: 4.125",
        "",
    ]
    assert "grid_fee_reduction 2026-01-01" in staff.get("/office/changes").text


def test_a_member_of_a_vzev_is_offered_no_orders_trades_or_devices(portal, sign_in):
    portal.town.add_homes([Household(home="ann", meter="CH1")], now_s=int(time.time()))
    ann = sign_in("ann")
    assert ann.get("/", follow_redirects=True).request.path == "/money"
    pages = [ann.get(path).text for path in ("/money", "/home", "/account")]
    links = {path for page in pages for path in re.findall(r'href="(/(?!static)[^"#?]*)', page)}
    assert {path for path in links if ann.get(path).status_code >= 400} == set()
    assert not re.search("agent| devices|trade", pages[1])
    gone = [ann.get(path) for path in ("/market", "/home/devices", "/home/keys")] + [ann.post("/home/away")]
    assert [each.status_code for each in gone] == [404] * 4

    before = [portal.records.households()[0].allows(each) for each in ("devices", "trading")]
    kept = re.findall(r'type="hidden" name="purpose" value="(\w+)"', pages[1])
    ann.post("/home/consent", data={"purpose": [*kept, "support"]})
    assert [portal.records.households()[0].allows(each) for each in ("devices", "trading", "support")] == [
        *before,
        True,
    ]


@pytest.mark.parametrize("portal", ["AT"], indirect=True)
def test_a_community_that_has_billed_keeps_its_currency(portal, staff):
    start_s, values = portal.town.settings.slots_of(date(2025, 2, 1)).start, PointValues.blank(28 * 96)
    values.created_s[:] = start_s
    portal.records.change_values([(start_s, ("AT1", PointDirection.CONSUMPTION), lambda _: values)])
    portal.records.put_split_statements(start_s, portal.town.stated_tariff(), {})
    text = (portal.town.path / "tariff.yaml").read_text("utf-8").replace("kwh: 11", "kwh: 12")
    answer = staff.post("/office/prices", data={"text": text.replace("EUR", "CHF")})
    assert answer.status_code == 422
    assert portal.town.stated_tariff().currency == "EUR"
    assert "the accounts are in EUR" in answer.text
    assert staff.post("/office/prices", data={"text": text}).status_code == 303


def test_the_preview_of_prices_warns_of_a_tariff_that_has_ended(staff):
    text = staff.get("/office/prices.json").json["text"] + "confirmed_cents: [28, 18]\n"
    ended = re.sub("(?m)^valid_from: .*", "valid_from: 2024-01-01\nvalid_until: 2024-12-31", text)
    pages = [staff.post("/office/prices", data={"text": each, "preview": "1"}).text for each in (text, ended)]
    assert ["the tariff ended on 31 Dec 2024" in each for each in pages] == [False, True]


def test_own_grid_prices_do_not_make_the_examples_price_of_shared_energy_count(portal, staff):
    file = portal.town.path / "tariff.yaml"
    file.write_text(file.read_text().replace("kwh: 28", "kwh: 27"))
    assert "shared energy is still an example" in staff.post("/office/invoices", data={"bill": "yes"}).text
    assert staff.post("/office/prices", data=PRICES | {"inside_cents": "18"}).status_code == 422
    assert staff.post("/office/prices", data=PRICES | {"inside_cents": "18 Rp."}).status_code == 303
    assert "still an example" not in staff.post("/office/invoices", data={"bill": "yes"}).text
