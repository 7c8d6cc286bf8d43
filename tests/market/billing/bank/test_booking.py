"""Statements on invoices and ledger; `office.py` has the table of amounts."""

from datetime import date

import pytest
from msgspec.structs import replace

from market.billing.bank import duplicates
from market.billing.bank.booking import plan_assignment, plan_setting_aside, plan_settlement
from market.billing.bank.duplicates import Repeats
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.bank.journal import Journal, JournalStep, Movement, MovementSource, Summary, read_journal
from market.billing.bank.open_books import open_cents
from market.billing.bills.key import BillingError
from tests.market.billing.bank.office import ACCOUNTS, TODAY, collected, issue, returned
from tests.market.billing.bank.statements import detail, document, entry, transfer

TOM = {"name": "MUELLER, TOM DR."}


async def test_a_month_that_is_paid_leaves_nothing_open_and_no_debt(office):
    assert open_cents(office.folder) == {"ann": 2_600, "bob": 1_300, "sun": 0, "tom": 5_200, "una": 240}
    paid_out = entry(-1_700, detail(ref="invoice-3"))
    await office.book(collected(), paid_out, transfer(5_200, "Invoice 4"))
    assert [office.standing(number) for number in range(1, 6)] == [("paid", 0, 0)] * 5


async def test_a_preview_tells_what_booking_does_and_changes_nothing(office):
    files = [("file", document(collected(), returned()))]
    before = sorted(office.folder.rglob("*")), office.market.ledger.height
    preview = await office.desk().statement(files, book=False)
    assert (sorted(office.folder.rglob("*")), office.market.ledger.height) == before
    booked = await office.desk().statement(files, book=True)
    assert preview.lines == booked.lines
    assert preview.items == booked.items
    assert len(booked.lines) == 4


async def test_a_file_of_equal_amounts_is_not_compared_with_itself(office, monkeypatch):
    compared = []
    monkeypatch.setattr(Repeats, "_is_entry_of", lambda *pair: compared.append(pair))
    await office.book(*[entry(100)] * 10, *[transfer(200, "Rent", **TOM)] * 10)
    assert compared == []


@pytest.mark.parametrize("source", [MovementSource.STATEMENT, MovementSource.NOTIFICATION])
def test_equal_instalments_are_compared_only_with_those_of_their_payer(source, monkeypatch):
    def instalments(kind, prefix):
        paid = Movement(source=kind, day=date(2024, 7, 5), cents=5_000, entry_cents=5_000, text=prefix)
        return [replace(paid, movement_id=f"{prefix}{payer}", iban=f"AT{payer}") for payer in range(20)]

    compared, repeats = [], Repeats(Journal([]))
    for each in instalments(source, "old"):
        repeats.add(each)
    for name in ("_are_same", "_may_be_same"):
        monkeypatch.setattr(duplicates, name, lambda one, other: compared.append(one.iban == other.iban))
    overlap = repeats.overlap(new := instalments(MovementSource.STATEMENT, "new"))
    for each in new:
        assert not any((repeats.pair(each), repeats.lookalikes(each), overlap.take_lookalike(each)))
    assert compared == [True] * 20


async def test_a_batch_without_details_is_known_by_its_id_if_the_sum_is_ours(office):
    batch = office.order("invoice-1").batch_id
    assert [each.doubt for each in (await office.book(entry(3_900, batch=batch))).lines] == ["other-amount"]
    await office.book(entry(4_140, batch=batch))
    assert [office.standing(number) for number in (1, 2, 5)] == [("paid", 0, 0)] * 3


@pytest.mark.parametrize("kinds", [(53, 54, 53, 54), (54, 53, 54, 53)])
@pytest.mark.parametrize("refs", [{53: "", 54: ""}, {53: "A", 54: "A"}, {53: "A", 54: "B"}])
async def test_a_movement_counts_once_and_two_equal_payments_twice(office, kinds, refs):
    for kind in kinds:
        twice = (transfer(1_300, "Invoice 4", bank_ref=refs[kind] and refs[kind] + n, **TOM) for n in "12")
        await office.book(collected(bank_ref=refs[kind]), *twice, kind=kind, version=2 if kind == 54 else 8)
    assert (office.standing(1), office.standing(4)) == (("paid", 0, 0), ("part-paid", 2_600, -2_000))


async def test_equal_payments_in_two_notifications_are_the_two_of_the_statement(office):
    paid = transfer(1_300, "Invoice 4", **TOM)
    for name in ("N-1", "N-2"):
        await office.book(paid, kind=54, name=name)
    assert (await office.book(paid, paid, paid)).known == 2
    assert office.standing(4) == ("part-paid", 1_300, -1_000)


