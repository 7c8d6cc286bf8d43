"""The made-up customers and readings of `whole_month.py`, and an independent check of their bills."""

from collections import Counter
from collections.abc import Iterable, Sequence
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final, NamedTuple
from xml.etree import ElementTree

from benchmarks.billing import expected_nano, made_up_wh
from benchmarks.invoices import CORRECTED_WH
from market.billing.invoicing.documents import pdf_of, read_issued
from market.billing.invoicing.issued import IssuedInvoice
from market.local_time import Ints, local_time
from market.simulation.replay.practice import bank
from market.simulation.replay.practice.customers import iban_of
from market.storage.folder import Town
from market.tariffs.invoice_lines import NANO_PER_CENT

CORRECTED_ROW: Final = 1
"""The home whose readings of the month's last day are corrected. It has no solar panels."""

VAT: Final = 0.2

ROUNDING_CENTS: Final = 1.1
"""An invoice rounds its charges and its income to a cent each, and the ledger rounds each slot's price."""


class Month(NamedTuple):
    """The number of homes, and the days that are invoiced."""

    homes: int
    days: Sequence[date]

    def net_wh(self, day: date, *, is_corrected: bool = False) -> Ints:
        """Return a day's import less export, (N, T)."""
        net_wh = made_up_wh(self.homes, seed=day.toordinal())
        if is_corrected and day == self.days[-1]:
            net_wh[CORRECTED_ROW] += CORRECTED_WH
        return net_wh


def _meter_of(row: int) -> str:
    return f"AT001{row:028}"


def write_list(file: Path, month: Month) -> None:
    """Write the list of customers. All have a mandate, and every tenth gets invoices in German."""
    since = month.days[0]
    signed_on = since - timedelta(days=30)
    lines = ["home,meter,since,name,street,postcode,town,language,iban,mandate_reference,mandate_signed_on"]
    for row in range(month.homes):
        language = "de" if row % 10 == 9 else "en"
        customer = f"Eva Example {row},Garden Road {row + 1},1010,Smalltown,{language},{iban_of(row + 1)}"
        lines.append(f"home{row:05},{_meter_of(row)},{since},{customer},M-{row},{signed_on}")
    file.write_text("\n".join(lines), encoding="utf-8")


def send_day(town: Town, month: Month, day: date) -> None:
    """Put a day's meter file into the inbox."""
    _send(town, f"{day}.csv", day, enumerate(month.net_wh(day)))


def send_correction(town: Town, month: Month) -> None:
    """Put a file into the inbox that corrects one home's day."""
    day = month.days[-1]
    net_wh = month.net_wh(day, is_corrected=True)
    _send(town, "correction.csv", day, [(CORRECTED_ROW, net_wh[CORRECTED_ROW])])


def _send(town: Town, name: str, day: date, rows: Iterable[tuple[int, Ints]]) -> None:
    times = [local_time(at_s, town.settings.zone).isoformat() for at_s in town.settings.slots_of(day)]
    cells = {wh: f"{max(wh, 0) / 1_000:.3f},{max(-wh, 0) / 1_000:.3f}" for wh in range(-2_000, 2_000)}
    with (town.inbox / name).open("w", encoding="utf-8") as file:
        file.write("meter,start,import_kwh,export_kwh\n")
        for row, net_wh in rows:
            meter = _meter_of(row)
            slots = zip(times, net_wh.tolist(), strict=True)
            file.write("".join([f"{meter},{at},{cells[wh]}\n" for at, wh in slots]))


def check_outcome(town: Town, month: Month) -> dict[str, float]:
    """Stop unless numbers, amounts and bank files are right; return some totals."""
    issued = read_issued(town.invoices)
    if [each.number for each in issued] != list(range(1, len(issued) + 1)):
        raise SystemExit("the numbers of the invoices have a gap")
    invoices, corrections = issued[: month.homes], issued[month.homes :]
    if sorted(map(_row_of, invoices)) != list(range(month.homes)):
        raise SystemExit("the first run has not invoiced each home once")
    if CORRECTED_ROW not in map(_row_of, corrections):
        raise SystemExit("the corrected reading has no document")
    if not all(pdf_of(town.invoices, each).stat().st_size for each in issued):
        raise SystemExit("a PDF is empty")
    off_cents = _check_amounts(invoices, month, is_corrected=False)
    off_cents = max(off_cents, _check_amounts(corrections, month, is_corrected=True))
    totals = {"invoices": len(invoices), "corrections": len(corrections), "most_off_cents": off_cents}
    return totals | _check_bank_files(town, issued)


def _row_of(invoice: IssuedInvoice) -> int:
    return int(invoice.home.removeprefix("home"))


def _check_amounts(documents: Iterable[IssuedInvoice], month: Month, *, is_corrected: bool) -> float:
    """Compare documents with the manual's formulas, and return the largest difference in cents."""
    right_nano = sum(expected_nano(month.net_wh(day, is_corrected=is_corrected)) for day in month.days)
    most_cents = 0.0
    for document in documents:
        invoice = document.invoice
        right_cents = right_nano[_row_of(document)] / NANO_PER_CENT
        off_cents = abs(invoice.total_cents - invoice.vat_cents - right_cents)
        vat_off_cents = abs(invoice.vat_cents - VAT * invoice.net_cents)
        if max(off_cents, vat_off_cents) > ROUNDING_CENTS:
            raise SystemExit(f"invoice {document.number} is not for {right_cents:.1f} cents and VAT")
        most_cents = max(most_cents, off_cents)
    return round(most_cents, 2)


def _check_bank_files(town: Town, issued: Sequence[IssuedInvoice]) -> dict[str, float]:
    """Stop unless each file adds up, and the files move what each customer's documents ask for.

    Earnings that have already paid for days of the next month are not paid out, but carried forward.
    """
    asked_cents = Counter[str]()
    for document in issued:
        asked_cents[iban_of(_row_of(document) + 1)] += document.asked_cents - document.payment.carried_cents
    payments = list[bank.Item]()
    for file in (town.invoices / "bank").glob("*.xml"):
        items = [item for batch in bank.orders_in(file, date.min) for item in batch.items]
        stated = ElementTree.parse(file).findtext(".//{*}GrpHdr/{*}CtrlSum", "0")  # noqa: S314 - our own file
        if Decimal(stated) != sum(abs(item.amount) for item in items):
            raise SystemExit(f"{file.name} does not add up")
        payments += items
    moved_cents = Counter[str]()
    for item in payments:
        moved_cents[item.iban] += int(100 * item.amount)
    if moved_cents != asked_cents:
        wrong = [iban for iban in {*asked_cents, *moved_cents} if asked_cents[iban] != moved_cents[iban]]
        raise SystemExit(f"the bank files are wrong for {len(wrong)} accounts, such as {wrong[0]}")
    debits = sum(item.amount > 0 for item in payments)
    return {
        "debits": debits,
        "payouts": len(payments) - debits,
        "moved_eur": moved_cents.total() / 100,
        "carried_eur": sum(each.payment.carried_cents for each in issued) / 100,
    }
