"""Write the bank files for invoices: direct debits, payouts, and the amounts to post to the ledger.

Callers hold the lock `numbering.writing`. Each step can be repeated after a crash: the ledger takes a payout
once, and a payment that stands in a file goes into no other.
"""

import asyncio
from collections.abc import Sequence, Set
from contextlib import suppress
from datetime import date
from itertools import count
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from chaincode.api.records import encode
from identity import files
from market.billing.bank import posting
from market.billing.bank.collection import Collection, take_out
from market.billing.bank.next_files import Checker, make_plan, read_invoices, unbanked
from market.billing.bank.open_books import open_books
from market.billing.bank.pain import Instruction, draw_file
from market.billing.bank.payout_limit import PayoutLimit, store_bank_file
from market.billing.bank.reserves import reserve_for_books
from market.billing.bank.waiting_payments import read_waiting, write_waiting
from market.billing.customers import Customers, MarketCustomers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import (
    BANK,
    INVOICES_FOLDER,
    issued_numbers,
    last_banked,
    last_number,
    read_gap,
    state_format,
    write_gap,
)
from market.endpoint import LedgerClient
from network.client import ClientError


class BankFiles(NamedTuple):
    """The bank files written, and the invoices refused because the home had already spent the payout."""

    written: list[Path]
    refused: list[IssuedInvoice]


async def write_bank_files(
    folder: Path,
    client: LedgerClient,
    *,
    today: date | None = None,
    customers: Customers | None = None,
    guard: PayoutLimit | None = None,
) -> BankFiles:
    """Write the bank files for new invoices and released payments; `client` is the settlement agent.

    `debits-A-B.xml` and `payouts-A-B.xml` are for the bank, where A to B are the invoices' numbers; a file
    with a payment that has waited has a third number. `owed-A-B.json` is for `wattloom bill received`. A
    payment with a fault waits, and holds up no other: `planning.preview` says why.

    Parameters
    ----------
    today, customers : None: as they stand on the invoices
    guard : holds back payouts that need approval; a market with a limit must pass it
    """
    if guard is None and isinstance(customers, MarketCustomers) and customers.has_payout_limit:
        raise TypeError("a market with a payout limit needs a guard")
    INVOICES_FOLDER.require(folder)
    if not (invoices := await asyncio.to_thread(unbanked, folder)):
        return BankFiles([], [])
    as_issued = Customers(utility=invoices[-1].utility, homes={each.home: each.customer for each in invoices})
    checker = Checker(
        folder, customers or as_issued, today or max(each.issued_on for each in invoices), guard
    )
    # (1) Check all, and build the files, before money leaves the ledger.
    plan = await asyncio.to_thread(make_plan, folder, invoices, checker)
    if plan.set_off:  # `wattloom bill received` may have told the ledger alone that a debt is paid
        await posting.learn(await asyncio.to_thread(open_books, folder), client, checker.today)
        plan = await asyncio.to_thread(make_plan, folder, invoices, checker)
    drawn = await asyncio.to_thread(_draw, plan.ready, checker)
    # (2) Take payouts out of the accounts, so that no home spends them meanwhile.
    wanted = [*(each.invoice for each in plan.ready), *plan.unordered]
    done = last_banked(folder)
    new = [each for each in invoices if each.number > done]
    from_credit = plan.set_off | {each.number for each in new if each.corrects is not None}
    from_credit |= {each.number for each in wanted if each.payment.is_whole}
    taken = {each.number for each in await take_out(client, wanted, from_credit=from_credit)}
    covered = [each for each in plan.ready if each.invoice.number in taken]
    if refused := [each for each in wanted if each.number not in taken]:
        drawn = await asyncio.to_thread(_draw, covered, checker)
    # (3) Put the files in place, store the waiting list, and last mark the new invoices as processed.
    written = []
    for kind, numbers, content in drawn:
        file = _new_file(folder, kind, numbers, new)
        state_format(folder)  # an earlier release would delete a file that lacks its `owed`
        store_bank_file(folder, file.name, content, guard)
        written.append(file)
    uncovered = frozenset(each.number for each in refused)
    waiting = uncovered | {each.invoice.number for each in plan.held}
    before = read_waiting(folder)
    update_owed(folder, before.numbers - waiting, waiting)
    set_off = (before.set_off - {each.number for each in invoices}) | plan.resting
    after = replace(
        before, numbers=waiting, uncovered=uncovered, released=before.released & waiting, set_off=set_off
    )
    after = after.without_doubts(before.in_doubt - waiting - set_off)
    # Release 0.11.0 has held payments without noting the last document.
    write_waiting(folder, after.with_doubts(after.in_doubt, last_number(folder)))
    if new:
        written.append(_write_owed(folder, f"{new[0].number}-{new[-1].number}", new, waiting))
    if plan.set_off:
        with suppress(ClientError):  # the files are written, and the service counts this each morning
            await posting.count(await asyncio.to_thread(open_books, folder), client)
    elif waiting:
        with suppress(ClientError):
            await reserve_for_books(await asyncio.to_thread(open_books, folder), client)
    return BankFiles(written, refused)


