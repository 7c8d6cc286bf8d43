"""Payouts to a new IBAN wait for a second person."""

from contextlib import closing
from datetime import date

import pytest
from msgspec import structs

from market.billing.bank.payment_orders import read_orders
from market.billing.bills.key import BillingError
from market.office.bank import bank_files
from market.office.bank.service import BankService
from market.office.customers import second_person
from market.office.customers.lookup import customers_of
from market.office.homes.importing import import_homes, one_row
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from market.storage.settings import AccountsSettings
from market.users.user_accounts import Accounts, Role
from tests.market.backup.towns import june_town, live
from tests.market.portal.changes.conftest import NEW, OLD, PAGE, THIRD, change, edit, logged
from tests.market.portal.conftest import PASSWORD, QUICK_HASH
from tests.market.portal.customer_forms import confirm
from tests.market.service.duties.invoiced_month import DAYS, invoices_of
from tests.market.service.town import opened
from tests.releases.shell import ask, run


def test_a_new_iban_waits_for_somebody_else_once_there_are_two_staff_accounts(staff, portal, town):
    def unapproved(market=town):
        return customers_of(market, portal.records).unapproved

    carl = staff("carl")
    change(carl, "ann", iban=THIRD)
    assert unapproved() == {}
    dora = staff("dora")
    change(carl, "ann", iban=NEW)
    edit(town, "customers.yaml", "[Weg 2]", f"[Weg 2], iban: {OLD}")
    assert unapproved() == {"ann": [NEW], "bob": [OLD]}  # Bob's before it is logged
    assert "wait until a second person" in carl.get("/office/homes/ann").text
    anns, bobs = (each["number"] for each in carl.get(f"{PAGE}.json").json["unapproved"])
    refused = carl.post(f"{PAGE}/approve", data={"change": [anns, bobs]}, headers={"Accept-Language": "de"})
    assert refused.status_code == 422
    assert "ist Ihre eigene" in refused.text
    change(carl, "ann", iban=OLD)  # while Dora looks at the other one
    assert dora.post(f"{PAGE}/approve", data={"change": anns}).status_code == 303
    assert unapproved() == {"ann": [OLD], "bob": [OLD]}
    assert logged(ask("market changes", town.path, "--approve", str(bobs)))[-2:] == [
        ("portal", "dora", "approval", "ann", [("iban", "", NEW)]),
        ("command", "olga", "approval", "bob", [("iban", "", OLD)]),
    ]
    assert unapproved() == {"ann": [OLD]}
    assert confirm(dora, dora.get(PAGE), all="1").status_code == 405  # the log itself takes no form
    assert dora.post(f"{PAGE}/approve", data={"offered": bobs + 1, "all": "1"}).status_code == 303
    assert unapproved() == {}


def test_a_renamed_customer_does_not_pass_for_another_before_the_second_person(staff):
    carl, dora = staff("carl"), staff("dora")
    change(carl, "ann", name="Bob Maier")
    change(carl, "ann", iban=NEW)
    card = dora.get(PAGE).text.partition('id="unapproved"')[2].partition("</form>")[0]
    assert "Bob Maier</a> (ann)" in card
    assert "Ann Huber" in card


def test_an_iban_waits_if_the_staff_cannot_be_counted(town, tmp_path):
    (tmp_path / "damaged.db").write_text("no database, and long enough to be looked at" * 9)
    assert not second_person.is_needed(town)
    databases = structs.replace(town.settings.databases, accounts=f"sqlite:///{tmp_path / 'damaged.db'}")
    town.settings = structs.replace(town.settings, databases=databases)
    assert second_person.is_needed(town)


@pytest.mark.long
async def test_no_bank_file_pays_to_a_new_iban_before_its_approval(tmp_path, monkeypatch):
    monkeypatch.setattr("market.users.user_accounts.generate_password_hash", QUICK_HASH)
    town, july = june_town(tmp_path / "town"), date(2024, 7, 5)
    carl, dora = (ChangeAuthor(ChangeWay.PORTAL, name) for name in ("carl", "dora"))
    with closing(Accounts(town.accounts_url)) as accounts:
        for each in (carl, dora):
            accounts.accept(accounts.invite(Role.STAFF, "", now_s=0), each.name, PASSWORD, now_s=0)

    def payouts():
        return [each.iban for each in read_orders(town.invoices) if each.cents < 0]

    async with opened(town) as market:
        records, bank = market.records, market.member("bank")

        def enter(home, iban):
            import_homes(
                town, records, one_row(home, {"iban": iban}), today=july, now_s=0, apply=True, by=carl
            )

        await live(market, DAYS)
        enter("ann", OLD)
        enter("bob", NEW)
        await invoices_of(market, july)
        assert [each.iban for each in read_orders(town.invoices)] == [OLD]  # Ann's debit does not wait
        [waiting] = bank_files.state_of(town, records, july).waiting
        assert (waiting.home, waiting.faults[0][0]) == ("bob", "iban.new")
        with pytest.raises(BillingError, match="not held since"):
            bank_files.release(town, [waiting.number])
        with pytest.raises(BillingError, match="waits for its first bank file"):
            await BankService(town, records, bank, july).order(
                [waiting.number], is_debit=False, anyway=True, write=True
            )
        assert await bank_files.write_ready(town, records, bank, july) == []
        assert payouts() == []
        second_person.approve(records, [2], dora)
        [name] = await bank_files.write_ready(town, records, bank, july)
        assert payouts() == [NEW]
        enter("bob", THIRD)  # nor does writing the file again get round it
        await bank_files.renew(town, records, bank, name, july, write=True)
        assert payouts() == []


def test_the_limit_begins_with_the_second_staff_account_whatever_its_permissions(town, portal, staff):
    staff("carl")
    assert second_person.approval_limit_cents(town) is None
    staff("dora")
    portal.accounts.set_permissions("dora", [])
    assert second_person.approval_limit_cents(town) == 50_000
    run("market remove-user", town.path, "dora")
    assert second_person.approval_limit_cents(town) is None


@pytest.mark.parametrize("names", [[], ["carl", "dora"]])
def test_a_stated_limit_applies_with_any_number_of_accounts(town, staff, names):
    for name in names:
        staff(name)
    town.settings = structs.replace(town.settings, accounts=AccountsSettings(approval_above=2_000))
    assert second_person.approval_limit_cents(town) == 200_000
