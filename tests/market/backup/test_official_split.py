"""A community is restored from a backup that lacks its last run of invoices."""

from datetime import date

import pytest

from market.backup.lost_invoices import resume
from market.backup.taking import back_up
from market.backup.tar_file import BackupError
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.numbering import read_gap
from market.commands.market.backup import _resumed
from tests.market.backup.towns import restored
from tests.market.meter_files.splits.samples import community, point_id
from tests.market.office.official import (
    HEADING,
    INSTALLED_S,
    MEMBERS,
    import_members,
    import_values,
    make_community,
)
from tests.market.office.support import FACTORS, MONTHLY, run
from wattloom import DAY_S

pytestmark = pytest.mark.long

JUNE, JUNE_S = date(2025, 6, 1), INSTALLED_S + 42 * DAY_S
WITHOUT_IBAN = MEMBERS.replace("DE02120300000000202051", "")


def january(path, members=MEMBERS, days=31, changes=()):
    town = make_community(path, changes=[*MONTHLY, *changes])
    import_members(town, members)
    import_values(town, community(date(2025, 1, 1), days, **FACTORS))
    return town


def test_a_month_that_lost_invoices_may_cover_is_not_invoiced_again_however_old(tmp_path):
    old = january(tmp_path / "old")
    file, sent = back_up(old, tmp_path).file, run(old).invoices
    new, _ = restored(file, tmp_path / "new", on=JUNE, last_invoice=len(sent))
    again = run(new, now_s=JUNE_S)
    assert (again.invoices, again.notes[0][:39]) == ([], "2025-01: invoices that were sent are lo")


def test_a_copy_of_the_first_invoices_is_taken_and_its_new_homes_are_named(tmp_path):
    old = january(tmp_path / "old", MEMBERS.replace(MEMBERS.splitlines()[3] + "\n", ""))
    file = back_up(old, tmp_path).file
    import_members(old, f"{HEADING}2;{point_id(2)};Verbrauch;2025-01-01;;;Bernd Huber;Gasse 2;;de\n")
    sent = run(old).invoices
    [bernd] = (each.home for each in read_issued(old.invoices) if each.customer.name == "Bernd Huber")
    new, _ = restored(file, tmp_path / "new", on=JUNE)
    told = list(_resumed(resume(new, len(sent), copy=old.invoices)))
    assert read_gap(new.invoices).unbooked
    again = run(new, now_s=JUNE_S)
    assert again.invoices == []
    assert again.notes == []
    assert read_gap(new.invoices).unbooked == ()
    assert [each for each in told if each.endswith(f"lacks: {bernd}")]


def test_earnings_that_a_lost_invoice_may_have_paid_out_are_named_and_not_paid_again(tmp_path):
    old = january(tmp_path / "old", WITHOUT_IBAN, changes=[("set_off = true", "set_off = false")])
    sent = run(old).invoices
    [kept] = (each for each in read_issued(old.invoices) if each.customer.name == "Emil Bauer")
    import_members(old)  # with Emil's IBAN
    new, outcome = restored(
        back_up(old, tmp_path).file, tmp_path / "new", on=date(2025, 4, 21), last_invoice=len(sent) + 5
    )
    import_values(new, community(date(2025, 4, 1), 30, **FACTORS), now_s=JUNE_S)
    [april] = (each for each in run(new, now_s=JUNE_S).invoices if each.home == kept.home)
    assert april.due_cents == april.asked_cents < 0
    assert outcome.invoices.earnings_cents == {kept.home: kept.payment.credit_cents}


def test_a_credit_that_a_lost_invoice_may_have_set_off_is_named(tmp_path):
    old = january(tmp_path / "old", WITHOUT_IBAN)
    sent = run(old).invoices
    [credit] = (each for each in read_issued(old.invoices) if each.customer.name == "Emil Bauer")
    file = back_up(old, tmp_path).file
    _, outcome = restored(file, tmp_path / "new", on=date(2025, 4, 21), last_invoice=len(sent) + 5)
    assert outcome.invoices.credits_cents == {credit.home: -credit.payment.due_cents}
    [told] = (each for each in _resumed(outcome.invoices) if "may have set it off" in each)
    assert f"{credit.home} {-credit.payment.due_cents / 100:.2f}" in told


