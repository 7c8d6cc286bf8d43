"""A clerk decides on late corrections in the console or by command; large ones need a second person."""

from contextlib import ExitStack
from datetime import date

import pytest
from msgspec.structs import replace

from market.corrections.amounts.late_amounts import LateAmounts, LateCorrection
from market.service.health.checks import town_checks
from market.users.user_accounts import Role
from tests.market.portal.bank_office import open_office, require_approval, run
from tests.market.portal.conftest import QUICK_HASH
from tests.market.portal.support import signed_in

pytestmark = pytest.mark.long

PAGE = "/office/late-corrections"
APRIL = date(2024, 4, 1)
ANN = LateCorrection(home="ann", month=APRIL, days=(APRIL,), amounts=LateAmounts(3_600, 720))
BOB = replace(ANN, home="bob", amounts=LateAmounts(-500, -100))


@pytest.fixture
def office(tmp_path, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    with ExitStack() as stack:
        made = open_office(stack, tmp_path, monkeypatch)
        require_approval(made.town, above=20)
        with made.portal.records.transaction() as transaction:
            transaction.put_late_corrections([ANN, BOB])
        made.carl = signed_in(made.app, made.portal, Role.STAFF, name="carl")
        yield made


def states(office):
    return {home: each.state for home, each in office.portal.records.late_corrections(APRIL).items()}


def warnings(office):
    return [each.sentence for each in town_checks(office.town) if each.name == "late_corrections"]


def test_a_colleague_approves_the_amounts_that_the_page_has_shown(office):
    carl = office.carl
    assert "43.20" in carl.get(PAGE).text
    assert PAGE in carl.get("/office/invoices").text
    assert "ann, 2024-04: a late correction of 43.20 waits" in warnings(office)[0]
    form = {"decision": "confirmed", "digest": carl.get(f"{PAGE}.json").json["digest"]}
    assert carl.post(PAGE, data=form | {"home": "bob"}).status_code == 422
    request = carl.post(PAGE, data=form).location
    assert carl.post(request, data={"decision": "approved"}).status_code == 409
    assert states(office) == {"ann": "waiting", "bob": "waiting"}

    dora = signed_in(office.app, office.portal, Role.STAFF, name="dora")
    assert "43.20" in dora.get(request).text
    assert dora.post(request, data={"decision": "approved"}).status_code == 303
    assert states(office) == {"ann": "confirmed", "bob": "confirmed"}
    assert warnings(office) == []
    assert "amount confirmed" in dora.get("/office/changes").text


def test_the_command_settles_a_small_amount_alone_and_a_large_one_only_with_approval(office):
    assert "43.20" in run(office, "late-corrections").output
    assert run(office, "late-corrections", "nobody", "--confirm").exit_code != 0
    assert run(office, "late-corrections", "ann", "--settled").exit_code != 0
    assert run(office, "late-corrections", "bob", "--settled").exit_code == 0
    assert states(office) == {"ann": "waiting", "bob": "done"}
    assert office.portal.records.late_corrections(APRIL)["bob"].settled == BOB.amounts
