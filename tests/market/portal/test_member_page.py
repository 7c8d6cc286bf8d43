"""A member's page under the official split, and the words of all that such a market shows and sends."""

import asyncio
import io
import re
import zipfile
from collections import Counter, defaultdict
from contextlib import closing
from dataclasses import replace
from datetime import date
from fractions import Fraction
from math import floor

import numpy as np
import pytest

from market.meter_files.curves.quality import Quality
from market.meter_files.splits.points import PointDirection
from market.office.invoice_runs.run import clerks_run
from market.portal.app import create_app
from market.portal.context import Portal
from market.portal.money.shared_months import shared_months
from market.portal.notices.sending import send_due
from market.read_model.views import Views
from market.readings.split_months import month_slots
from market.service.views import open_views
from market.storage.records.points import PointValues
from market.users.user_accounts import Accounts, Role
from tests.market.meter_files.splits.samples import VIENNA, community, point_id
from tests.market.office import austrian_quarter as austria
from tests.market.office.austria_by_hand import quarter_by_member
from tests.market.office.official import INSTALLED_S, MEMBERS, import_members, import_values, make_community
from tests.market.office.official_by_hand import cents_by_member
from tests.market.portal.conftest import PASSWORD, with_ledger
from tests.market.portal.mail_server import mail_server
from tests.market.portal.walks import text_of, walk
from wattloom import DAY_S

PAGE, PRICES, GRID_FEE = "/money/shared", "/money/shared/prices", "/office/grid-fee"
MARCH = date(2025, 3, 1)
GERMAN = {"Accept-Language": "de"}
FACTORS = {"consumers": (100, 50, 100), "producers": (100, 30)}


@pytest.fixture
def portal(tmp_path):
    """A community with members, and as yet without values or a ledger."""
    town = make_community(tmp_path / "eeg")
    mails = ("email", "", "", "bernd@example.org", "", "dora@example.org", "")
    import_members(town, "".join(f"{a};{b}\n" for a, b in zip(MEMBERS.splitlines(), mails, strict=True)))
    with (
        closing(town.records()) as records,
        closing(open_views(town)) as views,
        closing(Accounts(town.accounts_url)) as accounts,
    ):
        yield Portal(town, records, Views(views), accounts, lambda: INSTALLED_S, None)


def store(portal, number, shared_wh, measured_wh, days=31):
    """Store a metering point's March from functions of the day and the hour; points from 4 on produce."""
    slots = month_slots(portal.town.settings.calendar, MARCH)
    times, values = [portal.local(each) for each in slots], PointValues.blank(len(slots))
    known = np.array([each.day <= days for each in times])
    values.quality[known], values.created_s[:] = Quality.MEASURED, 1
    for row, wh in zip(values[:1] + values[2:4], (shared_wh, measured_wh, measured_wh), strict=True):
        if wh is not None:
            row[known] = [1_000 * wh(each.day, each.hour) for each in times if each.day <= days]
    way = PointDirection.GENERATION if number >= 4 else PointDirection.CONSUMPTION
    portal.records.change_values([(slots.start, (point_id(number), way), lambda _: values)])


