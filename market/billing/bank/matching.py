"""Match bank movements to invoices. Uncertain cases are left to the clerk, with a suggestion.

A direct debit or payout is known by its end-to-end ID. A transfer must name its invoice, and since the
utility's other business has invoices too, its amount or its payer must fit as well. The reference of a
QR-bill is ours alone, so anybody may pay by it. Anybody can put our ID on a transfer, so a return needs
more evidence than that.
"""

import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

import stdnum.iban

from market.billing.bank.items import Claim, Receivables
from market.billing.bank.journal import Decision, Doubt, Movement
from market.billing.bank.payment_orders import Order
from market.billing.bank.swiss import referenced_numbers
from market.billing.invoicing.ranges import PRINTED, printed_in

MAX_FEE_CENTS: Final = 3_000
"""Largest difference between a return and its order that counts as a fee unless the bank states one."""

_WORD = r"(?:invoices?|inv|rechnung(?:en|s)?|rechn|rg|re)"
_SIGN = r"(?:[\s.:#-]*(?:number|nummer|nr|no))?[\s.:#-]*"
_NUMBER = r"[0-9]{1,9}(?![0-9a-z]|[-./,][0-9])"
"""Matches an invoice number, but not the start of a date, an amount or another kind of number."""
NAMED: Final = re.compile(rf"(?<![a-z]){_WORD}{_SIGN}({_NUMBER}(?:\s*(?:,|\+|&|and|und)\s*{_NUMBER})*)")

_GLUED = r"(?:invoice|rechnung|gutschrift|nummer|nr|no|referenz|reference|ref|svwz)"
"""Words that a bank may join to the number after them, when it removes a line break."""
_GAP = r"[\s./_\u2010-\u2015-]{0,3}"

STATEMENT: Final = re.compile(r"[0-9]{4}-[0-9]{2}/[a-z0-9-]+/[a-z0-9-]+", re.IGNORECASE)
"""Matches the reference of a statement between utilities."""

MAX_SUGGESTED: Final = 5


def numbers_in(text: str) -> list[int]:
    """Return the invoice numbers in a text such as "Rechnung Nr. 17 und 18"."""
    lists = NAMED.findall(text.casefold())
    return list(dict.fromkeys(int(number) for each in lists for number in re.findall(r"[0-9]+", each)))


def _mangled_numbers(prefixes: Iterable[str]) -> re.Pattern[str]:
    """Return a pattern for printed invoice numbers that also matches them after a bank has altered them.

    Banks replace or drop the hyphens, and break a text into lines of a fixed length, wherever that falls.
    The groups are the prefix, the year and the serial number.
    """
    names = "|".join(r"\s?".join(each) for each in sorted(prefixes))
    year, serial = r"2(?:\s?[0-9]){3}", r"[0-9](?:\s?[0-9]){3}[0-9]{0,5}(?![0-9])"
    return re.compile(rf"(?<![a-z]){_GLUED}?({names}){_GAP}({year}){_GAP}({serial})", re.IGNORECASE)


