"""All that the model knows. A restore takes back only the street, and nothing that has left the market."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import date

from tests.lives.model.bank import Bank
from tests.lives.model.street import DAY, Street

FIRST_DAY = date(2026, 1, 28)
"""It must be in the past, because the TLS libraries go by the machine's time."""


@dataclass
class World:
    street: Street
    last_morning: date = FIRST_DAY - DAY  # the last one on which the service has made bills
    awaits_morning: bool = False  # something has changed that the next bills must follow

    meter_files: list = field(default_factory=list)
    exported_lists: list = field(default_factory=list)

    documents: dict = field(default_factory=dict)  # by their numbers, as the customers have got them
    earlier_documents: int = 0  # how many of them there were before the last step
    last_document_on: date = FIRST_DAY
    other_cents: Counter = field(default_factory=Counter)  # each home's charges and credits
    cancellable: list = field(default_factory=list)  # the numbers of these charges and credits
    bank: Bank = field(default_factory=Bank)
    statements: list = field(default_factory=list)
    deposits: list = field(default_factory=list)
    private_offers: dict = field(default_factory=dict)  # by the start of an hour
    has_money_under_way: bool = False  # the agents were stopped in the middle of their work

    invitations: int = 0
    removed_residents: set = field(default_factory=set)

    recovery_code: str = ""
    backup: object = None
    has_ordered_by_hand: bool = False  # a clerk has written a bank file since the backup
    was_restored: bool = False
    lacks_invoiced_bills: bool = False  # a restored ledger cannot count all payments until it has them