@pytest.mark.long
def test_energy_and_saving_equal_a_calculation_by_hand_before_and_after_the_bill(portal, sign_in):
    points = community(date(2025, 2, 1), 59, **FACTORS)  # with a change of the tariff, and of the clock
    import_values(portal.town, points)
    anna, staff = sign_in("home0001"), sign_in("", Role.STAFF)
    assert [each["saving"]["saved_cents"] for each in anna.get(f"{PAGE}.json").json["months"]] == [None, None]
    assert "enter your own prices" in anna.get(PAGE).text

    anna.post(PRICES, data={"since": "2025-01-01", "supplier": "23,45", "buyer": "4.2 ct"})
    anna.post(PRICES, data={"since": "2025-03-10", "supplier": "19.9", "buyer": "6", "grid": "5.5"})
    assert "so the saving leaves it out" in anna.get(PAGE).text
    staff.post(GRID_FEE, data={"since": "2025-01-01", "grid": "4.125"})
    worth, energy = defaultdict(Fraction), Counter()
    for at, start in enumerate(points[0].starts):
        day = start.astimezone(VIENNA).date()
        prices = ("23.45", "4.125", "-4.2") if day < date(2025, 3, 10) else ("19.9", "5.5", "-6")
        for part, (point, price) in enumerate(zip((points[0], points[0], points[3]), prices, strict=True)):
            shared = (
                point.series["G.03"][at]
                if part < 2
                else point.series["G.01T"][at] - point.series["P.01T"][at]
            )
            worth[day.month, part] += Fraction(price) * shared / 10**6
            energy[day.month, part] += shared
            energy[day.month, part, "rest"] += point.series["G.01"][at] - shared
    cost_cents = cents_by_member(points)[0]["Anna Berger"]
    saved_cents = sum(floor(each + Fraction(1, 2)) for each in worth.values()) - cost_cents

    months = anna.get(f"{PAGE}.json").json["months"]
    assert [(each["month"], each["bill"]) for each in months] == [("2025-03-01", None), ("2025-02-01", None)]
    assert sum(each["saving"]["saved_cents"] for each in months) == saved_cents
    for month, each in zip((3, 2), months, strict=True):
        for part, flow in ((0, each["received"]), (2, each["given"])):
            assert list(flow.values()) == [energy[month, part], energy[month, part, "rest"], False]
    february = text_of(anna.get(f"{PAGE}?month=2025-02"))
    assert f"saved you €{months[1]['saving']['saved_cents'] / 100:.2f}" in february
    assert f"From your supplier {energy[2, 0, 'rest'] / 1e6:.2f} kWh" in february
    emil = sign_in("home0005").get(f"{PAGE}.json").json["months"][0]
    assert (emil["received"], emil["given"]["has_factor"]) == (None, True)

    # With a factor of 30 %, Emil always has energy that the community did not get; that is no surplus.
    left = Counter(
        start.astimezone(VIENNA).hour
        for start, *rests in zip(
            points[3].starts, *(each.series["P.01T"] for each in points[3:]), strict=True
        )
        if start.astimezone(VIENNA).month == 2 and max(rests) > 1_000
    )
    assert anna.get(f"{PAGE}.json?month=2025-02").json["surplus"] == [
        "mostly" if left[hour] > 56 else "sometimes" if left[hour] > 22 else "rarely" for hour in range(24)
    ]

    with with_ledger(portal) as running:
        asyncio.run(clerks_run(portal.town, portal.records, running.ledger(), is_preview=False))
        later = create_app(running).test_client()
        later.set_cookie("session", anna.get_cookie("session").value)
        billed = later.get(f"{PAGE}.json").json["months"]
        assert [each | {"bill": None} for each in billed] == months
        assert all(each["bill"] for each in billed)
        assert [each["total_cents"] for each in later.get("/money.json").json["invoices"]] == [cost_cents]
        store(portal, 1, lambda *_: 7, lambda *_: 9)
        assert [each["has_changed"] for each in later.get(f"{PAGE}.json").json["months"]] == [True, False]
        assert "correct this bill" in later.get(PAGE).text


@pytest.mark.long
def test_the_months_cost_follows_each_members_tariff_fees_and_vat(tmp_path):
    town = austria.make(
        tmp_path, austria.MEMBERS, utility=f"{austria.SMALL}    - {{name: at-vat-20, since: 2025-03-01}}\n"
    )
    points = community(date(2025, 1, 1), 90, consumers=(100, 50, 100), producers=(100, 30, 60))
    import_values(town, points)
    austria.change(town, "home0001", vat_treatment="at-vat-20", vat_treatment_since="2025-02-01")
    austria.change(town, "home0002", member_tariff="Sozial", member_tariff_since="2025-02-01")
    with closing(town.records()) as records, closing(Accounts(town.accounts_url)) as accounts:
        portal, customers = (
            Portal(town, records, None, accounts, lambda: INSTALLED_S, None),
            records.customers(),
        )
        shown = {
            customers[each.home].name: sum(month.cost_cents for month in shared_months(portal, each, {}, []))
            for each in records.households()
        }
    assert shown == {name: sum(each.values()) for name, each in quarter_by_member(points).items()}