def test_a_metering_point_that_the_copy_bills_to_a_new_member_is_not_billed_to_the_old_one(tmp_path):
    without_dora = MEMBERS.replace(MEMBERS.splitlines()[5] + "\n", "").replace("2025-02-09", "")
    old = january(tmp_path / "old", without_dora)
    file, moved = back_up(old, tmp_path).file, MEMBERS.replace("2025-02-", "2025-01-")
    import_members(old, moved)
    sent = run(old).invoices
    new, _ = restored(file, tmp_path / "new", on=JUNE)
    resume(new, len(sent), copy=old.invoices)
    again = run(new, now_s=JUNE_S)
    assert again.invoices == []
    assert min(each.month for each in again.held if "enter that move" in each.reasons[0]) == date(2025, 1, 1)
    import_members(new, moved)
    again = run(new, now_s=JUNE_S)
    assert again.invoices == []
    assert [each for each in again.held if "move" in each.reasons[0]] == []


def test_members_of_the_copy_get_their_names_back_in_any_order_and_a_stranger_gets_none(tmp_path):
    rows = MEMBERS.splitlines(keepends=True)
    bernd, emil = rows[3], rows[6]
    old = january(tmp_path / "old", MEMBERS.replace(bernd, "").replace(emil, ""))
    file = back_up(old, tmp_path).file
    names = {each.name: each.home for each in import_members(old, HEADING + bernd + emil).new}
    sent = run(old).invoices
    new, _ = restored(file, tmp_path / "new", on=JUNE)
    resume(new, len(sent), copy=old.invoices)
    stranger = f"6;{point_id(2)};consumption;2024-01-01;2024-12-31;;Fritz Fremd;Gasse 2;;de\n"
    again = import_members(new, HEADING + stranger + emil.replace("Hof 5", "Hof 6") + bernd).new
    assert {each.name: each.home for each in again} == names | {"Fritz Fremd": "home0006"}
    assert run(new, now_s=JUNE_S).invoices == []

    typed, _ = restored(file, tmp_path / "typed", on=JUNE)
    resume(typed, len(sent), copy=old.invoices)
    own = names["Bernd Huber"]
    swapped = import_members(typed, f"home;{HEADING}{own};{emil}bernd;{bernd}")
    doubts = [each.sentence for each in swapped.warnings if each.column == "home"]
    assert [each.partition(";")[0] for each in doubts] == [
        f"{own} has invoices of another meter or customer",
        f"the invoices of this home are those of {own}",
    ]


def test_a_copy_is_refused_while_a_member_who_was_entered_since_has_another_ones_name(tmp_path):
    rows = MEMBERS.splitlines(keepends=True)
    bernd, emil = rows[3], rows[6]
    old = january(tmp_path / "old", MEMBERS.replace(bernd, "").replace(emil, ""))
    file = back_up(old, tmp_path).file
    import_members(old, HEADING + bernd + emil)
    sent = run(old).invoices
    swapped, _ = restored(file, tmp_path / "swapped", on=JUNE)
    import_members(swapped, HEADING + emil + bernd)
    with pytest.raises(BackupError, match="has other customers' invoices for home0004, home0005"):
        resume(swapped, len(sent), copy=old.invoices)
    assert read_gap(swapped.invoices).held_since_s
    assert not list(swapped.invoices.glob("????-??/*"))
    new, _ = restored(file, tmp_path / "new", on=JUNE)
    import_members(new, HEADING + bernd + emil.replace("Hof 5", "Hof 6"))
    assert resume(new, len(sent), copy=old.invoices).copied == len(sent)
