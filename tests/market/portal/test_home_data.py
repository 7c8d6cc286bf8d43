import asyncio
import json
from contextlib import closing
from datetime import date, timedelta

import pytest
import yaml
from msgspec import structs

from market.billing.customers import Customer
from market.grid.baselines import Baseline, DayProfile
from market.households.household import Household
from market.households.readings import Source
from market.office.homes.moves import Move, move
from market.office.invoice_runs.report import RunReport, keep_run
from market.service.duties.erasure import erase_due, erasure_day
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.storage.settings import SettingsError
from market.users.user_accounts import Role
from tests.market.portal.conftest import PASSWORD, copy_of
from tests.market.portal.support import ERASE, exported, files_with
from tests.market.service.town import write_readings
from tests.market.simulation.replay.days import write_days

LEAVES = "  home0001:\n    name: First Customer\n\n    address: [First Street]\n"
CUSTOMERS = f"""# Kept by hand.
utility: {{name: Utility, address: [], iban: AT611904300234573201}}
homes:
{LEAVES}  home0002: {{name: Second Customer}}
"""


@pytest.fixture
def town(town, tmp_path):
    town = copy_of(town, tmp_path)
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    town.invoices.mkdir(exist_ok=True)
    keep_run(town, RunReport(today=date(2024, 9, 5), through=date(2024, 8, 1)))  # erasure waits for a run
    return town


def test_the_export_has_trades_and_people_but_no_secrets(sign_in):
    guest, found = sign_in("home0001", Role.GUEST), exported(sign_in("home0001"))
    assert json.loads(found["trades.json"])["2024-06-09"]["session"]["energy_wh"] == [0] * 24  # it only plans
    assert len(json.loads(found["day_plans.json"])["2024-06-09"]) == 24
    assert "First Street" in found["customer.json"]
    assert "guest@home0001" in found["accounts.json"]
    assert "scrypt" not in str(found)
    assert "Second Customer" not in str(found)
    assert guest.post("/home/data.zip", data={"password": PASSWORD}).status_code == 403
    assert "Download all" not in guest.get("/home").text
    office = sign_in("", Role.STAFF)
    office.post("/homes", data={"home": "home0001"})
    assert found.keys() - exported(office).keys() == {
        "customer.json",
        "accounts.json",
        "bank.json",
        "changes.json",
    }


@pytest.mark.parametrize("days", [{"last_day": date(2024, 6, 8)}, {"first_day": date(2024, 6, 10)}])
def test_a_late_move_takes_the_baselines_of_another_tenants_days_from_the_export(portal, sign_in, days):
    profile, lost = DayProfile(usual_wh=[777] * 24, import_wh=24 * 777), date(2024, 6, 9)
    made = {"home0001": Baseline(salt="00" * 16, workday=profile, weekend=profile)}
    for days_later in (0, 1, 35, 36):
        made_s = portal.slots_of(lost + timedelta(days=days_later))[7]
        portal.records.put_baselines(str(days_later), made, made_s=made_s)
    family = sign_in("home0001")
    assert len(json.loads(exported(family)["baselines.json"])) == 4
    portal.records.change_household("home0001", since=date(2024, 6, 1), until=None)
    move(portal.town, portal.records, Move(home="home0001", **days), today=portal.today())
    assert json.loads(exported(family)["baselines.json"]).keys() == {"0", "36"}


def test_the_export_has_the_customer_as_staff_have_changed_it(sign_in, portal):
    portal.records.put_households((), customers={"home0001": Customer(name="New Name")})
    assert json.loads(exported(sign_in("home0001"))["customer.json"])["name"] == "New Name"


def test_erasure_needs_the_home_its_password_and_its_name(sign_in, portal):
    home = sign_in("home0001")
    assert sign_in("home0001", Role.GUEST).post("/home/erasure", data=ERASE).status_code == 403
    assert home.post("/home/erasure", data=ERASE | {"password": "wrong"}).status_code == 403
    assert home.post("/home/erasure", data=ERASE | {"home": "home0002"}).status_code == 422
    assert not portal.records.household("home0001").wants_erasure
    assert len(portal.accounts.of_home("home0001")) == 2


