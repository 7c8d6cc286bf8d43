"""The ledger reserves what a home still owes, so that the home cannot give that money away."""

from market.billing.bank.items import Receivables
from market.billing.bank.reserves import reservations_of
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.bank.claims import claim_of


async def test_an_overpaid_instalment_does_not_reduce_the_reservation_for_a_write_off(office):
    books = Receivables(office.folder)
    books.claims[1] = claim_of(100, moved_cents=300)
    deducts_it = {"special": {"instalments": [{"corrects": 1}]}}
    books.claims[6] = claim_of(500, number=6, ledger_cents=400, head=deducts_it, written_off_cents=500)
    books.accounts[6] = books.accounts[1]
    [reserved] = [each for each in reservations_of(books) if each.reference == "unpaid"]
    assert reserved.amount_nano == 500 * NANO_PER_CENT
