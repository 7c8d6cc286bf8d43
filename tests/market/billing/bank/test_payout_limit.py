"""The function that stores bank files refuses payouts above the limit of 5.00, whoever has built the file."""

import json

import pytest
import stdnum.iban

from identity.errors import KeyFileError
from market.billing.bank.payout_limit import PayoutLimit, read_register, store_bank_file
from market.billing.bills.key import BillingError

ANN, BOB = "DE02120300000000202051", "AT611904300234573201"
ANN_AGAIN = "DE99120300000000202051"


@pytest.fixture
def store(tmp_path):
    """Return a function that stores a file of payouts, each given as (invoice, IBAN, amount)."""
    (tmp_path / "bank").mkdir()

    def store_payouts(name, *payouts):
        transfers = "".join(
            f"<CdtTrfTxInf><PmtId><EndToEndId>invoice-{number}</EndToEndId></PmtId>"
            f"<Amt><InstdAmt>{amount}</InstdAmt></Amt><CdtrAcct><Id><IBAN>{iban}</IBAN></Id></CdtrAcct>"
            "</CdtTrfTxInf>"
            for number, iban, amount in payouts
        )
        content = (
            "<Document><CstmrCdtTrfInitn><GrpHdr><CreDtTm>2025-01-06T10:00:00Z</CreDtTm></GrpHdr><PmtInf>"
            f"<ReqdExctnDt><Dt>2025-01-07</Dt></ReqdExctnDt>{transfers}</PmtInf></CstmrCdtTrfInitn></Document>"
        )
        store_bank_file(tmp_path, name, content.encode(), PayoutLimit(tmp_path, limit_cents=500))

    return store_payouts


def test_payouts_add_up_by_account_also_under_other_check_digits(store, tmp_path):
    assert stdnum.iban.is_valid(ANN_AGAIN)
    store("payouts-1-3.xml", (1, ANN, "2.00"), (2, ANN, "3.00"), (3, BOB, "5.00"))
    register = read_register(tmp_path)
    with pytest.raises(BillingError, match="invoice 4 waits"):
        store("refund-1.xml", (4, ANN_AGAIN, "0.01"))
    assert not (tmp_path / "bank" / "refund-1.xml").exists()
    assert read_register(tmp_path) == register


def test_a_payout_counts_again_only_after_it_has_left_its_file(store):
    for iban in (ANN, ANN, BOB):
        store("payouts-1-1.xml", (1, iban, "3.00"))
    with pytest.raises(BillingError, match="invoice 1 waits"):
        store("payouts-1-1.xml", (1, ANN, "3.00"))


def test_a_payout_whose_file_was_never_written_counts_once(store, tmp_path):
    (tmp_path / "bank").rmdir()
    (tmp_path / "bank").touch()
    with pytest.raises(KeyFileError, match="bank"):
        store("payouts-1-1.xml", (1, ANN, "3.00"))
    assert len(read_register(tmp_path).unapproved) == 1
    (tmp_path / "bank").unlink()
    (tmp_path / "bank").mkdir()
    store("payouts-1-1.xml", (1, ANN, "3.00"))
    assert len(read_register(tmp_path).unapproved) == 1


def test_the_register_of_the_last_release_keeps_its_sums_but_not_one_persons_approvals(store, tmp_path):
    withdrawn = {"home": "ann", "invoice": 1, "reference": "invoice-1", "iban": ANN, "cents": 300}
    approved = {"home": "bob", "invoice": 2, "reference": "invoice-2", "iban": BOB, "cents": 900}
    old = {"format": 1, "approved": {"invoice-2": approved}, "corrections": [], "unapproved": [withdrawn]}
    old |= {"reviewed": {"bob": [2]}, "rejected": [], "withdrawn": [1]}
    (tmp_path / "payouts.json").write_text(json.dumps(old))
    for payout in ((1, ANN, "3.00"), (2, BOB, "9.00")):
        with pytest.raises(BillingError, match="waits"):
            store("payouts-1-2.xml", payout)
