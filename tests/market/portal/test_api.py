"""The HTTP API, used with nothing but a token."""

import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

import pytest
import requests
from msgspec.structs import replace

from market.portal.people.throttle import Throttle
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.billing.bank.office import CUSTOMERS
from tests.market.portal.api_client import caller, make_token
from tests.market.portal.bank_office import COLLECTED, confirmed, open_office
from tests.market.portal.bank_office import upload as statement
from tests.market.portal.browsers import running_portal
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.support import files_with, signed_in
from tests.market.service.town import FIRST, write_readings
from tests.support import searches

pytestmark = pytest.mark.long

NEW_IBAN = "DE02120300000000202051"
EVA = {"name": "Eva Neu", "meter": "AT9", "address": "Weg 9, 4020 Linz", "since": "2024-06-02"}


@pytest.fixture
def office(tmp_path, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    with ExitStack() as stack:
        made = open_office(stack, tmp_path, monkeypatch)
        made.boss = signed_in(made.app, made.portal, Role.STAFF, name="boss")
        yield made


def test_a_script_with_only_a_token_delivers_a_days_readings_and_fetches_an_invoice(office, tmp_path):
    token, day = (
        make_token(office.boss, "readings", "billing"),
        write_readings(tmp_path / "day.csv").read_bytes(),
    )
    with running_portal(office.portal, lambda: 0) as address, requests.Session() as script:
        api, script.headers["Authorization"] = f"{address}/api/v1", f"Bearer {token}"

        def upload(content, **more):
            return script.post(f"{api}/meter-files?name=day.csv", data=content, **more)

        first, again = upload(day).json(), upload(day + b"\n" * 100_000).json()  # longer than a form may be
        assert first["homes"] == 2
        assert first["changed_days"] == [str(FIRST)]
        assert again["changed_days"] == []
        assert upload(iter([day[:100], day[100:]])).json()["homes"] == 2, "a chunked body"
        assert (
            script.post(f"{api}/meter-files?name=day.csv", data=iter([day, b"\n" * (16 << 20)])).status_code
            == 413
        )
        local_day = day.replace(b"+01:00", b"")
        [question] = upload(local_day).json()["fields"]
        assert question["field"] == "time_zone"
        assert question["message"].endswith(f"in the query to {office.town.settings.time_zone} or UTC")
        answered = upload(local_day, params={"time_zone": office.town.settings.time_zone}).json()
        assert (answered["homes"], answered["changed_days"]) == (2, [])
        assert upload(local_day, params={"time_zone": "Mars"}).status_code == 400
        refused = upload(b"no meter file")
        assert refused.status_code == 422
        assert "day.csv" in refused.json()["fields"][0]["message"]
        assert upload(b"0" * (17 << 20)).json()["status"] == 413

        page = script.get(f"{api}/invoices?limit=1").json()
        rest = script.get(f"{api}/invoices?after={page['next_after']}").json()
        found = [(each["number"], each["due_cents"]) for each in page["invoices"] + rest["invoices"]]
        assert found == [(1, 2_600), (2, 1_300)]
        assert rest["next_after"] is None
        stored = office.town.invoices / rest["invoices"][0]["file"]
        assert script.get(f"{api}/invoices/2.pdf").content == stored.read_bytes()
        assert script.get(f"{api}/bookkeeping/2024-05").json() == (
            office.boss.get("/office/bookkeeping.json?month=2024-05").json
        )
        assert len(script.get(f"{api}/bookkeeping/2024-05/invoices.csv").text.splitlines()) > 2
    read = office.boss.get("/office/homes/ann.json").json["last_reading"]
    author = office.boss.get("/office/changes.json").json["changes"][0]["by"]
    assert read == str(FIRST)
    assert author == {"way": "token", "name": "boss", "token": "crm"}


def test_a_customer_gets_its_own_feed_in_price_with_the_permission_for_prices(office):
    change = {"feed_in_cents_per_kwh": "7.5", "shares": "no", "tariff_since": "2024-06-17"}
    clerk = caller(office, make_token(office.boss, "customers"))
    path = f"/customers/{clerk('/customers', 'POST', json=EVA).json['home']}"
    assert clerk(path, "PATCH", json=change).status_code == 422
    api = caller(office, make_token(office.boss, "customers", "prices", label="billing"))
    fields = api(path, "PATCH", json=change).json["fields"]
    assert (fields["feed_in_cents_per_kwh"], fields["shares"]) == ("7.5", "no")
    assert (fields["tariff_since"], fields["tariff_changed_on"]) == ("", "2024-06-17")
    assert api(path, "PATCH", json=fields).json["fields"] == fields
    assert api(path, "PATCH", json={"tariff": "Typo"}).json["fields"][0]["field"] == "tariff"


def test_customers_are_created_once_changed_and_listed_in_pages(office):
    api = caller(office, make_token(office.boss, "customers"))
    created, repeated = (api("/customers", "POST", json=EVA) for _ in range(2))
    home = created.json["home"]
    assert created.status_code == 201
    assert repeated.status_code == 200
    assert repeated.json["home"] == home
    assert created.location == f"/api/v1/customers/{home}"
    assert api("/customers", "POST", json=EVA | {"name": "Somebody Else"}).status_code in (409, 422)
    assert office.portal.records.customers()[home].address == ("Weg 9", "4020 Linz")

    wrong = api(f"/customers/{home}", "PATCH", json={"email": "eva@example.org", "iban": "AT00"})
    assert wrong.status_code == 422
    assert [each["field"] for each in wrong.json["fields"]] == ["iban"]
    assert api(f"/customers/{home}").json["fields"]["email"] == ""
    for _ in range(2):
        changed = api(f"/customers/{home}", "PATCH", json={"email": "eva@example.org"}).json["fields"]
    assert (changed["email"], changed["name"]) == ("eva@example.org", "Eva Neu")
    assert len(office.boss.get(f"/office/changes.json?home={home}").json["changes"]) == 2
    assert api("/customers/nobody", "PATCH", json={"name": "N"}).status_code == 404

    first = api("/customers?limit=2").json
    second = api(f"/customers?after={first['next_after']}").json
    assert [each["home"] for each in first["customers"] + second["customers"]] == ["ann", "bob", home]
    assert first["customers"][0]["fields"]["name"] == CUSTOMERS["ann"].name


def test_an_iban_from_a_token_waits_for_somebody_other_than_the_tokens_maker(office):
    dora = signed_in(office.app, office.portal, Role.STAFF, name="dora")
    api = caller(office, make_token(office.boss, "customers"))
    mandate = {"mandate_reference": "M-2", "mandate_signed_on": "2024-05-01"}
    assert api("/customers/ann", "PATCH", json={"iban": NEW_IBAN} | mandate).json["iban_awaits_approval"]
    form = {"change": dora.get("/office/changes.json").json["unapproved"][0]["number"]}
    assert "your own change" in office.boss.get("/office/changes").text
    assert office.boss.post("/office/changes/approve", data=form).status_code == 422
    assert dora.post("/office/changes/approve", data=form).status_code == 303
    assert not api("/customers/ann").json["iban_awaits_approval"]


def test_a_token_is_hashed_limited_and_ends(office):
    boss, accounts = office.boss, office.portal.accounts
    ida = signed_in(office.app, office.portal, Role.STAFF, name="ida")
    api = caller(office, token := make_token(ida, "billing"))
    assert files_with(office.town.path, token) == []
    assert boss.get("/api/v1/invoices").status_code == 401, "a cookie is no token"
    assert (api("/invoices").status_code, api("/customers", "POST", json=EVA).status_code) == (200, 403)
    for answer, status in (
        (api("/none"), 404),
        (api("/invoices", "PUT"), 405),
        (api("/invoices?limit=0"), 400),
    ):
        assert (answer.status_code, answer.json["status"], answer.json["fields"]) == (status, status, [])
    with patch("time.time", return_value=time.time() + 31 * 86_400):
        assert api("/invoices").status_code == 401
    with patch.dict(vars(office.portal), api_requests=Throttle(most=1, within_s=3_600)):
        assert [api("/invoices").headers.get("Retry-After") for _ in range(2)] == [None, "60"]

    accounts.set_permissions("ida", [Permission.ADMINISTRATION])
    assert api("/invoices").status_code == 403
    more = {"label": "more", "days": "1", "permission": "billing", "password": PASSWORD}
    assert ida.post("/office/tokens", data=more).status_code == 422
    accounts.remove("ida", now_s=0)
    signed_in(office.app, office.portal, Role.STAFF, name="ida")
    assert api("/invoices").status_code == 401, "a new account of the same name does not revive it"

    api = caller(office, make_token(boss, "billing"))
    boss.post(
        "/office/tokens/revoke", data={"token": boss.get("/office/tokens.json").json["tokens"][0]["token_id"]}
    )
    assert api("/invoices").status_code == 401


def test_generated_requests_get_only_the_answers_that_the_description_promises(office, tmp_path):
    token = make_token(office.boss, "customers", "readings", "billing")
    vars(office.portal)["api_requests"] = Throttle(most=10**6, within_s=1)
    # Without known values, nearly every request would end with 404.
    (tmp_path / "schemathesis.toml").write_text(
        '[parameters]\nhome = "ann"\nnumber = 1\nmonth = "2024-05"\ntable = "sums"\n'
    )
    checks = "not_a_server_error,response_schema_conformance,content_type_conformance,ignored_auth"
    with running_portal(office.portal, lambda: 0) as address:
        command = [Path(sys.executable).with_name("schemathesis"), "run", f"{address}/api/v1/openapi.json"]
        command += ["--header", f"Authorization: Bearer {token}", "--checks", checks, "--phases", "fuzzing"]
        command += ["--seed", str(searches.SEED + 1), "--max-examples", str(searches.examples(200))]
        command += ["--request-timeout", "300"]
        command += ["--suppress-health-check", "all"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Tested: 9" in done.stdout


def test_a_token_of_a_single_sign_on_account_ends_when_single_sign_on_is_turned_off(office):
    api, accounts = caller(office, make_token(office.boss, "customers")), office.portal.accounts
    assert office.town.settings.sign_on is None
    assert api("/customers").status_code == 200
    of_provider = replace(accounts.account("boss"), is_local=False)
    with patch.object(type(accounts), "account", return_value=of_provider):
        assert api("/customers").status_code == 401


def test_customers_are_created_at_once_found_and_written_back(office):
    token = make_token(office.boss, "customers")
    api = caller(office, token)

    def create(number):
        customer = EVA | {"name": f"Eva {number}", "meter": f"AT9{number}", "customer_number": f"K-{number}"}
        return caller(office, token)("/customers", "POST", json=customer).status_code

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(create, range(4))) == [201] * 4
    [found] = api("/customers?customer_number=K-2").json["customers"]
    assert api("/customers?meter=at92").json["customers"] == [found]
    assert api("/customers?meter=AT9").json["customers"] == []
    assert api("/customers?meter=").status_code == 400
    fields = found["fields"] | {"email": "eva@example.org"}
    assert api(f"/customers/{found['home']}", "PATCH", json=fields).json["fields"] == fields
    refused = api(f"/customers/{found['home']}", "PATCH", json=fields | {"meter": "AT1"})
    assert [problem["field"] for problem in refused.json["fields"]] == ["meter"]


def test_invoices_have_their_date_customer_number_and_payment_even_without_a_pdf(office):
    api = caller(office, make_token(office.boss, "customers", "billing"))
    api("/customers/ann", "PATCH", json={"customer_number": "K-1"})
    confirmed(office.boss, "statement", file=statement(COLLECTED))
    charge = {"kind": "charge", "text": "Key", "amount": "10", "confirmed": "1"}
    office.boss.post("/office/homes/ann/invoices/charge", data=charge)
    next(office.town.invoices.glob("*/ann-1.pdf")).unlink()
    paid, unpaid = api("/invoices?home=ann").json["invoices"]
    assert not paid["has_pdf"]
    assert paid["issued_on"] == "2024-05-06"
    assert paid["payment"]["state"] == "paid"
    assert unpaid["payment"]["state"] == "open"
    assert api(f"/bookkeeping/{FIRST:%Y-%m}").json["invoices"][-1]["customer_number"] == "K-1"