@pytest.mark.long
def test_provisional_missing_and_former_tenants_values_are_told_apart(portal, sign_in):
    points = community(date(2025, 2, 1), 12, **FACTORS)
    points[2].marks[96 * 10] = "L3"
    import_values(portal.town, points)
    dora = sign_in("home0004")
    [month] = dora.get(f"{PAGE}.json").json["months"]
    assert (month["provisional"], month["missing"]) == (["2025-02-11"], ["2025-02-13 to 2025-02-28"])
    own = slice(9 * 96, None)
    assert month["received"]["rest_milli_wh"] == sum(points[2].series["G.01"][own]) - sum(
        points[2].shared[own]
    )
    assert "incomplete, provisional, not billed yet" in dora.get(PAGE).text
    assert "ersetzen kann: 11. Feb." in text_of(dora.get(PAGE, headers=GERMAN))
    assert dora.get(f"{PAGE}?month=2025-01").status_code == 404

    del points[2].series["G.01"], points[2].series["G.01T"]  # a file of shares alone takes nothing away
    import_values(portal.town, points, now_s=INSTALLED_S + 1)
    assert dora.get(f"{PAGE}.json").json["months"] == [month]


def test_own_prices_are_never_guessed_and_stay_with_the_member(portal, sign_in):
    store(portal, 2, lambda *_: 100, None)
    bernd, staff = sign_in("home0002"), sign_in("", Role.STAFF)

    def saving():
        return bernd.get(f"{PAGE}.json").json["months"][0]["saving"]

    assert "From your supplier not reported" in text_of(bernd.get(PAGE))
    for wrong in (
        {"supplier": "0.24"},
        {"supplier": "nan"},
        {"supplier": "201"},
        {"supplier": ""},
        {"since": "1"},
    ):
        answer = bernd.post(PRICES, data={"since": "2025-01-01", "supplier": "24"} | wrong)
        assert answer.status_code == 422
        assert portal.accounts.prices.of("home0002") == []
    assert staff.post(GRID_FEE, data={"since": "2025-01-01", "grid": "-1"}).status_code == 422
    bernd.post(PRICES, data={"since": "2025-03-02", "supplier": "23.456"})
    assert saving()["saved_cents"] is None  # 1 March has no price
    bernd.post(PRICES, data={"since": "2025-03-01", "supplier": "23.456"})
    # 297.2 kWh: 69.71 at the supplier; 29.69 at his own 9.99 cents, 1.00 of fee, and 6.14 of VAT
    assert saving() == {"supplier_cents": 6971, "buyer_cents": 0, "grid_cents": None, "saved_cents": 3288}

    staff.post("/homes", data={"home": "home0002"})
    seen = staff.get(f"{PAGE}.json").json
    assert (seen["prices"], seen["months"][0]["saving"], seen["months"][0]["cost_cents"]) == (
        None,
        None,
        3683,
    )
    assert not re.search(r"23\.456|69\.71|32\.88", staff.get(PAGE).text)
    assert staff.post(PRICES, data={"remove": "2025-03-01"}).status_code == 403
    assert sign_in("home0001").get(f"{PAGE}.json").json["prices"] == []

    bernd.post(PRICES, data={"remove": "2025-03-01"})
    assert saving()["saved_cents"] is None
    with zipfile.ZipFile(
        io.BytesIO(bernd.post("/home/data.zip", data={"password": PASSWORD}).data)
    ) as export:
        assert b"234560" in export.read("accounts.json")
    bernd.post("/home/erasure", data={"home": "home0002", "password": PASSWORD})
    assert portal.accounts.prices.of("home0002") == []


def test_the_surplus_tells_neither_energy_nor_days_of_a_single_producer(portal, sign_in, monkeypatch):
    store(portal, 2, lambda *_: 100, lambda *_: 100)
    bernd, read, unpack = sign_in("home0002"), [], PointValues.unpack

    def seen(left_wh, days=31):
        store(portal, 5, lambda *_: 100, lambda day, hour: 100 + left_wh(day, hour), days)
        read.clear()
        return bernd.get(PAGE).text, bernd.get(f"{PAGE}.json").json

    monkeypatch.setattr(PointValues, "unpack", lambda packed: read.append(1) or unpack(packed))
    small = seen(lambda day, hour: 5 * (11 <= hour < 14 or (hour == 9 and day < 10)))
    large = seen(lambda day, hour: 90 * day * ((11 <= hour < 14 and day > 9) or (hour == 9 and day > 18)))
    assert small == large
    assert len(read) == 2  # his own values, once for each request
    assert re.findall(r">([\d:]+\N{EN DASH}[\d:]+)", small[0]) == [
        "11:00\N{EN DASH}14:00",
        "9:00\N{EN DASH}10:00",
    ]
    assert set(seen(lambda *_: 0)[1]["surplus"]) == {"rarely"}
    assert seen(lambda *_: 50, days=6)[1]["surplus"] is None