def test_accounts_go_at_once_and_records_on_the_day_that_the_page_names(sign_in, portal, town, tmp_path):
    home, guest, neighbour = sign_in("home0001"), sign_in("home0001", Role.GUEST), sign_in("home0002")
    portal.records.change_household("home0001", meter="AT-METER-ONE")
    code, before = portal.accounts.invite(Role.GUEST, "home0001", now_s=0), exported(neighbour)
    due = date.fromisoformat(home.get("/home/erasure.json").json["erased_on"])
    assert "What must stay" in home.post("/home/erasure", data=ERASE).text
    assert home.get("/today").status_code == guest.get("/today").status_code == 303
    assert portal.accounts.invitation(code, now_s=0) is None
    assert files_with(tmp_path, "home@home0001") == files_with(tmp_path, "guest@home0001") == []

    assert erase_due(town, portal.records, due - timedelta(days=1)) == []
    assert files_with(tmp_path, "AT-METER-ONE")
    assert list(map(str, erase_due(town, portal.records, due))) == ["home0001 is erased"]
    assert files_with(tmp_path, "AT-METER-ONE") == []
    assert (town.path / "customers.yaml").read_text() == CUSTOMERS.replace(LEAVES, "")
    assert portal.records.readings(0, 2**40, source=Source.LIVE, home="home0001") == {}
    assert list((town.keys / "home0001").iterdir()) == []
    assert exported(neighbour) == before


def test_erasure_waits_for_a_file_of_customers_that_can_be_read_in_any_layout(sign_in, portal, town):
    sign_in("home0001").post("/home/erasure", data=ERASE)
    file = town.path / "customers.yaml"
    file.write_text("homes: [")
    assert "not erased yet" in str(erase_due(town, portal.records, date.max)[0])
    file.write_text(json.dumps(yaml.safe_load(CUSTOMERS)))
    erase_due(town, portal.records, date.max)
    assert list(yaml.safe_load(file.read_text())["homes"]) == ["home0002"]


def test_records_outlast_the_last_invoice_that_can_be_corrected():
    assert erasure_day(date(2026, 8, 31)) == date(2026, 12, 1)
    assert erasure_day(date(2026, 9, 1)) == date(2027, 1, 1)


def test_the_service_erases_a_home_bills_the_others_and_keeps_the_pseudonym_taken(town, tmp_path):
    data, notes = write_days(tmp_path / "data", days=10), []
    with closing(town.records()) as records:
        for each in records.households():
            if not each.home.startswith("home"):  # added by another test
                records.erase(each.home)
        records.change_household("home0003", until=date(2024, 1, 31), wants_erasure=True)
    # Devices were silent that night, when the first replay had run out of days.
    write_readings(town.inbox / "day.csv", date(2024, 6, 10), meters=("h0", "h1"))
    replayed = open_town(town.path, data, days=2, tariff="", most_homes=10)
    asyncio.run(replay(replayed, speed=0, on_duty=lambda _, note: notes.append(note)))
    assert any("2 homes billed" in note and "home0003 is erased" in note for note in notes)
    with pytest.raises(SettingsError, match="is taken"):
        town.add_homes([Household(home="home0003", meter="new")], now_s=0)


def test_a_copied_cookie_is_not_enough_to_download_all_of_a_home(sign_in):
    browser = sign_in("home0001")
    assert browser.get("/home/data.zip").status_code == 405
    assert browser.post("/home/data.zip", data={"password": "a guess"}).status_code == 403


def test_without_consent_staff_get_no_download_and_no_link_to_the_history(sign_in):
    office = sign_in("", Role.STAFF)
    office.post("/homes", data={"home": "home0001"})
    assert "/history" in office.get("/money").text
    sign_in("home0001").post("/home/consent", data={"purpose": ["devices", "trading"]})
    assert "/history" not in office.get("/money").text
    assert office.post("/home/data.zip", data={"password": PASSWORD}).status_code == 403


def test_a_home_sees_the_name_of_todays_tariff_and_not_of_the_next(sign_in, portal):
    tariffs, today = portal.town.tariffs, portal.local(int(portal.now_s())).date()
    for name, first in (("Present prices", today), ("Coming prices", today + timedelta(days=1))):
        tariffs.add(structs.replace(tariffs.newest(), name=name), first)
    assert "Present prices" in sign_in("home0001").get("/home").text


def test_a_guest_is_not_told_the_names_by_which_others_sign_in(sign_in):
    home, guest = sign_in("home0001"), sign_in("home0001", Role.GUEST)
    for page in ("/home", "/home.json", "/home/erasure", "/home/erasure.json"):
        assert "guest@home0001" in home.get(page).text
        assert "home@home0001" not in guest.get(page).text


def test_the_log_has_no_link_to_the_page_of_an_erased_home(sign_in, portal, town):
    sign_in("home0001").post("/home/erasure", data=ERASE)
    staff, link = sign_in("", Role.STAFF), 'href="/office/homes/home0001"'
    assert link in staff.get("/office/changes").text
    erase_due(town, portal.records, date.max)
    page = staff.get("/office/changes").text
    assert "home0001" in page
    assert link not in page