async def test_a_notification_does_not_say_how_far_the_statements_reach(office):
    await office.book(transfer(1_300, "Invoice 4", day="2026-03-11", **TOM), day="2026-03-11")
    await office.book(
        transfer(500, "Invoice 4", day="2026-03-12", **TOM), day="2026-03-12", kind=54, name="N-1"
    )
    assert read_journal(office.folder).last_day == date(2026, 3, 11)


@pytest.mark.parametrize("is_lump_first", [True, False])
async def test_a_notification_gives_the_details_of_a_lump(office, is_lump_first):
    parts = detail(2_900, ref="invoice-1", reason="AM04"), detail(1_600, ref="invoice-2", reason="MD06")
    steps = [(entry(-4_500), 53), (entry(-4_500, *parts), 54)]
    for each, kind in steps if is_lump_first else steps[::-1]:
        await office.book(each, kind=kind)
    assert (await office.desk().arrears())[0].in_doubt == []
    assert sum(each.movement.cents for each in read_journal(office.folder).bookings()) == -4_500


async def test_a_payment_that_the_two_kinds_word_differently_is_not_counted_again(office):
    await office.book(transfer(1_300, "Invoice 4 thank you", **TOM), kind=54)
    [line] = (await office.book(transfer(1_300, "Invoice 4", **TOM))).lines
    assert line.doubt == "maybe-twice"
    assert line.suggested == (4,)
    assert office.item(4).paid_cents == 1_300


async def test_a_payment_notified_on_saturday_is_doubted_in_mondays_statement_unless_that_has_both(office):
    def paid(cents, day):
        return transfer(cents, "Invoice 4", day=f"2026-03-{day}", **TOM)

    await office.book(paid(100, 21), paid(200, 21), kind=54)
    outcome = await office.book(paid(100, 23), paid(200, 23), paid(200, 21))
    assert [(each.cents, each.doubt) for each in outcome.lines] == [(100, "maybe-twice"), (200, None)]


async def test_a_return_takes_back_what_was_counted_from_the_homes_credit(office):
    await office.book(collected())
    office.bill("ann", 500)
    [line] = (await office.book(returned())).lines
    assert line.shares == {1: -2_600}
    assert line.fee_cents == 300
    assert office.item(1).reason == "AM04"
    assert office.standing(1) == ("returned", 2_600, -2_500)
    await office.book(transfer(2_600, "", ref="invoice-1", day="2026-03-23"))
    assert office.standing(1) == ("paid", 0, -500)


async def test_a_return_that_is_handed_in_before_its_debit_counts_the_same(office):
    await office.book(returned())
    assert office.standing(1) == ("returned", 2_600, -2_000)
    await office.book(collected())
    assert office.standing(1) == ("returned", 2_600, -2_000)


async def test_reversals_undo_a_transfer_and_a_return(office):
    await office.book(collected(), returned(), transfer(5_200, "Invoice 4", **TOM))
    undone = transfer(-5_200, "Invoice 4", is_reversal=True, day="2026-03-23", **TOM)
    await office.book(undone, entry(2_900, detail(ref="invoice-1"), is_reversal=True, day="2026-03-23"))
    assert (office.standing(1), office.item(1).fee_cents) == (("paid", 0, 0), 0)
    assert office.standing(4) == ("open", 5_200, -4_000)


async def test_an_overpayment_is_owed_and_stays_off_the_ledger(office):
    await office.book(transfer(6_000, "Rechnung 4", iban=ACCOUNTS["tom"]))
    assert office.standing(4) == ("refund-due", -800, 0)


async def test_one_transfer_pays_an_invoice_less_its_credit_note(office, sample):
    issue(office.folder, sample, 6, "tom", -200, 0)
    [line] = (await office.book(transfer(5_000, "Invoices 4 and 6"))).lines
    assert line.shares == {4: 5_200, 6: -200}
    assert office.standing(4) == ("paid", 0, 0)


async def test_a_payment_that_comes_before_the_bank_files_is_counted_after_them(office, sample):
    issue(office.folder, sample, 6, "tom", 130, 100)
    await office.book(transfer(130, "Invoice 6"))
    await write_bank_files(office.folder, office.client)
    await office.book()
    assert office.standing(6) == ("paid", 0, -3_900)