def update_owed(folder: Path, changed: Set[int], waiting: Set[int]) -> None:
    """Rewrite the `owed` files that contain invoices whose payments were put on hold or released."""
    for file in sorted((folder / BANK).glob("owed-*.json")):
        first, last = map(int, file.stem.split("-")[1:3])
        if any(first <= each <= last for each in changed):
            invoices = read_invoices(
                folder, (each for each in issued_numbers(folder) if first <= each <= last)
            )
            _write_owed(folder, f"{first}-{last}", invoices, waiting)


def _write_owed(folder: Path, span: str, invoices: Sequence[IssuedInvoice], waiting: Set[int]) -> Path:
    """Write the input of `wattloom bill received`, without debits that the bank never got."""
    file = folder / BANK / f"owed-{span}.json"
    asked = [each for each in invoices if each.number not in waiting]
    files.replace(file, encode(collection_of(asked, span)), mode=files.PRIVATE)
    files.sync_folder(file.parent)
    return file


def _draw(ready: Sequence[Instruction], checker: Checker) -> list[tuple[str, list[int], bytes]]:
    """Build the XML files of debits and of payouts; return (kind, invoice numbers, content) for each."""
    drawn = []
    for kind, sign in (("debits", 1), ("payouts", -1)):
        if chosen := [each for each in ready if each.cents * sign > 0]:
            content = draw_file(
                checker.customers.utility, chosen, today=checker.today, earlier=checker.earlier
            )
            drawn.append((kind, [each.invoice.number for each in chosen], content))
    return drawn


def _new_file(folder: Path, kind: str, numbers: list[int], new: Sequence[IssuedInvoice]) -> Path:
    """Return an unused path for a bank file, named by its kind and its range of invoices."""
    is_first = bool(new) and numbers[0] >= new[0].number
    span = f"{new[0].number if is_first else numbers[0]}-{new[-1].number if new else numbers[-1]}"
    names = (f"{kind}-{span}-{turn}" if turn > 1 else f"{kind}-{span}" for turn in count(2 - is_first))
    return next(each for each in (folder / BANK / f"{name}.xml" for name in names) if not each.exists())


async def book_payouts(folder: Path, client: LedgerClient) -> tuple[int, ...]:
    """After a ledger restore, book the lost payouts again; return the invoices that could not be booked."""
    gap = read_gap(folder)
    if not gap.unbooked:
        return ()
    invoices = read_invoices(folder, issued_numbers(folder) & set(gap.unbooked))
    corrections = {each.number for each in invoices if each.corrects is not None or each.payment.is_whole}
    booked = await take_out(client, invoices, from_credit=corrections)
    left = tuple(sorted(set(gap.unbooked) - {each.number for each in booked}))
    write_gap(folder, replace(gap, unbooked=left))
    return left


def collection_of(invoices: Sequence[IssuedInvoice], numbers: str) -> Collection:
    """Return the amounts to post to the ledger once banks have collected these invoices."""
    owed_nano: dict[str, int] = {}
    for invoice in invoices:
        if invoice.payment.ledger_nano > 0:
            owed_nano[invoice.party_id] = owed_nano.get(invoice.party_id, 0) + invoice.payment.ledger_nano
    return Collection(reference=f"invoices-{numbers}", owed_nano=owed_nano)
