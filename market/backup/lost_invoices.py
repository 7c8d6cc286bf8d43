"""Invoices after a restore: hold them until the operator names the last number sent, then resume."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from identity import files
from market.backup.printed_numbers import count_lost, next_printed
from market.backup.tar_file import BackupError
from market.billing.bank import sepa
from market.billing.bank.account import balance_of
from market.billing.bank.account_terms import ACCOUNTS
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import read_invoices
from market.billing.bank.payout_limit import REGISTER
from market.billing.bank.waiting_payments import WAITING, doubt_waiting, read_waiting
from market.billing.invoicing import numbering
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.invoice_terms import TERMS, read_terms, write_terms
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_weights import read_weights, write_weights
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import BANK, ISSUED, REMINDERS, Gap
from market.billing.letters.outbox import MAIL, doubt_unsent
from market.corrections.decisions import late_decision_backup
from market.local_time import local_time
from market.office.homes.lost_homes import misnamed_homes
from market.office.invoice_runs.after_restore import end_credit_requests, of_lost_homes
from market.office.invoice_runs.report import last_run
from market.service.schedule import agenda
from market.storage.agenda import INCOMPLETE, WAITS, Duty
from market.storage.folder import Town
from market.storage.modes import MONTHS


class Resumed(NamedTuple):
    """The result of `resume`: `copied` invoices were recovered from a copy, `lost` numbers stay unused.

    The `unbanked` invoices exist, but no bank file is written for them. The payments of the `held` invoices
    wait until they are released. `earnings_cents` are earnings that were left in the homes' accounts, and
    that lost invoices may already have paid out. `unknown_homes` have invoices in the copy, but are missing
    from the records. `credits_cents` are the credits in the customers' accounts, by the accounts' homes,
    which lost invoices may already have set off. `decided_homes` have a late correction that a clerk decided
    on lost readings or moves, and `lacks_decisions` tells that no copy has brought such decisions.
    `ended_requests` asked for credits that may have been approved since the backup. `unknown_meters` have
    weights in the copy, but are missing from the backup.
    """

    next_number: int
    copied: int
    lost: range
    lost_months: tuple[str, ...]
    unbanked: range
    held: range = range(0)
    earnings_cents: Mapping[str, int] = MappingProxyType({})
    unknown_homes: tuple[str, ...] = ()
    credits_cents: Mapping[str, int] = MappingProxyType({})
    next_printed: str = ""
    decided_homes: tuple[str, ...] = ()
    lacks_decisions: bool = False
    ended_requests: tuple[int, ...] = ()
    unknown_meters: tuple[str, ...] = ()


def hold(town: Town, *, made_at_s: int, now_s: int, seen_number: int = 0) -> Gap:
    """Put a restored town's invoices on hold until `resume`; times are the market's, Unix seconds."""
    folder = town.invoices
    before = numbering.read_gap(folder)
    days = [local_time(at_s, town.settings.zone).date() for at_s in _runs(town, made_at_s, now_s)]
    with town.records() as records:
        homes = tuple(each.home for each in records.households())
    gap = replace(
        before,
        held_since_s=now_s,
        months_in_doubt=tuple(sorted({*before.months_in_doubt, *(m for day in days for m in _months(day))})),
        seen_number=max(before.seen_number, seen_number),
        restored_homes=homes if before.restored_homes is UNSET else before.restored_homes,
    )
    numbering.write_gap(folder, gap)
    return gap


def resume(
    town: Town, last_invoice: int | None, *, copy: Path | None = None, last_printed: Sequence[str] = ()
) -> Resumed:
    """Resume invoicing after the last number sent; a later `copy` of the folder recovers lost invoices.

    Give the last running number, the last printed number of each range, or both.

    Raises
    ------
    BackupError, BillingError : they are not held, or the number or the copy cannot be right; nothing changed
    """
    folder = town.invoices
    gap = numbering.read_gap(folder)
    own = numbering.last_number(folder)
    if gap.held_since_s is None:
        problem = f"{town.path}: its invoices are not held; the next one has the number {own + 1}"
        if copy is not None:
            problem += "; to use --copy, restore again into a new folder, without --last-invoice"
        raise BackupError(problem)
    found = [] if copy is None else _invoices_in(copy, town, after=own)
    decisions = [] if copy is None else late_decision_backup.read_decisions(copy)
    known = max([own, *(each.number for each in found)])
    most_lost = count_lost(town, last_printed, found) if last_printed else 0
    if last_invoice is None:
        last_invoice = known + most_lost
    elif most_lost:
        require_at_least(last_invoice, known + (most_lost + 1) // 2, "the printed numbers lead up to")
    require_at_least(last_invoice, known, "the backup has" if known == own else "the copy has")
    require_at_least(last_invoice, gap.seen_number, "the ledger has a payment of")
    with town.records() as records:
        homes = {each.home for each in records.households()}
        entered = set() if gap.restored_homes is UNSET else homes.difference(gap.restored_homes)
        misnamed = misnamed_homes(town, records, [each for each in found if each.home in entered])
    if misnamed:
        raise BackupError(
            f"--copy {copy}: has other customers' invoices for {', '.join(misnamed)}, which you have entered "
            "since the restore; restore again into a new folder, and give the copy before you enter homes"
        )
    unknown = {each.home for each in of_lost_homes(town, found, homes)}
    earnings_cents = _earnings_cents(folder, found) if last_invoice > known else {}
    unknown_meters = []
    if copy is not None and found:  # a copy without new invoices may be older than the backup
        # An erased home has left its key folder, and its name is never used again.
        erased = {each.name for each in town.keys.iterdir()} - homes
        named = (homes - entered) | erased | {each.home for each in found}
        unknown_meters = _take_terms_and_weights(town, copy, named)
    with town.records() as records:  # before the merge, after which no invoice counts as new
        decided_homes = late_decision_backup.restore_decisions(town, records, decisions, found)
        ended_requests = end_credit_requests(records, found, has_lost=last_invoice > known)
    doubt_waiting(folder, copy)
    if copy is not None:
        is_solo = not town.settings.ledger.gateways
        paid_out = [each.number for each in _paid_out(copy, found)] if is_solo else []
        gap = replace(gap, unbooked=tuple(sorted({*gap.unbooked, *paid_out})))
        numbering.write_gap(folder, gap)  # first: after a kill these invoices are no longer new
        _merge(copy, folder)
    lost = range(known + 1, last_invoice + 1)
    months = tuple[str, ...]()
    restored_on = local_time(gap.held_since_s or 0, town.settings.zone).date()
    if lost:
        months = tuple(sorted({*gap.months_in_doubt, *_months(restored_on)}))  # a clerk may run on any day
    # If the backup was taken after the invoices but before their bank files, the old machine may have written
    # those bank files.
    unbanked = range(numbering.last_banked(folder) + 1, known + 1 if lost or gap.months_in_doubt else 0)
    # Even if no invoice run was due, a clerk's charge or credit can go into a bank file on any morning.
    held = range(numbering.last_banked(folder) + 1, 0 if unbanked else known + 1)
    payouts = [
        each.number
        for each in read_invoices(folder, numbering.issued_numbers(folder) & set(unbanked))
        if sepa.can_pay_out(each)
    ]
    doubt_waiting(folder, also=set(held), unbanked=payouts)
    credits_cents = _credits_cents(folder) if lost else {}
    still_last = () if lost else gap.last_printed or ()
    resumed = Gap(
        last_number=last_invoice if lost or unbanked else gap.last_number,
        lost_months=tuple(sorted({*gap.lost_months, *months})),
        unbooked=gap.unbooked,
        void_months=gap.void_months,
        last_printed=(*still_last, *last_printed) or UNSET,
    )
    doubt_unsent(folder, town.settings.mail.invoices_from if town.settings.mail else None)
    numbering.write_gap(folder, resumed)
    return Resumed(
        next_number=last_invoice + 1,
        copied=len(found),
        lost=lost,
        lost_months=months,
        unbanked=unbanked,
        held=held,
        earnings_cents=earnings_cents,
        unknown_homes=tuple(sorted(unknown)),
        credits_cents=credits_cents,
        next_printed=next_printed(town, last_invoice + 1, restored_on.year),
        decided_homes=tuple(decided_homes),
        lacks_decisions=copy is None or not late_decision_backup.has_decisions(copy),
        ended_requests=tuple(ended_requests),
        unknown_meters=tuple(unknown_meters),
    )


def _take_terms_and_weights(town: Town, copy: Path, homes: set[str]) -> list[str]:
    """Store the terms and weights by which a copy's invoices were written; return the meters left out.

    Without the weights, a run would invoice a meter for which the members have already paid. Only the entries
    of `homes` are taken, because any other name may be given to another customer.
    """
    period = town.settings.day.invoice_period
    terms = read_terms(copy, period).homes
    weights = read_weights(copy)
    if (copy / TERMS).exists():
        write_terms(town.invoices, {home: each for home, each in terms.items() if home in homes})
    if weights:
        write_weights(town.invoices, [each for each in weights if each.meter in homes])
    return sorted({each.meter for each in weights} - homes)


def _credits_cents(folder: Path) -> dict[str, int]:
    """Return the credits that no bank file pays out, by the homes of each account."""
    books = Receivables(folder)
    credits_cents: dict[str, int] = {}
    for balance in (balance_of(books, account) for account in sorted(books.cases)):
        if balance.refund_cents:
            homes = " and ".join(balance.homes)
            credits_cents[homes] = credits_cents.get(homes, 0) + balance.refund_cents
    return credits_cents


def _earnings_cents(folder: Path, copied: list[IssuedInvoice]) -> dict[str, int]:
    """Return the earnings that the next run would have paid, except those reported by an earlier restore."""
    issued = [*read_issued(folder, since=date.max), *copied]
    lost = numbering.last_lost(folder)
    latest = {each.home: each.payment.credit_cents for each in issued if each.months and each.number > lost}
    return {home: cents for home, cents in sorted(latest.items()) if cents}


def _runs(town: Town, made_at_s: int, now_s: int) -> Iterator[int]:
    """Yield the due times of invoice runs that were not complete when the backup was taken."""
    with town.records() as records:
        last = records.last_entry()
        waiting = records.entries(WAITS)
        newest = records.last_of(Duty.INVOICES)
    if newest is not None and newest.outcome == INCOMPLETE:  # each morning's bills may have completed them
        yield newest.at_s
    if (run := last_run(town)) is not None and (run.held or not run.is_finished):
        yield town.settings.slots_of(months_later(run.through, 1)).start
    yield from (each.at_s for each in waiting if each.duty is Duty.INVOICES)
    for event in agenda(town.settings, after=(made_at_s, Duty.SLOT) if last is None else last[:2]):
        if event.at_s > now_s:
            return
        if event.duty is Duty.INVOICES:
            yield event.at_s


def _months(day: date) -> Iterator[str]:
    """Yield the past months, such as 2026-03, that an invoice run on `day` can cover."""
    for _ in range(MONTHS):
        day = day.replace(day=1) - timedelta(days=1)
        yield f"{day:%Y-%m}"


def require_at_least(last_invoice: int, number: int, source: str) -> None:
    """Raise `BackupError` if an operator names a lower last invoice than one that is known."""
    if last_invoice < number:
        raise BackupError(
            f"--last-invoice {last_invoice}: {source} invoice {number}; name the highest number that was "
            f"written, {number} or more"
        )


def _invoices_in(copy: Path, town: Town, *, after: int) -> list[IssuedInvoice]:
    """Return a copy's new invoices; raise unless they continue the folder's without a gap."""
    folder = town.invoices
    found = [each for each in read_issued(copy) if each.number > after]
    remedy = "name a whole copy of this market's folder invoices, or leave --copy out"
    if not numbering.issued_numbers(copy):
        raise BackupError(f"--copy {copy}: has no {ISSUED}/NUMBER.json; {remedy}")
    for name in _names_in(copy):
        if name.parts[0] == ISSUED and (folder / name).exists() and not _are_same(copy / name, folder / name):
            raise BackupError(f"--copy {copy}: its {name} is another invoice than the market's; {remedy}")
    for number, each in enumerate(found, start=after + 1):
        if each.number != number or not (copy / each.month / f"{each.home}-{number}.pdf").is_file():
            raise BackupError(f"--copy {copy}: lacks invoice {number}; {remedy}")
        if not each.party_id.startswith(town.party("")):
            raise BackupError(f"--copy {copy}: invoice {number} is for {each.party_id}; {remedy}")
    banked = numbering.last_banked(copy)
    # A clerk's documents move nothing on the ledger, and get their bank files later.
    if any(each.number > banked and each.payment.ledger_nano for each in found):
        raise BackupError(f"--copy {copy}: lacks the {BANK} files of invoice {found[-1].number}; {remedy}")
    return found


def _paid_out(copy: Path, found: list[IssuedInvoice]) -> list[IssuedInvoice]:
    """Return the invoices paid out from the ledger; bank files omit those that the ledger refused."""
    written = "".join(file.read_text(encoding="utf-8") for file in (copy / BANK).glob("payouts-*.xml"))
    set_off = read_waiting(copy).set_off
    return [
        each
        for each in found
        if each.payment.ledger_nano < 0
        and (f">{each.reference}<" in written or each.number in set_off or not sepa.can_pay_out(each))
    ]


def _names_in(copy: Path) -> list[Path]:
    """Return the files of a copy, with the invoices last and in order of their numbers.

    An invoice counts as sent as soon as its own file is in place.
    """
    patterns = ("????-??/*", f"{BANK}/*", f"{REMINDERS}/*", f"{MAIL}/*.json", ACCOUNTS, REGISTER)
    found = [file for pattern in patterns for file in copy.glob(pattern) if file.is_file()]
    found = [file for file in found if file.name != WAITING]  # the two lists are joined
    found += [copy / ISSUED / f"{number}.json" for number in sorted(numbering.issued_numbers(copy))]
    return [file.relative_to(copy) for file in found]


def _merge(copy: Path, folder: Path) -> None:
    for name in _names_in(copy):
        if not (folder / name).exists() or not _are_same(copy / name, folder / name):
            files.replace(folder / name, (copy / name).read_bytes(), mode=files.PRIVATE)
    for inner in filter(Path.is_dir, folder.iterdir()):
        files.sync_folder(inner)


def _are_same(one: Path, other: Path) -> bool:
    return one.read_bytes() == other.read_bytes()
