"""Refunds, write-offs and credits above a market's limit wait for a second person; on a real ledger."""

from contextlib import ExitStack

import msgspec
import pytest

from market.billing.invoicing.documents import read_issued
from market.office.approval_requests.store import waiting_requests
from market.office.approvals.service import ApprovalRefused, ApprovalService
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from market.users.permissions import Permission
from market.users.user_accounts import Role
from tests.market.billing.bank.office import CUSTOMERS
from tests.market.portal.bank_office import (
    COLLECTED,
    NOW_S,
    RETURNED,
    confirmed,
    open_office,
    overpay,
    require_approval,
    run,
    upload,
)
from tests.market.portal.colleagues import confirm_colleague, invited
from tests.market.portal.conftest import QUICK_HASH
from tests.market.portal.support import signed_in
from tests.market.service.town import FIRST

pytestmark = pytest.mark.long

APPROVE, REJECT = {"decision": "approved"}, {"decision": "rejected"}
CREDIT = {"kind": "credit", "text": "Goodwill <b>", "amount": "20", "vat": "0", "confirmed": "1"}


@pytest.fixture
def office(tmp_path, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    with ExitStack() as stack:
        made = open_office(stack, tmp_path, monkeypatch)
        require_approval(made.town, above=20)
        made.carl, made.dora = (
            signed_in(made.app, made.portal, Role.STAFF, name=n) for n in ("carl", "dora")
        )
        yield made


def refunds(office):
    return sorted(each.name for each in (office.town.invoices / "bank").glob("refund-*.xml"))


def test_a_refund_is_written_only_by_a_colleagues_approval_of_what_was_previewed(office):
    carl, dora, records = office.carl, office.dora, office.portal.records
    overpay(carl, 5_000, dora)
    form = {"invoice": "1", "confirmed": "1"}
    assert carl.get("/console.json").json["waiting"]["refunds_due"] == 1
    page = carl.post("/office/bank/refund", data=form).location
    assert "refunds_due" not in carl.get("/console.json").json["waiting"]
    bank = carl.get("/office/bank").text
    assert (">Waits for approval<" in bank, ">Refund due<" in bank) == (True, False)
    assert carl.post("/office/bank/refund", data=form).location == page, "a second click asks only once"
    assert "A colleague must approve" in carl.get(page).text
    assert carl.post(page, data=APPROVE).status_code == 409
    assert refunds(office) == []
    bea = signed_in(office.app, office.portal, Role.STAFF, name="bea", permissions=[Permission.BILLING])
    assert (bea.post(page, data=APPROVE).status_code, bea.get("/office/approvals.json").json) == (
        403,
        {"requests": [], "colleagues": []},
    )
    [request] = waiting_requests(records)
    by_token = ChangeAuthor(ChangeWay.TOKEN, "dora", "script")
    with pytest.raises(ApprovalRefused):
        ApprovalService(office.town, records, office.portal.ledger, FIRST, NOW_S, by_token).approve(request)

    ann = CUSTOMERS["ann"]
    records.put_households((), customers={"ann": msgspec.structs.replace(ann, iban=CUSTOMERS["bob"].iban)})
    assert "have changed since this request" in dora.get(page).text
    assert dora.post(page, data=APPROVE).status_code == 409
    assert refunds(office) == []
    records.put_households((), customers={"ann": ann})

    [line] = dora.get(f"{page}.json").json["preview"]["lines"]
    assert (line["cents"], line["iban"].replace(" ", "")) == (-5_000, ann.iban.replace(" ", ""))
    assert dora.post(page, data=APPROVE).status_code == 303
    assert b">50.00</InstdAmt>" in dora.get("/office/bank-files/refund-1.xml").data
    assert dora.post(page, data=APPROVE).status_code == 404
    assert refunds(office) == ["refund-1.xml"]
    newest = dora.get("/office/changes.json").json["changes"][:3]
    assert [(each["subject"], each["by"]["name"]) for each in newest] == [
        ("bank", "dora"),
        ("decision", "dora"),
        ("request", "carl"),
    ]
    assert "Request decided" in dora.get("/office/changes").text


def test_a_debt_above_the_limit_is_neither_written_off_nor_marked_as_paid_by_one_person(office):
    carl, dora = office.carl, office.dora
    confirmed(carl, "statement", file=upload(COLLECTED, RETURNED))

    def open_cents():
        return carl.get("/office/homes/ann.json").json["open_cents"]

    form = {"invoice": "1", "note": "insolvent", "confirmed": "1"}
    marked, waived = (carl.post(f"/office/bank/{e}", data=form).location for e in ("mark-paid", "write-off"))
    by_command = run(office, "write-off", 1, "--note", "gone", "--write")
    assert by_command.exit_code == 2
    assert "a second person must approve" in by_command.output
    assert [each.cents for each in waiting_requests(office.portal.records)] == [2_600] * 3
    assert open_cents() == 2_600
    number = waiting_requests(office.portal.records)[-1].number
    assert "write-off" in run(office, "approvals").output
    assert "your own request" in run(office, "approvals", number, "--approve").output
    assert run(office, "approvals", number, "--reject").exit_code == 0

    assert run(office, "approvals", waived.rpartition("/")[2], "--approve").exit_code == 0
    assert open_cents() == 0
    assert dora.post(marked, data=APPROVE).status_code == 409
    assert dora.post(marked, data=REJECT).status_code == 303
    assert waiting_requests(office.portal.records) == []


def test_credits_up_to_the_limit_and_charges_need_no_approval(office):
    carl, dora, forms = office.carl, office.dora, "/office/homes/ann/invoices"

    def written():
        return [each.asked_cents for each in read_issued(office.town.invoices)][2:]

    carl.post(f"{forms}/charge", data=CREDIT)
    carl.post(f"{forms}/charge", data=CREDIT | {"kind": "charge", "amount": "90"})
    credit = carl.post(f"{forms}/charge", data=CREDIT | {"amount": "20.01"}).location
    cancellation = carl.post(f"{forms}/cancel", data={"invoice": "4", "confirmed": "1"}).location
    assert written() == [-2_000, 9_000]
    assert "Goodwill &lt;b&gt;" in dora.get(credit).text
    assert [dora.post(each, data=APPROVE).status_code for each in (cancellation, credit)] == [303, 303]
    assert written() == [-2_000, 9_000, -9_000, -2_001]


def test_a_clerk_cannot_approve_with_or_for_an_account_that_they_have_invited(office):
    carl, dora = office.carl, office.dora
    overpay(carl, 5_000, dora)
    puppet = invited(office.app, carl, "paul")
    form = {"invoice": "1", "confirmed": "1"}
    own = carl.post("/office/bank/refund", data=form).location
    assert puppet.post(own, data=APPROVE).status_code == 403
    assert carl.post(own, data=REJECT).status_code == 303

    page = puppet.post("/office/bank/refund", data=form).location
    assert carl.post(page, data=APPROVE).status_code == 409
    assert dora.post(page, data=APPROVE).status_code == 303
    assert refunds(office) == [], "the request of an unconfirmed account is no first approval"

    assert office.portal.accounts.account("paul").unconfirmed_inviter == "carl"
    assert confirm_colleague(dora).status_code == 303
    assert carl.post(page, data=APPROVE).status_code == 303
    assert len(refunds(office)) == 1