FOREIGN = re.compile(
    r"(?i)(?<![/_:])\b(utility|utilities|order books?|orders|plans?|planned|trad(e|es|ing)|credit limits?"
    r"|rebates?|agents?|neighbours?|batter(y|ies)|spot prices?|connection limit|a day's bill|go to today"
    r"|\w*versorger\w*|gebote?n?|pläne|fahrplan|handel\w*|kreditrahmen|nachbar\w*|batterie\w*"
    r"|\w*rabatt(?! auf bezogene)"  # a community's own discount has the same German name as the rebate
    r"|börsenpreis\w*|anschlussleistung)\b(?![/_]|:\w)"
)
"""What only a market of full supply has."""


@pytest.mark.long
def test_no_page_mail_or_letter_speaks_of_what_the_community_does_not_bill(portal, sign_in, tmp_path):
    import_values(portal.town, community(MARCH, 31, **FACTORS))
    cookies = {name: sign_in(*who).get_cookie("session").value for name, who in PEOPLE.items()}
    now_s, texts = [INSTALLED_S], {}
    with (
        with_ledger(replace(portal, now_s=lambda: now_s[0])) as running,
        mail_server(portal.town, tmp_path) as inbox,
    ):
        app = create_app(running)
        browsers = {name: app.test_client() for name in ("stranger", *cookies)}
        for name, cookie in cookies.items():
            browsers[name].set_cookie("session", cookie)
        staff, known = browsers["treasurer"], {"password": PASSWORD}
        assert staff.post("/office/invitations").status_code == 200
        texts["invitation"] = inbox[0].get_content()
        for name, language in (("member", "en"), ("guest", "de")):
            wish = {"address": "a@example.org", "topic": ["invoice", "bill", "silence", "unusual"]} | known
            browsers[name].post("/account/notices", data=wish, headers={"Accept-Language": language})
            code = re.search(r"code=(\S+)", inbox[-1].get_content())[1]
            browsers[name].post("/account/notices/confirm", data={"code": code})
        browsers["member"].post(PRICES, data={"since": "2025-01-01", "supplier": "24", "buyer": "5"})
        asyncio.run(clerks_run(portal.town, portal.records, running.ledger(), is_preview=False))
        now_s[0] += DAY_S
        send_due(app, running, portal.town.settings.mail, "http://localhost")
        now_s[0] += 60 * DAY_S
        reminded = staff.post("/office/reminders", data={"home": ["home0002", "home0004"], "anyway": 1})
        texts |= {"reminded": text_of(reminded), "mailed": text_of(staff.post("/office/mail"))}
        now_s[0] = INSTALLED_S  # the ledger's clock has not moved
        texts |= {
            f"mail {at}": f"{each['Subject']} {each.get_body().get_content()}"
            for at, each in enumerate(inbox)
        }
        with zipfile.ZipFile(
            io.BytesIO(browsers["member"].post("/home/data.zip", data=known).data)
        ) as export:
            texts["export"] = export.read("README.txt").decode()
        checked = browsers["member"].get("/money/invoice/1/check.json").json["months"]
        assert [(each["month"], each["problem"], each["wrong"]) for each in checked] == [
            ("2025-03-01", "", [])
        ]
        assert browsers["member"].get("/money/invoice/2/check").status_code == 404  # another member's
        texts["check"] = text_of(browsers["member"].get("/money/invoice/1/check"))
        staff.post("/homes", data={"home": "home0001"})
        unlinked = ["/welcome/old", "/office/homes/home0001/invoices?saved=1", "/office/reminders/1.pdf"]
        for name in ("stranger", "member", "treasurer"):
            for language in ("en", "de"):
                for path, text in walk(browsers[name], app, language, unlinked):
                    texts[f"{name} {language} {path}"] = text
    said = " ".join(texts.values())
    for sample in (
        "is ready",
        "ist da",
        "Zahlungserinnerung",
        "Payment reminder",
        "Energy to the community",
        "gespart",
    ):
        assert sample in said  # so the walk has come to mails, letters, invoices and both languages
    found = {
        text[max(each.start() - 50, 0) : each.end() + 30]: where
        for where, text in texts.items()
        if not where.endswith("/console/contracts")  # the ledger has all contracts, whichever a market calls
        for each in FOREIGN.finditer(text)
    }
    assert not found, "reword in community_words.py, or hide:\n" + "\n".join(map(str, found.items()))


PEOPLE = {"member": ("home0001",), "guest": ("home0001", Role.GUEST), "treasurer": ("", Role.STAFF)}
