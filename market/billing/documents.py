"""The folder of invoices: `issued/` has each as it was sent, a folder for each month what homes get.

An invoice counts as sent when its JSON file is there, which is written last: after a crash the same command
writes what is missing, under the same numbers.
"""

import csv
import io
from collections.abc import Sequence
from datetime import date
from pathlib import Path
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market.billing import sepa
from market.billing.collection import Collection, take_out
from market.billing.invoice_pdf import draw_invoice
from market.billing.invoices import IssuedInvoice, NewInvoice
from market.billing.key import BillingError
from market.billing.numbering import BANK as BANK
from market.billing.numbering import INVOICES_FOLDER as INVOICES_FOLDER
from market.billing.numbering import ISSUED as ISSUED
from market.billing.numbering import last_banked, read_gap, write_gap
from market.billing.services import by_slot
from market.endpoint import LedgerClient
from market.local_time import Ints, local_time
from market.tariffs.charges import by_name, sum_of_rates
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH
from wattloom.formats import FORMAT_FILE

COLUMNS = (
    "slot_start",
    "metered_kwh",
    "from_neighbours_kwh",
    "to_neighbours_kwh",
    "neighbours_price",
    "from_utility_kwh",
    "to_utility_kwh",
    "paid_on_ledger",
    "rebate",
)
"""Of the table of slots; the price is of one kWh, without charges. Money is without VAT."""

SPOT_COLUMNS = ("spot_price", "energy_price", "from_utility_price", "to_utility_price")
"""Follow in a month with spot prices, each of one kWh without VAT: the exchange's price, the tariff's
lines that follow it, all charges on the utility's energy, and the feed-in price."""

SERVICES_COLUMN = "services"
"""Comes last in a month with services to the grid: what an event cost, in its first slot of delivery."""


def read_issued(folder: Path) -> list[IssuedInvoice]:
    """Return all invoices that were sent, by number; raise `BillingError`."""
    INVOICES_FOLDER.require(folder)
    found = []
    for file in (folder / ISSUED).glob("*.json"):
        try:
            found.append(decode(file.read_bytes(), IssuedInvoice))
        except MalformedRecord as error:
            raise BillingError(f"{file}: is not an invoice: {error}; restore it from a backup") from error
    return sorted(found, key=lambda each: each.number)


def invoices_of(folder: Path, home: str) -> list[IssuedInvoice]:
    """Return the invoices of one home, by number, without reading those of others."""
    names = (file.stem.removeprefix(f"{home}-") for file in folder.glob(f"????-??/{home}-*.pdf"))
    files = (folder / ISSUED / f"{number}.json" for number in sorted(map(int, filter(str.isdecimal, names))))
    return [decode(file.read_bytes(), IssuedInvoice) for file in files if file.exists()]


def write_invoice(folder: Path, new: NewInvoice, tariff: Tariff) -> Path:
    """Write an invoice's PDF, its table of slots and last its JSON; return the PDF's path.

    Raises
    ------
    KeyFileError : another invoice has taken the number meanwhile; make the month again
    """
    issued = new.issued
    path = folder / issued.month / f"{issued.home}-{issued.number}.pdf"
    table = path.with_suffix(".csv")
    files.replace(table, slots_table(new, tariff), mode=files.PRIVATE)
    if not (folder / FORMAT_FILE).exists():
        INVOICES_FOLDER.write(folder)
    files.replace(path, draw_invoice(issued, table.name), mode=files.PRIVATE)
    files.write_new(folder / ISSUED / f"{issued.number}.json", encode(issued), mode=files.PRIVATE)
    return path


def slots_table(new: NewInvoice, tariff: Tariff) -> bytes:
    """Return a CSV table with a row for each slot of the month."""
    delivered, text = new.figures.delivered, io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    spot_cells = _spot_cells(tariff, delivered.starts_s)
    services_nano = by_slot(new.figures.served)
    table.writerow(
        (*COLUMNS, *(SPOT_COLUMNS if spot_cells else ()), *([SERVICES_COLUMN] if services_nano else []))
    )
    rows = zip(
        delivered.starts_s.tolist(),
        delivered.metered_wh.tolist(),
        delivered.neighbours_wh.tolist(),
        delivered.neighbours_nano.tolist(),
        delivered.from_utility_wh.tolist(),
        delivered.fed_in_wh.tolist(),
        new.figures.ledger_nano.tolist(),
        new.figures.rebates_nano.tolist(),
        strict=True,
    )
    for start_s, metered, neighbours, paid_nano, drawn, fed_in, ledger_nano, rebate_nano in rows:
        price = f"{paid_nano * WH_PER_KWH / neighbours / NANO:.4f}" if neighbours else ""
        table.writerow(
            (
                local_time(start_s, tariff.zone).isoformat(timespec="minutes"),
                metered / WH_PER_KWH,
                max(neighbours, 0) / WH_PER_KWH,
                max(-neighbours, 0) / WH_PER_KWH,
                price,
                drawn / WH_PER_KWH,
                fed_in / WH_PER_KWH,
                f"{ledger_nano / NANO:.6f}",
                f"{rebate_nano / NANO:.9f}",
                *spot_cells.get(start_s, ()),
                *([f"{services_nano.get(start_s, 0) / NANO:.9f}"] if services_nano else []),
            )
        )
    return text.getvalue().encode()


def _spot_cells(tariff: Tariff, starts_s: Ints) -> dict[int, list[str]]:
    """Return the `SPOT_COLUMNS` by the slot's start; nothing if no day follows the spot price."""
    calendar = tariff.calendar(starts_s)
    days = {day: tariff.follows_spot(date.fromordinal(day)) for day in set(calendar.day.tolist())}
    if calendar.spot is None or not any(days.values()):
        return {}
    prices, energy = tariff.prices_at(calendar), np.zeros_like(calendar.spot)
    for rates in by_name(tariff.charges):
        if any(rate.spot_factor is not None for rate in rates):
            energy += sum_of_rates([rates], calendar)
    rows = np.array([calendar.spot, energy, prices.utility, prices.feed_in]).T * WH_PER_KWH / NANO
    return {
        start_s: [f"{price:.6f}" if days[day] or at > 1 else "" for at, price in enumerate(row)]
        for start_s, day, row in zip(starts_s.tolist(), calendar.day.tolist(), rows.tolist(), strict=True)
    }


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
