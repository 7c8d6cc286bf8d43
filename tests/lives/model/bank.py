"""The utility's bank, which carries out its files. Amounts are positive if the utility gets them."""

from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from xml.etree import ElementTree


@dataclass
class Payment:
    """A debit or payout of a bank file, a customer's transfer, or the return of a debit or payout."""

    kind: str
    iban: str
    cents: int
    reference: str
    day: date
    message_id: str = ""
    reason: str = ""
    is_with_bank: bool = True
    is_booked: bool = False  # the clerk has booked a statement that shows it
    is_returned: bool = False
    is_file_lost: bool = False  # the bank has its file, and a restored market does not

    @property
    def invoice(self):
        return int(self.reference.split("-")[1])


def payments_in(xml):
    """Return the payments of a SEPA file."""
    document = ElementTree.fromstring(xml)
    message_id = document.findtext(".//{*}MsgId")
    payments = []
    for batch in document.iterfind(".//{*}PmtInf"):
        is_debit = batch.findtext("{*}PmtMtd") == "DD"
        day = batch.findtext("{*}ReqdColltnDt" if is_debit else "{*}ReqdExctnDt/{*}Dt")
        for each in batch.iterfind("{*}DrctDbtTxInf" if is_debit else "{*}CdtTrfTxInf"):
            cents = int(100 * Decimal(each.findtext(".//{*}InstdAmt")))
            payment = Payment(
                kind="debit" if is_debit else "payout",
                iban=each.findtext(".//{*}IBAN"),
                cents=cents if is_debit else -cents,
                reference=each.findtext(".//{*}EndToEndId"),
                day=date.fromisoformat(day),
                message_id=message_id,
                is_with_bank=False,
            )
            payments.append(payment)
    return payments


@dataclass
class Bank:
    payments: list = field(default_factory=list)
    owners: dict = field(default_factory=dict)  # the home of each IBAN

    def open_account(self, home):
        """Return a new IBAN for a home."""
        number = f"32000{len(self.owners) + 1:011d}"
        iban = f"AT{98 - int(f'{number}102900') % 97:02d}{number}"
        self.owners[iban] = home
        return iban

    def payments_of(self, home):
        return [each for each in self.payments if self.owners[each.iban] == home]

    def counted_cents(self, home):
        """Return what a customer's account must show as paid. A payout counts once its file is written."""
        return sum(
            each.cents
            for each in self.payments_of(home)
            if each.is_booked or (each.kind == "payout" and not each.is_file_lost)
        )

    def expected_cents(self, payments):
        """Return what some payments will bring, as far as the clerk can know."""
        return sum(each.cents for each in payments if each.is_booked or each.message_id)
