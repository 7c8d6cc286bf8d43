"""Account reports (camt.052) beside statements and notifications; `office.py` has the invoices."""

import json
import random
from itertools import permutations

import pytest

from market.billing.bank.booking import plan_statements
from market.billing.bank.camt import read_statements
from market.billing.bank.duplicates import shown_twice
from market.billing.bank.items import Receivables
from market.billing.bank.journal import Doubt, read_journal
from tests.market.billing.bank.office import ACCOUNTS, TODAY, collected, returned
from tests.market.billing.bank.statements import IBAN, document, entry, transfer


def booked(office, documents):
    """Return the books after some files; nothing is written."""
    books = Receivables(office.folder)
    for each in documents:
        plan_statements(
            books, read_statements([("file", each)], ibans={IBAN}, currency="EUR").statements, TODAY
        )
    return books


def paid_cents(books):
    return [books.claims[number].paid_cents for number in range(1, 6)]


def moved_cents(books):
    """Return the account's turnover as the export for the bookkeeper counts it."""
    repeats = shown_twice(books.journal)
    return sum(each.cents for name, each in books.journal.movements.items() if name not in repeats)


def doubts(books):
    return [each.doubt for each in books.journal.decisions.values() if each.doubt]


def toms(cents=1_000, text="Invoice 4", **more):
    return transfer(cents, text, **{"name": "Tom Müller", "iban": ACCOUNTS["tom"]} | more)


async def test_booked_entries_count_and_pending_ones_wait(office):
    outcome = await office.book(toms(5_200), toms(700, status="PDNG"), kind=52)
    assert office.item(4).open_cents == 0
    assert outcome.pending == 1
    again = await office.book(toms(5_200, "SVWZ+Invoice 4", bank_ref="other"))
    assert again.known == 1
    assert again.lines == []
    assert office.standing(4) == ("paid", 0, 0)
    steps = sorted((office.folder / "bank").glob("booked-*.json"))
    assert [json.loads(each.read_bytes())["format"] for each in steps] == [2, 2]
    assert (await office.book(toms(5_200), kind=52)).known == 1
    assert len(read_journal(office.folder).steps) == 2


@pytest.mark.parametrize("references", [("R", "R", "R"), ("A", "B", "C"), ("", "B", ""), ("", "", "")])
async def test_three_kinds_of_document_count_once_in_any_order(office, references):
    def view(kind, prefix):
        def ref(number):
            return {"bank_ref": prefix and f"{prefix}{number}"}

        entries = collected(**ref(1)), toms(**ref(2)), toms(**ref(3)), returned(**ref(4))
        return document(*entries, kind=kind, name=f"D-{kind}")

    for order in permutations(map(view, (52, 53, 54), references)):
        books = booked(office, order)
        assert paid_cents(books) == [0, 1_300, 0, 2_000, 240]
        assert doubts(books) == []
        assert moved_cents(books) == 4_140 + 2 * 1_000 - 2_900


@pytest.mark.parametrize("itemised", [52, 53, 54])
async def test_a_batch_that_only_one_kind_of_document_itemises_counts_once(office, itemised):
    views = [
        document(
            collected(bank_ref="I") if kind == itemised else entry(4_140, bank_ref=f"L{kind}"), kind=kind
        )
        for kind in (52, 53, 54)
    ]
    for order in permutations(views):
        books = booked(office, order)
        assert paid_cents(books) == [2_600, 1_300, 0, 0, 240]
        assert moved_cents(books) == 4_140
        assert doubts(books) == []


@pytest.mark.parametrize("seed", range(40))
async def test_reports_in_other_words_and_with_other_references_add_up_to_the_banks_own_sum(office, seed):
    chance = random.Random(seed)
    homes = {1: "ann", 2: "bob", 4: "tom"}
    payments = [
        (chance.choice(list(homes)), chance.choice((10, 20)), f"2026-03-{chance.randint(18, 20)}")
        for _ in range(9)
    ]

    def view(kind, places):
        words, prefix = (
            chance.choice(("Invoice {}", "SVWZ+Rechnung Nr. {} Danke")),
            chance.choice(("R", kind)),
        )
        has_iban, has_references = chance.random() < 0.7, chance.random() < 0.7

        def shown(at):
            number, cents, day = payments[at]
            payer = {"name": f"{homes[number]} Müller", "iban": ACCOUNTS[homes[number]] * has_iban}
            return transfer(
                cents, words.format(number), day=day, bank_ref=f"{prefix}{at}" * has_references, **payer
            )

        return document(*map(shown, chance.sample(places, len(places))), kind=kind, day="2026-03-20")

    statement, report = view(53, range(9)), view(52, chance.sample(range(9), chance.randint(1, 9)))
    later_report = view(52, range(9))
    by_hand = [sum(cents for paid, cents, _ in payments if paid == number) for number in range(1, 6)]
    for order in ([report, statement], [statement, report, later_report], [report, statement, later_report]):
        books = booked(office, order)
        assert paid_cents(books) == by_hand
        assert moved_cents(books) == sum(by_hand)
        assert doubts(books) == []


@pytest.mark.parametrize(
    "documents",
    [
        [document(toms(bank_ref="A"), kind=52), document(toms(text="Re 4", bank_ref="B"), kind=52)],
        [document(toms(bank_ref="A"), kind=52), document(toms(text="Re 4", bank_ref="B", day="2026-03-20"))],
        [
            document(toms(bank_ref="A"), kind=52),
            document(toms(text="Re 4")),
            document(toms(text="4", bank_ref="C")),
        ],
    ],
    ids=["second report", "booked on a later day", "second statement"],
)
async def test_what_may_be_a_repeat_waits_for_the_clerk(office, documents):
    books = booked(office, documents)
    assert paid_cents(books)[3] == 1_000
    assert doubts(books) == [Doubt.MAYBE_TWICE]


async def test_a_statement_shows_that_two_reports_had_two_equal_payments(office):
    reports = [document(toms(bank_ref=each), kind=52) for each in "AB"]
    books = booked(office, [*reports, document(toms(bank_ref="C"), toms(bank_ref="D"))])
    assert paid_cents(books)[3] == 2_000
    assert doubts(books) == []


async def test_reports_show_gaps_but_one_within_a_statement_makes_none(office):
    first, second, third = (toms(100 * day, day=f"2026-03-{day}") for day in (10, 15, 20))
    early = document(first, kind=52, day="2026-03-10").replace(b"CLBD", b"ITBD")
    late = document(third, kind=52, opening=2_500, day="2026-03-20")
    assert [each.opening_cents for each in booked(office, [early, late]).journal.after_gaps()] == [2_500]
    month = document(first, second, third, day="2026-03-24")
    for order in ([late, month], [month, late], [early, late, month]):
        assert booked(office, order).journal.after_gaps() == []
