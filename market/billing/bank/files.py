"""The bank's files of invoices: direct debits, payouts, and what the ledger counts of them."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from chaincode.api.records import encode
from identity import files
from market.billing import sepa
from market.billing.collection import Collection, take_out
from market.billing.documents import read_issued
from market.billing.invoices import IssuedInvoice
from market.billing.numbering import BANK, last_banked, read_gap, write_gap
from market.endpoint import LedgerClient


class BankFiles(NamedTuple):
    """New files in the folder `bank`, and the invoices of homes that have spent what was to be paid out."""

    written: list[Path]
    refused: list[IssuedInvoice]


async def write_bank_files(folder: Path, client: LedgerClient) -> BankFiles:
    """Write the bank's files for all invoices that have none yet; as the settlement agent.

    `debits-A-B.xml` and `payouts-A-B.xml` are for the bank, where A to B are the invoices' numbers. When it
    has collected, `wattloom bill received owed-A-B.json` counts that. Payouts leave the ledger now.
    """
    done = last_banked(folder)
    for file in (folder / BANK).glob("*.xml"):
        if int(file.stem.split("-")[2]) > done:
            file.unlink()  # of an attempt that was not finished
    invoices = [each for each in read_issued(folder) if each.number > done]
    if not invoices:
        return BankFiles([], [])
    numbers = f"{invoices[0].number}-{invoices[-1].number}"
    ready = await take_out(client, invoices)
    written = []
    for name, chosen, make in (
        ("debits", [each for each in ready if sepa.can_collect(each)], sepa.direct_debits),
        ("payouts", [each for each in ready if sepa.can_pay_out(each)], sepa.payouts),
    ):
        if chosen:
            written.append(folder / BANK / f"{name}-{numbers}.xml")
            files.replace(written[-1], make(chosen), mode=files.PRIVATE)
    written.append(folder / BANK / f"owed-{numbers}.json")
    files.write_new(written[-1], encode(collection_of(invoices, numbers)), mode=files.PRIVATE)
    return BankFiles(written, [each for each in invoices if each not in ready])


async def book_payouts(folder: Path, client: LedgerClient) -> tuple[int, ...]:
    """Take out what was paid after a restored ledger's backup; return the invoices whose homes lack it."""
    gap = read_gap(folder)
    if not gap.unbooked:
        return ()
    booked = await take_out(client, [each for each in read_issued(folder) if each.number in gap.unbooked])
    left = tuple(sorted(set(gap.unbooked) - {each.number for each in booked}))
    write_gap(folder, replace(gap, unbooked=left))
    return left


def collection_of(invoices: Sequence[IssuedInvoice], numbers: str) -> Collection:
    """Return what the ledger is to count when banks have collected invoices."""
    owed_nano: dict[str, int] = {}
    for each in invoices:
        if each.payment.ledger_nano > 0:
            owed_nano[each.party_id] = owed_nano.get(each.party_id, 0) + each.payment.ledger_nano
    return Collection(reference=f"invoices-{numbers}", owed_nano=owed_nano)
