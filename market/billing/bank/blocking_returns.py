"""Accounts and mandates blocked by a returned payment: another order would bounce too, and cost a fee."""

from collections import defaultdict
from pathlib import Path
from typing import Final

import stdnum.iban

from market.billing.bank.checks import FieldFault
from market.billing.bank.journal import Journal, read_journal
from market.billing.bank.pain import Instruction
from market.billing.bank.payment_orders import Order, read_orders
from market.billing.bank.return_reasons import (
    ENDS_ACCOUNT,
    ENDS_MANDATE,
    NEW_ACCOUNT,
    NEW_MANDATE,
    reason_in_words,
)
from market.billing.index import IN_LIST, Index, ask_index
from wattloom.messages import Message

FIELDS: Final = ("iban.returned", "mandate.returned")
"""Field names of the faults that a return causes; the clerk may override these faults."""


class BlockingReturns:
    """The returns that block later payments, until a statement shows that such a payment succeeded."""

    def __init__(self, folder: Path) -> None:
        indexed = ask_index(folder, _of_returning_accounts, every_document=False)
        orders, journal = indexed or (read_orders(folder), read_journal(folder))
        by_id = {each.end_to_end_id: each for each in orders}
        shown = [each for each in journal.decisions.values() if each.order in by_id]
        undone = {each.order for each in shown if each.is_return}
        self._returns: dict[str, list[tuple[Order, str]]] = defaultdict(list)
        for outcome in sorted(shown, key=lambda each: journal.movements[each.movement_id].day):
            order, movement = by_id[outcome.order], journal.movements[outcome.movement_id]
            returns = self._returns[order.iban]
            if outcome.is_return and movement.reason in ENDS_ACCOUNT | ENDS_MANDATE:
                returns.append((order, movement.reason))
            elif outcome.order not in undone:
                returns[:] = [
                    (back, reason)
                    for back, reason in returns
                    if back.day >= order.day or not _stops(back, reason, order.mandate)
                ]

    def faults(self, it: Instruction) -> list[FieldFault]:
        """Return the latest return that blocks a payment, as a fault, if there is one."""
        mandate = it.customer.mandate.reference if it.customer.mandate and it.cents > 0 else ""
        for order, reason in reversed(self._returns.get(stdnum.iban.compact(it.customer.iban), [])):
            if _stops(order, reason, mandate):
                is_of_account = reason in ENDS_ACCOUNT
                what = Message(
                    "the payment of invoice %(number)s came back (%(code)s). %(reason)s %(advice)s, or "
                    "release the payment",
                    number=order.number,
                    code=reason,
                    reason=reason_in_words(reason),
                    advice=NEW_ACCOUNT if is_of_account else NEW_MANDATE,
                )
                return [FieldFault(FIELDS[0] if is_of_account else FIELDS[1], what)]
        return []


def _of_returning_accounts(index: Index) -> tuple[list[Order], Journal]:
    """Return the orders and journal entries of the bank accounts that may have had a blocking return."""
    returns = f"SELECT subject FROM entries WHERE reason {IN_LIST}"
    numbers = f"SELECT number FROM links WHERE subject IN ({returns})"
    ibans = f"SELECT iban FROM orders WHERE number IN ({numbers})"
    orders = index.orders(f"iban IN ({ibans})", {*ENDS_ACCOUNT, *ENDS_MANDATE})
    return orders, index.journal({each.number for each in orders})


def _stops(returned: Order, reason: str, mandate: str) -> bool:
    """Tell whether a return blocks another order to the same account; a payout has no mandate."""
    return reason in ENDS_ACCOUNT or (bool(mandate) and mandate.upper() == returned.mandate.upper())
