"""The clerk's work with customers' accounts: write debts off, and give several homes one account."""

from collections.abc import Sequence
from datetime import date
from typing import Final

from msgspec.structs import replace

from market.billing.bank.account import AccountBalance, balance_of
from market.billing.bank.account_terms import AccountTerms, write_terms
from market.billing.bank.arrears import is_unanswered
from market.billing.bank.booking import claims_of
from market.billing.bank.items import Claim, Receivables
from market.billing.bank.journal import JournalStep, MovementSource, WriteOff
from market.billing.bank.open_books import open_books
from market.billing.bills.key import SAME_FORM, BillingError, InvoicesRefused
from market.billing.invoicing.numbering import require_resumed, writing
from market.office.bank.bank_files import TIMEOUT_S
from market.office.changes.change_log import command_user, log_action
from market.office.customers.lookup import customers_of
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from wattloom.messages import Message, Remedy, Text, joined

LONGEST_NOTE: Final = 140


def plan_write_off(
    books: Receivables, numbers: Sequence[int], note: str, today: date, *, undo: bool = False
) -> JournalStep:
    """Build the journal step that writes off open amounts (or undoes that), and apply it to `books`.

    Raises
    ------
    BillingError : names each invoice that cannot be written off, and why
    """
    if not 0 < len(note.strip()) <= LONGEST_NOTE or not note.isprintable():
        raise BillingError(
            "note: say why in at most %(most)s characters, such as: insolvent", most=LONGEST_NOTE
        )
    claims = claims_of(books, numbers)
    reasons = ((each.head.number, _hindrance(each, today, undo=undo)) for each in claims)
    wrong = [
        Message("invoice %(number)s: %(reason)s", number=number, reason=why) for number, why in reasons if why
    ]
    if wrong:
        raise InvoicesRefused(wrong)
    write_offs = (
        WriteOff(number=each.head.number, cents=-each.waived_cents if undo else each.open_cents, note=note)
        for each in claims
    )
    step = JournalStep(booked_on=today, write_offs=tuple(write_offs))
    books.follow(books.journal.after(step))
    return step


def _hindrance(claim: Claim, today: date, *, undo: bool) -> Text:
    if undo:
        return "" if claim.waived_cents else Message("nothing of it is written off")
    if claim.open_cents <= 0:
        marks = [each.movement_id for _, each in claim.booked if each.source is MovementSource.CLERK]
        if claim.by_hand_cents > 0:
            return Message(
                "is marked as paid; if no money came, set the movement %(movement)s aside first",
                movement=marks[-1],
            )
        return Message("nothing of it is open")
    if claim.collecting_cents and not is_unanswered(claim.item(), today):
        order = claim.orders[-1]
        return Message(
            "is being collected by %(file)s on %(day)s; hand in the statement of that day first",
            file=order.file,
            day=order.day,
        )
    return ""


def join(
    town: Town,
    records: Records,
    homes: Sequence[str],
    *,
    separate: bool,
    anyway: bool,
    save: bool,
    by: ChangeAuthor | None = None,
) -> list[AccountBalance]:
    """Merge the homes' accounts, or split them again with `separate`; return the resulting balances.

    Raises
    ------
    BillingError : a home is unknown, or the customers' names differ and `anyway` is not set
    """
    folder = town.invoices
    customers = customers_of(town, records).homes
    homes = list(dict.fromkeys(homes))
    if len(homes) < 2 - separate:
        raise BillingError("name the homes, such as home0001 home0002; at least two to join them")
    with writing(folder, patience_s=TIMEOUT_S):
        require_resumed(folder)
        books = open_books(folder)
        if unknown := [each for each in homes if each not in customers and each not in books.tenancies]:
            remedy = Remedy(
                "look at the list of homes",
                command=["wattloom", "market", "homes", town.path],
                page="homes.show",
            )
            raise BillingError("%(home)s has no customer", home=repr(unknown[0][:80]), remedy=remedy)
        names = sorted({customers[each].name for each in homes if each in customers})
        if len(names) > 1 and not (separate or anyway):
            raise BillingError(
                "the homes' customers are %(names)s and %(last)s: each would see and pay the "
                "other's invoices",
                names=joined(names[:-1]),
                last=names[-1],
                remedy=Remedy("confirm that they are one customer", place="--anyway", page=SAME_FORM),
            )
        tenancies = {books.tenancies.get(each, each) for each in homes}
        concerned = {each for home in homes for each in books.terms.homes_of(books.account_of(home))}
        terms = _regrouped(books.terms, tenancies, separate=separate)
        if save:
            write_terms(folder, terms)
        before = books
        books = open_books(folder, terms=terms)
    for home in sorted(concerned & customers.keys()) if save else ():
        old = _joined_with(before, home)
        new = _joined_with(books, home)
        log_action(records, by or command_user(), ChangeSubject.ACCOUNT, home, old, new)
    return [balance_of(books, each) for each in sorted(set(map(books.account_of, concerned)))]


def _joined_with(books: Receivables, home: str) -> dict[str, str]:
    return {"joined_with": ", ".join(sorted(books.terms.homes_of(books.account_of(home)) - {home}))}


def _regrouped(terms: AccountTerms, tenancies: set[str], *, separate: bool) -> AccountTerms:
    """Return the terms with the tenancies' accounts merged, or with each split off if `separate`."""
    groups: dict[str, set[str]] = {}
    for each, account in terms.joined.items():
        groups.setdefault(account, set()).add(each)
    if separate:
        found = [each - tenancies for each in groups.values()]
    else:
        whole = tenancies.union(*(each for each in groups.values() if each & tenancies))
        found = [whole, *(each for each in groups.values() if not each & whole)]
    return replace(terms, joined={each: min(group) for group in found if len(group) > 1 for each in group})
