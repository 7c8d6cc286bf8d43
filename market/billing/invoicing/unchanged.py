"""Remember the checks that have found nothing, so that a run need not price an unchanged month again.

A run always reads its months from the records, the ledger and the files, as of its own time. A lost file or a
deadline that has passed therefore has its effect. Pricing and checking read nothing more, so a hash of their
arguments tells whether their result is known. That hash covers every field, including one that is added
later, unless this module leaves it out by name.
"""

import dataclasses
import hashlib
import pickle
from collections.abc import Container, Iterable, Mapping, Sequence
from datetime import date

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from market.billing.bills.billed import BilledPeriod
from market.billing.invoicing.months import Month, days_of
from market.corrections.amounts.differences import InvoicedMonth
from market.tariffs.errors import TariffError
from market.tariffs.tariff import Tariff


class PassedChecks:
    """The hashes of the checks that have passed in the last run, and of those that pass in this one.

    `basis` is part of every hash, so all checks are made again when it changes.
    """

    def __init__(self, earlier: Container[str] = (), basis: object = None) -> None:
        self.passed = set[str]()
        self.skipped = 0
        self._earlier = earlier
        self._basis = fingerprint(basis)

    def skips(self, *arguments: object) -> bool:
        """Tell whether a check of these arguments has passed before; if so, it passes in this run too."""
        key = fingerprint(self._basis, arguments)
        if key not in self._earlier:
            return False
        self.passed.add(key)
        self.skipped += 1
        return True

    def add(self, *arguments: object) -> None:
        """Note that a check of these arguments has found nothing."""
        self.passed.add(fingerprint(self._basis, arguments))


class MonthHashes:
    """Hashes a month's parts, each of them once.

    Attributes
    ----------
    common : the hash of all but the homes' bills; None if a spot price cannot be read
    """

    def __init__(self, month: Month) -> None:
        self._hashes = dict[int, str]()
        self._month = month  # it keeps the objects alive whose IDs are in `_hashes`
        days = days_of(month.first)
        due = [day for day in days if day in month.due]
        # Reasons only explain why a home is held, and such a home is never skipped.
        common = dataclasses.replace(month, billed=(), reasons={}, due=due)
        try:
            self.common: str | None = fingerprint(_with_sources(common, days))
        except TariffError:  # pricing raises this too, if it needs that day
            self.common = None

    def of_periods(self, periods: Iterable[BilledPeriod]) -> list[str]:
        """Return the hash of each of some periods of the month."""
        return [self._hashes.get(id(each)) or self._hash_period(each) for each in periods]

    def _hash_period(self, billed: BilledPeriod) -> str:
        parts = {field.name: getattr(billed, field.name) for field in dataclasses.fields(billed)}
        # The ledger moves a bill's money some days later, which changes no amount.
        parts["bill"] = replace(billed.bill, paid_nano=0, scheduled=False)
        for name in ("period", "sums", "older_sums", "trades"):  # many homes share these large records
            if id(parts[name]) not in self._hashes:
                self._hashes[id(parts[name])] = fingerprint(parts[name])
            parts[name] = self._hashes[id(parts[name])]
        self._hashes[id(billed)] = fingerprint(parts)
        return self._hashes[id(billed)]


def without_balance(invoiced: InvoicedMonth) -> InvoicedMonth:
    """Leave out the balance, which a run adds to its documents after it has priced them."""
    return dataclasses.replace(invoiced, latest=replace(invoiced.latest, balance=UNSET))


def fingerprint(*values: object) -> str:
    """Return a hash of any values. Equal values may have different hashes, which only costs time."""
    content = msgspec.json.encode(values, enc_hook=_encode_other)
    return hashlib.sha256(content).hexdigest()[:32]


def _encode_other(value: object) -> object:
    return value.pack() if isinstance(value, Int64Array) else pickle.dumps(value)


def _with_sources(value: object, days: Sequence[date]) -> object:
    """Add to each tariff within a value what it looks up on some days, and put sets and mappings in order."""
    if isinstance(value, Tariff):
        return _with_sources(value.terms_on(days), days)
    if isinstance(value, msgspec.Struct):
        return [type(value).__name__, _with_sources(msgspec.structs.astuple(value), days)]
    if dataclasses.is_dataclass(value):
        return [_with_sources(getattr(value, field.name), days) for field in dataclasses.fields(value)]
    if isinstance(value, Mapping | set | frozenset):
        members = value.items() if isinstance(value, Mapping) else value
        return sorted(fingerprint(_with_sources(each, days)) for each in members)
    if isinstance(value, list | tuple):
        return [_with_sources(each, days) for each in value]
    return repr(value) if value is UNSET else value
