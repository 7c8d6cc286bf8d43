"""A family sees and changes its own postal address, e-mail address and bank account."""

import re
from urllib.parse import parse_qs, urlsplit

import pytest

from market.office.changes.change_notices import send_notices
from market.office.customers.lookup import customer_of, customers_of
from market.users.user_accounts import Role
from tests.market.portal.changes.conftest import NEW, OLD, THIRD, edit
from tests.market.portal.conftest import PASSWORD
from tests.market.portal.mail_server import mail_server

PAGE = "/account/details"
KNOWN = {"password": PASSWORD}
BANK = {"iban": "at61 1904 3002 3457 3201", "mandate": "1"} | KNOWN


@pytest.fixture
def ann(town, sign_in):
    """A resident who pays by direct debit."""
    edit(town, "customers.yaml", "contact:", "creditor_id: AT61ZZZ01234567890, contact:")
    mandate = "mandate: {reference: M-1, signed_on: 2020-01-01}, bic: COBADEFFXXX"
    edit(town, "customers.yaml", "language: de", f"language: de, {mandate}")
    return sign_in("ann")


def stored(portal, home="ann"):
    return customer_of(portal.town, portal.records, home)


def alert(answer):
    assert answer.status_code == 422
    return re.search('role="alert">(.*?)</p>', answer.text)[1]


def decide(clerk, decision):
    [request] = clerk.get("/office/approvals.json").json["requests"]
    return clerk.post(f"/office/approvals/{request['number']}", data={"decision": decision})


def code_of(link):
    return {"code": parse_qs(urlsplit(link).query)["code"][0]}


def test_a_resident_sees_the_details_and_whom_to_ask(ann):
    assert PAGE in ann.get("/account").text
    page = ann.get(PAGE).text
    for text in ("Ann Huber", "Weg 1", "ann@example.org", "DE89 3704 0044 0532 0130 00", "M-1", "call 555"):
        assert text in page
    assert "Bob" not in page
    assert "To change it, ask Town Power." in page


def test_a_guest_sees_and_changes_nothing(ann, sign_in):
    guest = sign_in("ann", Role.GUEST)
    assert PAGE not in guest.get("/account").text
    assert guest.get(PAGE).status_code == 403
    assert guest.get(f"{PAGE}.json").status_code == 403
    assert guest.post(f"{PAGE}/bank", data=BANK).status_code == 403


@pytest.mark.parametrize(("path", "form"), [("address", {"address": "Elsewhere 1"}), ("bank", BANK)])
def test_a_change_needs_the_password(ann, portal, path, form):
    assert ann.post(f"{PAGE}/{path}", data=form | {"password": "a guess"}).status_code == 403
    assert stored(portal).address == ("Weg 1",)
    assert ann.get(f"{PAGE}.json").json["requested_iban"] == ""


def test_a_new_postal_address_counts_at_once_and_changes_nothing_else(ann, portal, staff):
    form = {"address": "Hof 2, Stiege 3\r\n1010 Wien", "name": "Mallory", "iban": NEW, "home": "bob"}
    assert ann.post(f"{PAGE}/address", data=form | KNOWN).status_code == 303
    assert stored(portal).address == ("Hof 2, Stiege 3", "1010 Wien")
    assert (stored(portal).name, stored(portal).iban) == ("Ann Huber", OLD)
    assert stored(portal, "bob").address == ("Weg 2",)
    assert "by a resident, in the portal" in staff("bea").get("/office/changes").text
    assert "Give the street" in alert(ann.post(f"{PAGE}/address", data={"address": " "} | KNOWN))


def test_a_new_email_address_counts_only_after_its_link_is_used_by_the_same_account(
    ann, sign_in, portal, tmp_path
):
    with mail_server(portal.town, tmp_path) as inbox:
        assert ann.post(f"{PAGE}/email", data={"email": "new@example.org"} | KNOWN).status_code == 303
        assert inbox[-1]["To"] == "new@example.org"
        link = inbox.link()
        assert "no e-mail address" in alert(ann.post(f"{PAGE}/email", data={"email": "new"} | KNOWN))
    assert "new@example.org" in ann.get(link).text
    assert "another account" in alert(sign_in("bob").post(f"{PAGE}/email/confirm", data=code_of(link)))
    assert stored(portal).email == "ann@example.org"
    assert ann.post(f"{PAGE}/email/confirm", data=code_of(link)).status_code == 303
    assert stored(portal).email == "new@example.org"
    assert "This link is used" in ann.get(link).text


