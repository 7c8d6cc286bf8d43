"""What a return must prove, and what may be a repeat; `office.py` has the table of amounts."""

import re

import pytest

from market.billing.bank.items import open_items
from tests.market.billing.bank.office import ACCOUNTS, collected, returned
from tests.market.billing.bank.statements import amount, detail, document, entry, transfer

TOM = {"name": "Tom Müller", "iban": ACCOUNTS["tom"]}
PAID_OUT = entry(-1_700, detail(ref="invoice-3"))
LATER = {"day": "2026-03-20"}
STRANGER = "DE02120300000000202051"


def open_amounts(office):
    return [each.open_cents for each in open_items(office.folder)]


@pytest.mark.parametrize(
    "movement",
    [
        transfer(1, "hello", name="Any Stranger", iban=STRANGER, ref="invoice-3", **LATER),
        transfer(1, "hello", name="Sun Müller", iban=ACCOUNTS["sun"], ref="invoice-3", **LATER),
        transfer(1_600, "hello", iban=ACCOUNTS["sun"], ref="invoice-3", **LATER),
        transfer(1_700, "hello", iban=STRANGER, ref="invoice-3", **LATER),
        entry(1, detail(ref="invoice-3", reason="AC04"), **LATER),
    ],
)
async def test_our_id_on_a_transfer_does_not_reopen_a_payout(office, movement):
    await office.book(PAID_OUT)
    [line] = (await office.book(movement)).lines
    assert line.doubt == "other-payer"
    assert line.suggested == (3,)
    assert office.standing(3) == ("paid", 0, 0)


async def test_one_cent_that_the_clerk_assigns_to_a_payout_is_one_cent(office):
    [_, line] = (await office.book(PAID_OUT, transfer(1, "", ref="invoice-3", **LATER))).lines
    await office.desk().assign(line.movement_id, [3], book=True)
    assert (office.item(3).open_cents, office.item(3).fee_cents) == (-1, 0)


@pytest.mark.parametrize(
    ("movement", "number", "open_cents", "fee_cents"),
    [
        (entry(1_400, detail(ref="invoice-3", reason="AC04"), **LATER), 3, -1_700, 300),
        (transfer(1_700, "", iban=ACCOUNTS["sun"], ref="invoice-3", **LATER), 3, -1_700, 0),
        (entry(-2_900, detail(ref="invoice-1", iban=ACCOUNTS["ann"], role="Cdtr"), **LATER), 1, 2_600, 300),
    ],
)
async def test_a_return_code_or_the_orders_account_proves_a_return(
    office, movement, number, open_cents, fee_cents
):
    await office.book(collected(), PAID_OUT, movement)
    item = office.item(number)
    assert (item.state, item.open_cents, item.fee_cents) == ("returned", open_cents, fee_cents)


@pytest.mark.parametrize(
    "details",
    [
        detail(iban=ACCOUNTS["ann"], text="Lastschrift retour", reason="MS03"),
        detail(reason="MS03", more=f"<AmtDtls><InstdAmt>{amount(2_600)}</InstdAmt></AmtDtls>"),
        detail(ref="invoice-1"),
    ],
    ids=["account and code", "original amount and code", "only our ID"],
)
async def test_an_unproven_return_gets_a_suggestion_and_counts_once_the_clerk_agrees(office, details):
    await office.book(collected())
    [line] = (await office.book(entry(-2_900, details, **LATER))).lines
    assert bool(line.doubt) is True
    assert line.suggested == (1,)
    assert office.item(1).state == "paid"
    await office.desk().assign(line.movement_id, [1], book=True)
    assert (office.standing(1), office.item(1).fee_cents) == (("returned", 2_600, -2_000), 300)


async def test_amounts_padded_with_zeros_are_read(office):
    padded = re.sub(rb'(?<="EUR">)[0-9.]+', lambda found: found[0].zfill(18), document(collected()))
    await office.desk().statement([("file", padded)], book=True)
    assert open_amounts(office) == [0, 0, 0, 5_200, 0]


@pytest.mark.parametrize(
    "downloads",
    [
        [(53, ""), (53, "A")],
        [(53, "A"), (53, "")],
        [(54, ""), (54, "")],
        [(54, ""), (53, ""), (53, "A")],
        [(53, "A"), (54, ""), (54, "")],
        [(54, ""), (54, ""), (53, ""), (53, "A")],
    ],
    ids=str,
)
@pytest.mark.parametrize("is_at_once", [False, True])
async def test_days_that_come_again_with_other_references_count_once(office, downloads, is_at_once):
    files = []
    for at, (kind, ref) in enumerate(downloads):
        paid = transfer(2_600, "Rechnung 4", bank_ref=ref and f"{ref}3", **TOM)
        entries = collected(bank_ref=ref), returned(bank_ref=ref and f"{ref}2"), paid
        files.append(("file", document(*entries, kind=kind, name=f"D-{at}")))
    for some in ([files] if is_at_once else [[each] for each in files]) * 2:
        await office.desk().statement(some, book=True)
    assert open_amounts(office) == [2_600, 0, 0, 2_600, 0]
    doubts = {
        (each.cents, each.doubt, each.suggested) for each in (await office.desk().arrears())[0].in_doubt
    }
    assert doubts <= {(2_600, "maybe-twice", (4,))}


async def test_a_payment_that_may_be_a_repeat_waits_for_the_clerk(office):
    paid = transfer(1_300, "Invoice 4", **TOM)
    await office.book(paid, kind=54, name="N-1")
    [line] = (await office.book(paid, kind=54, name="N-2")).lines
    assert line.doubt == "maybe-twice"
    assert office.item(4).paid_cents == 1_300
    await office.desk().assign(line.movement_id, [4], book=True)
    await office.book(paid, paid)
    assert office.item(4).paid_cents == 2_600


async def test_a_second_download_counts_only_the_payment_that_the_first_lacked(office):
    await office.book(transfer(1_300, "Invoice 4", **TOM))
    outcome = await office.book(*(transfer(1_300, "Invoice 4", bank_ref=ref, **TOM) for ref in "AB"))
    assert [each.doubt for each in outcome.lines] == ["maybe-twice", None]
    assert office.item(4).paid_cents == 2_600


@pytest.mark.parametrize(("kind", "paid_cents"), [(54, 2_600), (53, 1_300)])
async def test_two_references_prove_two_payments_only_in_notifications(office, kind, paid_cents):
    for ref in "AB":
        await office.book(transfer(1_300, "Invoice 4", bank_ref=ref, **TOM), kind=kind, name=ref)
    assert office.item(4).paid_cents == paid_cents


async def test_debits_that_the_bank_shows_again_on_another_day_are_in_doubt(office):
    await office.book(collected())
    outcome = await office.book(collected(day="2026-03-24"))
    assert [each.doubt for each in outcome.lines] == ["maybe-twice"] * 3
    assert open_amounts(office) == [0, 0, 0, 5_200, 0]
