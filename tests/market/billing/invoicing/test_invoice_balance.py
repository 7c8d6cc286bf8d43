"""The figures that a document derives from its stored balance."""

import pytest

from market.billing.invoicing.invoice_balance import InvoiceBalance


@pytest.mark.parametrize(("set_off_cents", "used_cents"), [(-2_000, 2_000), (2_000, 0)])
def test_only_a_credit_note_has_credit_that_pays_debts(set_off_cents, used_cents):
    nothing = {name: 0 for name in InvoiceBalance.__struct_fields__ if name.endswith("_cents")}
    balance = InvoiceBalance(**nothing | {"set_off_cents": set_off_cents})
    assert balance.used_credit_cents == used_cents
