# ruff: noqa: F811 - fixtures of other files

import re
from unittest.mock import Mock

import pytest

from identity.credentials import SigningKey
from market.portal.home import custody
from market.storage.key_faults import noted_homes
from market.users.user_accounts import Role
from network.client import CommitUnknown, NotSubmitted
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.key_forms import KNOWN, LIMITS, confirm, keys, revoke, take_over, town  # noqa: F401 - fixtures
from tests.market.portal.order_forms import form, own, portal  # noqa: F401 - fixtures


@pytest.fixture
def home(sign_in):
    return sign_in("home0002")


@pytest.fixture
def order(form):
    return form


def test_the_ledger_holds_an_agent_to_the_limits_that_its_home_sets(home, order):
    for wrong in ({"limit_kwh": "0"}, {"highest": "1e300"}, {"lowest": "cheap"}):
        assert "Give the" in home.post("/home/keys/limits", data=LIMITS | wrong).text
    assert confirm(home, "/home/keys/limits", LIMITS).status_code == 403
    confirm(home, "/home/keys/limits", LIMITS, **KNOWN)
    assert "for at most 10 ct/kWh" in home.get("/home/keys").text
    assert "This price is beyond" in confirm(home, "/market/orders", order).text


def test_the_form_takes_an_agents_limits_in_cents(home):
    confirm(home, "/home/keys/limits", {"limit_kwh": "2", "highest_ct": "12,75", "lowest_ct": "5"}, **KNOWN)
    mandate = keys(home)["agents"][0]["mandate"]
    assert (mandate["highest_nano_per_wh"], mandate["lowest_nano_per_wh"]) == (127_500, 50_000)
    assert re.search(r'name="highest_ct"[^>]* value="12.75"', home.get("/home/keys").text)


@pytest.mark.parametrize("keeper", ["utility", "browser"])
def test_a_revoked_agent_places_no_order_and_the_home_withdraws_its_last(home, order, keeper):
    how = KNOWN if keeper == "utility" else {"key": take_over(home)}
    assert confirm(home, "/market/orders", order).status_code == 303
    revoke(home, **how)
    assert (keys(home)["keeper"], keys(home)["agents"]) == (keeper, [])
    assert "key is revoked" in confirm(home, "/market/orders", order).text
    confirm(
        home, "/market/orders/withdraw", {"slot": order["slot"], "order": own(home)[0]["order_id"]}, **how
    )
    assert own(home) == []
    confirm(home, "/home/keys/limits", LIMITS | {"highest": "1"}, **how)
    assert confirm(home, "/market/orders", order).status_code == 303


def test_with_the_key_in_a_browser_only_its_signature_of_the_same_limits_counts(home):
    key = take_over(home)
    before = keys(home)
    for how in (
        KNOWN,
        {"signature": "ff" * 99},
        {"key": SigningKey.generate()},
        {"key": key, "highest": "9"},
    ):
        assert "has not signed this" in confirm(home, "/home/keys/limits", LIMITS, **how).text
    assert keys(home) == before


def test_a_key_is_taken_over_only_with_the_password_and_its_signature(home):
    offer = {"public_key": SigningKey.generate().public_key.spki.hex()}
    assert home.post("/home/keys/take", data=offer).status_code == 403
    assert "cannot keep a key" in home.post("/home/keys/take", data=KNOWN).text
    assert confirm(home, "/home/keys/take", offer | KNOWN, key=SigningKey.generate()).status_code == 422
    assert keys(home)["keeper"] == "utility"


@pytest.mark.parametrize("is_revoked", [False, True])
def test_a_lost_key_is_handed_back_and_the_agent_stays_as_it_was(home, order, is_revoked):
    if is_revoked:
        revoke(home, **KNOWN)
    take_over(home)
    lost = keys(home)["client_id"]
    assert home.post("/home/keys/hand-back").status_code == 403
    home.post("/home/keys/hand-back", data=KNOWN)
    assert keys(home)["keeper"] == "utility"
    assert home.post("/home/keys/take", data={"confirmed": "1", "key": lost}).status_code == 404
    assert confirm(home, "/market/orders", order).status_code == (422 if is_revoked else 303)


def test_a_lost_key_stays_out_if_the_ledger_took_the_hand_back_too_late(home, monkeypatch):
    key, submit = take_over(home), custody.submit
    lost = keys(home)["client_id"]

    def answer_late(call, signer):
        submit(call, signer)
        if call.function == "registry:replace_client":
            raise CommitUnknown("no answer in time", tx_id="00", raw=b"", valid_until_s=0)

    with monkeypatch.context() as halted:
        halted.setattr(custody, "submit", answer_late)
        assert "not known yet" in home.post("/home/keys/hand-back", data=KNOWN).text
    assert keys(home)["keeper"] == "utility"
    monkeypatch.setattr("market.portal.signing.signed_by_browser", lambda *_: key)  # it can sign anything
    home.post("/home/keys/take", data={"confirmed": "1", "key": lost})
    assert keys(home)["keeper"] == "utility"


def test_a_hand_back_that_broke_off_can_be_repeated(home, monkeypatch):
    take_over(home)
    with monkeypatch.context() as away:
        away.setattr(custody, "bind", Mock(side_effect=NotSubmitted("no gateway answers")))
        home.post("/home/keys/hand-back", data=KNOWN)
    assert keys(home)["keeper"] == "browser"
    home.post("/home/keys/hand-back", data=KNOWN)
    assert keys(home)["keeper"] == "utility"


def test_a_certificate_that_another_request_has_cleared_stops_no_take_over(home, town, monkeypatch):
    listed = custody._certificates
    monkeypatch.setattr(custody, "_certificates", lambda *args: [*listed(*args), town.keys / "gone.der"])
    take_over(home)
    assert home.post("/home/keys/hand-back", data={"password": PASSWORD}).status_code == 303


def test_neither_guests_nor_neighbours_revoke_a_key(sign_in):
    guest = sign_in("home0002", Role.GUEST)
    asked = KNOWN | {"key": keys(guest)["agents"][0]["client_id"]}
    assert guest.post("/home/keys/revoke", data=asked).status_code == 403
    assert sign_in("home0001").post("/home/keys/revoke", data=asked).status_code == 404


def test_the_ledgers_refusal_is_a_sentence_in_the_familys_language(home, order):
    home.environ_base["HTTP_ACCEPT_LANGUAGE"] = "de"
    answers = (confirm(home, "/market/orders", order | {"energy_kwh": "0,1"}) for _ in range(40))
    refused = next(each for each in answers if each.status_code != 303)
    assert "Ihr Zuhause hat für diese Zeit zu viele Aufträge." in refused.text


@pytest.mark.parametrize("file", ["client.key", "agent.key"])
def test_a_damaged_key_fails_no_page_with_a_traceback_and_the_checks_name_the_home(app, town, home, file):
    (town.keys / "home0002" / file).write_text("damaged")
    pages = [each.rule for each in app.url_map.iter_rules() if "GET" in each.methods and not each.arguments]
    answers = {path: home.get(path, buffered=True) for path in pages if path.startswith(("/home", "/market"))}
    answers["revoke"] = home.post("/home/keys/revoke", data={"key": "00"})
    assert [path for path, each in answers.items() if each.status_code == 500 or file in each.text] == []
    assert (answers["/home/keys"].status_code, answers["/home/keys.json"].status_code) == (503, 503)
    assert "tell your utility" in answers["/home/keys"].text
    assert noted_homes(town) == {"home0002"}