def test_a_used_link_stays_used_after_the_address_is_changed_back(ann, portal, tmp_path):
    links = []
    with mail_server(portal.town, tmp_path) as inbox:
        for address in ("new@example.org", "ann@example.org"):
            ann.post(f"{PAGE}/email", data={"email": address} | KNOWN)
            links.append(inbox.link())
            assert ann.post(f"{PAGE}/email/confirm", data=code_of(links[-1])).status_code == 303
    assert "This link is used" in ann.get(links[0]).text
    assert "This link is used" in alert(ann.post(f"{PAGE}/email/confirm", data=code_of(links[0])))
    assert stored(portal).email == "ann@example.org"


def test_a_link_ends_after_a_day(ann, portal, tmp_path, monkeypatch):
    with mail_server(portal.town, tmp_path) as inbox:
        ann.post(f"{PAGE}/email", data={"email": "new@example.org"} | KNOWN)
    monkeypatch.setattr("market.portal.people.details.CONFIRM_WITHIN_S", -1)
    assert "too old" in alert(ann.post(f"{PAGE}/email/confirm", data=code_of(inbox.link())))


def test_a_new_iban_counts_after_approval_with_a_new_mandate_and_is_told_to_the_old_address(
    ann, portal, staff, tmp_path
):
    bea = staff("bea")
    with mail_server(portal.town, tmp_path) as inbox:
        ann.post(f"{PAGE}/email", data={"email": "thief@example.org"} | KNOWN)
        ann.post(f"{PAGE}/email/confirm", data=code_of(inbox.link()))
        assert [ann.post(f"{PAGE}/bank", data=BANK).status_code for _ in range(2)] == [303, 303]
        assert stored(portal).iban == OLD
        assert stored(portal).mandate.reference == "M-1"
        assert "AT61 1904 3002 3457 3201 counts once Town Power has approved it" in ann.get(PAGE).text
        assert "/office/approvals" in bea.get("/office/changes").text
        assert "A resident" in bea.get("/office/approvals").text
        [request] = bea.get("/office/approvals.json").json["requests"]
        review = bea.get(f"/office/approvals/{request['number']}").text
        assert f"<del>{OLD}</del> → <ins>{NEW}</ins>" in review
        assert decide(bea, "approved").status_code == 303
        send_notices(portal.town, portal.records, now_s=0)
    customer = stored(portal)
    assert (customer.iban, customer.bic) == (NEW, "")
    assert customer.mandate.reference.startswith("P-")
    assert customer.mandate.signed_on == portal.today()
    assert {each["To"] for each in inbox} == {"ann@example.org", "thief@example.org"}
    assert all("3201" in each.get_content() for each in inbox)
    assert ann.get(f"{PAGE}.json").json["requested_iban"] == ""


def test_a_clerk_who_poses_as_the_family_cannot_release_payouts_alone(ann, portal, staff):
    bea, _ = staff("bea"), staff("carl")
    ann.post(f"{PAGE}/bank", data=BANK)
    decide(bea, "approved")
    assert customers_of(portal.town, portal.records).unapproved == {"ann": [NEW]}
    [change] = bea.get("/office/changes.json").json["unapproved"]
    assert "is your own" in bea.post("/office/changes/approve", data={"change": change["number"]}).text


def test_a_rejected_or_withdrawn_iban_changes_nothing(ann, sign_in, portal, staff):
    bea = staff("bea")
    ann.post(f"{PAGE}/bank", data=BANK)
    sign_in("bob").post(f"{PAGE}/bank/withdraw")
    assert decide(bea, "rejected").status_code == 303
    ann.post(f"{PAGE}/bank", data=BANK | {"iban": THIRD})
    ann.post(f"{PAGE}/bank/withdraw")
    assert bea.get("/office/approvals.json").json["requests"] == []
    assert stored(portal).iban == OLD


def test_a_request_is_outdated_once_a_clerk_has_entered_another_iban(ann, town, portal, staff):
    ann.post(f"{PAGE}/bank", data=BANK)
    edit(town, "customers.yaml", OLD, THIRD)
    assert decide(staff("bea"), "approved").status_code == 409
    assert stored(portal).iban == THIRD


@pytest.mark.parametrize(
    ("form", "sentence"),
    [
        ({"iban": NEW}, "Tick the new mandate"),
        ({"iban": "AT61 1904 3002 3457 3202", "mandate": "1"}, "is no valid IBAN"),
        ({"iban": OLD, "mandate": "1"}, "Give the IBAN of your new account"),
        ({"iban": "", "mandate": "1"}, "IBAN"),
    ],
)
def test_a_bank_account_that_cannot_be_used_is_refused(ann, form, sentence):
    assert sentence in alert(ann.post(f"{PAGE}/bank", data=form | KNOWN))
    assert ann.get(f"{PAGE}.json").json["requested_iban"] == ""


def test_a_mistake_in_the_file_of_customers_is_not_quoted_to_a_family(ann, town):
    edit(town, "customers.yaml", "name: Bob Maier", "nome: Bob Maier")
    answer = ann.get(PAGE)
    assert answer.status_code == 503
    assert "nome" not in answer.text