class Matcher:
    """Matches movements to invoices, using the current state of the books."""

    def __init__(self, books: Receivables) -> None:
        self._books = books
        self._batches = {each.batch_id for each in books.orders.values()} - {""}
        self._orders_by_iban: dict[str, list[Order]] = defaultdict(list)
        for order in books.orders.values():
            self._orders_by_iban[order.iban].append(order)
        self._by_iban: dict[str, list[int]] = defaultdict(list)
        self._by_printed: dict[str, int] = {}
        for number, head in books.heads.items():
            first = head.special.copy_of if head.special else None
            self._by_printed |= dict.fromkeys(
                printed_in(head.numbers.text if head.numbers else ""), first or number
            )
            if head.customer.iban:
                self._by_iban[stdnum.iban.compact(head.customer.iban)].append(number)
        self._statements = {  # a later document replaces one that was cancelled
            _letters_and_digits(head.statement.reference): number
            for number, head in sorted(books.heads.items())
            if head.statement and head.corrects is None and head.payment.due_cents > 0
        }
        self._mangled = _mangled_numbers({each.partition("-")[0] for each in self._by_printed})

    def decide(self, movement: Movement) -> Decision:
        """Return the invoices that a movement pays, or the reason for doubt."""
        # Another utility's end-to-end ID has its own document's number, which is also one of ours.
        if decision := self._by_statement(movement):
            return decision
        order = self._books.orders.get(movement.end_to_end_id)
        # A customer's transfer may bear the same ID, such as after a returned debit.
        if order is not None and not (movement.is_transfer and order.cents > 0 and not movement.reason):
            return self._by_order(movement, order)
        referenced = referenced_numbers(movement.text)
        numbers = referenced or self._named(f"{movement.text} ; {movement.end_to_end_id}")
        named = [self._books.claims[each] for each in numbers if each in self._books.claims]
        if not named:
            doubt = Doubt.OTHER_AMOUNT if movement.batch_id in self._batches else Doubt.NO_DETAILS
            return self._in_doubt(movement, doubt if movement.is_lump else Doubt.NO_INVOICE)
        if len(named) == len(numbers) and self._is_sure(movement, named, has_reference=bool(referenced)):
            return share_out(movement, named)
        return self._in_doubt(movement, Doubt.OTHER_PAYER, [each.head.number for each in named])

    def _by_statement(self, movement: Movement) -> Decision | None:
        """Assign another utility's transfer by its statement's reference; None for other movements."""
        if movement.cents <= 0 or movement.reason or movement.is_reversal:
            return None
        text = _letters_and_digits(movement.text)
        named = [reference for reference in self._statements if reference in text]
        if not named:  # the partner may pay before we have written our invoice
            is_early = STATEMENT.fullmatch(movement.text.strip()) and not self._is_our_payout(movement)
            return self._in_doubt(movement, Doubt.NO_INVOICE) if is_early else None
        claim = self._books.claims[self._statements[max(named, key=len)]]  # one name may begin with another
        # The ledger takes no booking back, so a clerk decides about anything unusual.
        if _is_customer(movement, claim) and movement.cents <= claim.unpaid_cents:
            return share_out(movement, [claim])
        return self._in_doubt(movement, Doubt.OTHER_PAYER, [claim.head.number])

    def _is_our_payout(self, movement: Movement) -> bool:
        """Tell whether money comes back under the ID and the text of our own transfer to a partner."""
        order = self._books.orders.get(movement.end_to_end_id)
        statement = self._books.heads[order.number].statement if order else None
        return statement is not None and statement.reference == movement.text.strip()

    def _named(self, text: str) -> list[int]:
        """Return the invoices that a text names, by their printed numbers or their plain ones."""
        if self._by_printed:
            text = self._mangled.sub(lambda found: f" {''.join('-'.join(found.groups()).split())}", text)
        printed = [self._by_printed[each] for each in printed_in(text) if each in self._by_printed]
        rest = PRINTED.sub(";", text) if printed else text  # RE 2026 0001 is not invoice 2026
        return list(dict.fromkeys([*printed, *numbers_in(rest)]))

    def _by_order(self, movement: Movement, order: Order) -> Decision:
        claim = self._books.claims[order.number]
        decision = _for_order(movement, order)
        if decision is None:
            return self._in_doubt(movement, Doubt.OTHER_AMOUNT, [order.number])
        if decision.is_return and not _proves_return(movement, order, decision.fee_cents):
            return self._in_doubt(movement, Doubt.OTHER_PAYER, [order.number])
        name = order.end_to_end_id
        if decision.is_return:
            is_again = name in claim.undone
        else:
            is_again = name in claim.answered and name not in claim.implied | claim.undone
        return self._in_doubt(movement, Doubt.MAYBE_TWICE, [order.number]) if is_again else decision

    def _is_sure(self, movement: Movement, named: Sequence[Claim], *, has_reference: bool) -> bool:
        if any(movement.day < each.head.issued_on for each in named):
            return False
        is_customer = all(_is_customer(movement, each) for each in named)
        is_exact = movement.cents == sum(each.unpaid_cents for each in named)
        if movement.cents < 0:  # the utility pays its suppliers' invoices, too
            is_reversed = movement.is_reversal and len(named) == 1 and named[0].moved_cents >= -movement.cents
            return is_customer and (is_exact or is_reversed)
        if movement.reason or movement.is_reversal:
            return False
        if len(named) == 1:
            # A credit note asks for all that is left of a case, under the reference of its oldest document.
            case_cents = sum(max(each.unpaid_cents, 0) for each in self._books.case_of(named[0].head.number))
            is_exact = is_exact or movement.cents == case_cents
        if has_reference and len(named) == 1 and (is_exact or movement.cents <= named[0].unpaid_cents):
            return True
        if is_customer:
            return is_exact or len(named) == 1
        return is_exact and movement.iban not in self._by_iban  # another customer may have mistyped

    def _in_doubt(self, movement: Movement, doubt: Doubt, named: Sequence[int] = ()) -> Decision:
        own = (each for each in self._by_iban.get(movement.iban, ()) if self._books.claims[each].unpaid_cents)
        suggested = tuple(dict.fromkeys([*named, *self._maybe_returned(movement), *own]))[:MAX_SUGGESTED]
        return Decision(movement_id=movement.movement_id, doubt=doubt, suggested=suggested)

    def _maybe_returned(self, movement: Movement) -> list[int]:
        """Return the invoices whose orders a movement may undo: exact amounts first, then the latest."""
        orders = self._orders_by_iban.get(movement.iban, []) if movement.iban else []
        if not orders and movement.reason:  # the bank names no account, or the utility's own
            orders = [
                each
                for each in self._books.orders.values()
                if -each.cents == movement.cents + movement.fee_cents
            ]
        found = []
        for order in orders:
            decision = _for_order(movement, order)
            is_undone = order.end_to_end_id in self._books.claims[order.number].undone
            if (
                decision
                and decision.is_return
                and not is_undone
                and _proves_amount(movement, decision.fee_cents)
            ):
                found.append(
                    (decision.fee_cents != movement.fee_cents, abs(movement.day - order.day), order.number)
                )
        return [number for *_, number in sorted(found)]


