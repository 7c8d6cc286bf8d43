"""Find again whose prices counted on a day that was opened after the backup."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import date
from itertools import chain, combinations, islice
from typing import Final

from msgspec.structs import replace

from market.office.customers.lookup import admission_of
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.admission import Admission
from market.tariffs.tariff import Tariff, TariffError

MOST_TRIED: Final = 256


def possible_admissions(
    town: Town, records: Records, tariff: Tariff, day: date
) -> Iterator[Admission | None]:
    """Yield the admissions that a day may have had, the likeliest first. None is that of release 0.11.0."""
    stored = town.tariffs.admissions()
    if known := [each for each in stored if each.covers(day.toordinal())]:
        yield known[0]
        return
    if not stored or day.toordinal() < stored[0].first:
        yield None
    with suppress(TariffError):  # the tariff has no prices for that day
        decided = admission_of(town, records, tariff, day)
        # Since the backup, a tariff may have got its first home, or lost its last one.
        names = sorted({each.name.casefold() for each in tariff.tariffs or ()} - decided.outside.keys())
        changes = chain.from_iterable(combinations(names, count) for count in range(len(names) + 1))
        for changed in islice(changes, MOST_TRIED):
            yield replace(decided, unused=decided.unused.symmetric_difference(changed))
