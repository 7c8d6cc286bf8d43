"""The figures of one day's bill, computed from its proof alone."""

from dataclasses import dataclass
from datetime import date

import numpy as np

from market.billing.bills.billed import BilledPeriod
from market.billing.bills.itemised import ItemisedBills
from market.billing.bills.own_bills import own_bills
from market.billing.bills.proof import BillProof, ProofInvalid, examine_proof
from market.billing.invoicing.home_month import delivered_of, with_registers
from market.tariffs.invoice_share import InvoiceShare, VatRates, invoice_share
from market.tariffs.tariff import Tariff
from wattloom.messages import Message


@dataclass(frozen=True, slots=True)
class ProvenDay:
    """A home's bill for one day, as the validators have signed it.

    `wrong` has a message for each way in which the bill does not follow from the readings and the tariff.
    The methods need a bill without any.
    """

    day: date
    billed: BilledPeriod
    tariff: Tariff
    wrong: list[Message]

    @classmethod
    def of(cls, proof: BillProof, genesis_hash: bytes) -> "ProvenDay":
        """Verify the proof of a single day; raise `ProofInvalid` if it proves nothing."""
        if len(proof.periods) != 1:
            raise ProofInvalid("it is a proof of several days")
        result, [billed], [tariff], faults = examine_proof(proof, genesis_hash)
        return cls(result.bills[0].day, billed, tariff, faults)

    @property
    def total_nano(self) -> int:
        """What the ledger bills for the day, with the home's trades."""
        return self.billed.bill.amount_nano + sum(self.billed.trades.paid_nano)

    @property
    def services_nano(self) -> int:
        """What the day's services to the grid cost; negative: they have earned."""
        return -sum(payment.promise.paid_nano for payment in self.billed.served)

    def slots(self) -> ItemisedBills:
        """Return the energy and money of each slot, by the home's own tariff."""
        return own_bills(self.billed, self.tariff)

    def ledger_slots(self) -> ItemisedBills:
        """Return the energy and money of each slot, as the ledger has billed them."""
        billed = self.billed
        return billed.itemised()

    def on_invoice(self, *, self_billed: bool) -> InvoiceShare:
        """Return what the day adds to the invoice, with VAT and fixed charges."""
        period = self.billed.period
        slots = self.slots()
        starts = np.array(period.starts())
        by_meter = np.full(period.slots, bool(period.by_meter))
        prices = self.tariff.prices(starts)
        delivered, _ = delivered_of(slots, prices, starts, slot_s=period.slot_s, by_meter=by_meter)
        return invoice_share(
            self.tariff,
            with_registers(delivered, [self.billed.statement]),
            VatRates.of(self.tariff, self_billed=self_billed),
            rebate_nano=slots.rebate_nano,
            earned_nano=-self.services_nano,
        )