def share_out(movement: Movement, claims: Sequence[Claim]) -> Decision:
    """Allocate a movement to invoices in order; any surplus goes to the last one.

    If it fits an invoice's order, it counts as that order or its return: the bank may have dropped our ID.
    """
    if len(claims) == 1 and claims[0].orders:
        named = [each for each in claims[0].orders if each.end_to_end_id == movement.end_to_end_id]
        order = named[0] if named and movement.cents < 0 else claims[0].orders[-1]
        decision = _for_order(movement, order)
        has_fee = movement.reason or (named and movement.cents < 0)
        if (
            decision is not None
            and decision.is_return
            and (has_fee or decision.fee_cents in {0, movement.fee_cents})
        ):
            return decision
        is_own_transfer = movement.is_transfer and order.cents > 0
        if decision is not None and not decision.is_return and claims[0].awaited and not is_own_transfer:
            return decision
    sign = 1 if movement.cents > 0 else -1
    left_cents = movement.cents
    shares = dict[int, int]()
    for claim in sorted(claims, key=lambda each: sign * each.unpaid_cents >= 0):  # credits are set off first
        shares[last := claim.head.number] = sign * min(sign * claim.unpaid_cents, max(sign * left_cents, 0))
        left_cents -= shares[last]
    shares[last] += left_cents
    return Decision(
        movement_id=movement.movement_id, shares={n: cents for n, cents in shares.items() if cents}
    )


def _for_order(movement: Movement, order: Order) -> Decision | None:
    """Assign a movement to a payment order, as its execution or return; None if the amounts differ."""
    is_return = movement.cents * order.cents < 0
    cents = -order.cents if is_return else order.cents
    fee_cents = cents - movement.cents
    is_undone = is_return or movement.is_reversal
    if fee_cents not in {0, movement.fee_cents} and not (is_undone and 0 < fee_cents <= MAX_FEE_CENTS):
        is_fee_back = movement.is_reversal and not is_return and -MAX_FEE_CENTS <= fee_cents < 0
        if not is_fee_back:
            return None
    return Decision(
        movement_id=movement.movement_id,
        shares={order.number: cents},
        fee_cents=fee_cents,
        order=order.end_to_end_id,
        is_return=is_return,
    )


def _proves_return(movement: Movement, order: Order, fee_cents: int) -> bool:
    """Tell whether a movement returns an order: the amount fits, and it is marked or has the same IBAN."""
    is_marked = bool(movement.reason) or movement.is_reversal
    return (is_marked or movement.iban == order.iban) and _proves_amount(movement, fee_cents)


def _proves_amount(movement: Movement, fee_cents: int) -> bool:
    """Tell whether a return's difference to its order can be taken for a fee.

    If money comes in, the utility owes the whole payout again. So a payee must not get that for one cent.
    """
    if fee_cents in {0, movement.fee_cents} or movement.cents < 0:
        return True
    return (bool(movement.reason) or movement.is_reversal) and fee_cents < movement.cents


def _is_customer(movement: Movement, claim: Claim) -> bool:
    """Tell whether the other party has the account of the invoice's customer, or every word of the name."""
    customer = claim.head.customer
    if movement.iban and movement.iban == stdnum.iban.compact(customer.iban):
        return True
    names = (_words(each) for each in (customer.name, customer.account_holder))
    return any(each and each <= _words(movement.name) for each in names)


def _letters_and_digits(text: str) -> str:
    """Return a text without the signs and line breaks that banks change."""
    return re.sub(r"[^a-z0-9]", "", text.casefold())


def _words(name: str) -> set[str]:
    """Return a name's words so that Müller, MUELLER and Muller are the same."""
    plain = "".join(each for each in unicodedata.normalize("NFKD", name) if not unicodedata.combining(each))
    return set(re.findall(r"\w+", re.sub(r"([aou])e", r"\1", plain.casefold())))