@pytest.mark.parametrize(
    ("movement", "doubt"),
    [
        (transfer(5_200, "Thank you", iban=ACCOUNTS["tom"]), "no-invoice"),
        (transfer(5_200, "Invoice 44", **TOM), "no-invoice"),
        (transfer(5_000, "Invoice 4", name="Water Ltd"), "other-payer"),
        (transfer(5_200, "Invoice 4", iban=ACCOUNTS["bob"]), "other-payer"),
        (transfer(5_200, "Invoice 4", day="2026-03-01", **TOM), "other-payer"),
        (transfer(5_200, "Invoices 4 and 44", **TOM), "other-payer"),
        (entry(-1_700, detail(name="Cable Ltd", text="Invoice 3", role="Cdtr")), "other-payer"),
        (entry(2_500, detail(ref="invoice-1")), "other-amount"),
        (returned(9_000), "other-amount"),
        (entry(4_140), "no-details"),
    ],
)
async def test_what_is_not_sure_is_listed_and_counts_nothing(office, movement, doubt):
    before = [office.standing(number) for number in range(1, 6)]
    await office.book(movement)
    assert [each.doubt for each in (await office.desk().arrears())[0].in_doubt] == [doubt]
    assert [office.standing(number) for number in range(1, 6)] == before


async def test_the_clerk_assigns_a_movement_corrects_that_and_sets_it_aside(office):
    [line] = (await office.book(transfer(2_600, "Thanks", iban=ACCOUNTS["tom"]))).lines
    assert line.suggested == (4,)
    await office.desk().assign(line.movement_id, [1], book=True)
    assert office.standing(1) == ("paid", 0, 0)
    await office.desk().assign(line.movement_id, [4], book=True)
    assert (office.standing(1), office.standing(4)) == (
        ("collecting", 2_600, -2_000),
        ("part-paid", 2_600, -2_000),
    )
    await office.desk().set_aside([line.movement_id], book=True)
    assert (office.standing(4), (await office.desk().arrears())[0].in_doubt) == (("open", 5_200, -4_000), [])
    with pytest.raises(BillingError, match="no invoice 9"):
        await office.desk().assign(line.movement_id, [9], book=True)


async def test_a_small_difference_is_written_off(office):
    await office.book(transfer(5_190, "Invoice 4", **TOM))
    await office.desk().settle([4], "written off", book=True)
    assert office.standing(4) == ("paid", 0, 0)
    with pytest.raises(BillingError, match="is paid"):
        await office.desk().settle([4], "written off", book=True)


async def test_a_missing_statement_shows_in_the_balances(office):
    await office.book(collected())
    assert (await office.book(name="S-2", opening=4_140, day="2026-03-19")).after_gap == []
    assert len((await office.book(name="S-4", opening=1_240, day="2026-03-23")).after_gap) == 1
    assert [each.statement_id for each in (await office.desk().arrears())[0].after_gap] == ["S-4"]
    await office.book(returned(), name="S-3", opening=4_140, day="2026-03-20")
    assert (await office.desk().arrears())[0].after_gap == []


async def test_a_journal_that_lacks_a_file_is_refused(office):
    await office.book(collected())
    await office.book(returned())
    (office.folder / "bank" / "booked-1.json").unlink()
    with pytest.raises(BillingError, match=r"booked-1\.json: is damaged or missing"):
        read_journal(office.folder)


async def test_a_clerks_request_that_lacks_its_movement_its_invoice_or_its_note_is_refused(office):
    books = Receivables(office.folder)
    with pytest.raises(BillingError, match="choose at least one movement"):
        plan_setting_aside(books, [], TODAY)
    with pytest.raises(BillingError, match="there is no movement 'other'"):
        plan_setting_aside(books, ["other"], TODAY)
    with pytest.raises(BillingError, match="choose at least one invoice"):
        plan_settlement(books, [], "cash", TODAY)
    with pytest.raises(BillingError, match="how it was settled"):
        plan_settlement(books, [4], " ", TODAY)


async def test_a_lump_sum_whose_single_payments_are_booked_cannot_be_assigned_again(office):
    batch_id = office.order("invoice-1").batch_id
    [lump] = (await office.book(entry(4_140, bank_ref="B-1"))).lines
    await office.book(collected(batch=batch_id, bank_ref="B-1"), kind=54)
    with pytest.raises(BillingError, match="the single payments of movement"):
        plan_assignment(Receivables(office.folder), lump.movement_id, [4], TODAY)


@pytest.mark.parametrize(("stated_day", "last_day"), [(18, 18), (31, 25)])
def test_a_statement_covers_its_days_but_none_after_it_was_booked(stated_day, last_day):
    summary = Summary(
        source=MovementSource.STATEMENT, statement_id="S-1", iban="", last_day=date(2026, 3, stated_day)
    )
    journal = Journal().after(JournalStep(booked_on=TODAY, statements=(summary,)))
    assert journal.last_day == date(2026, 3, last_day)
