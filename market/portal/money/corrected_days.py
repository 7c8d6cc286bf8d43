"""Show a day's bill at the prices that were corrected after the ledger had billed it, as its invoice does."""

from contextlib import suppress
from functools import lru_cache

import numpy as np

from market.billing.bills.itemised import ItemisedBills
from market.billing.bills.key import BillingError
from market.billing.index import stamp_of
from market.corrections.amounts.corrected_prices import CorrectedPrices, PriceCorrection
from market.corrections.marks.price_corrections import CORRECTIONS, read_corrections
from market.office.customers.own_prices import HomePrices
from market.portal.context import Portal
from market.read_model.records import BillRecord
from market.tariffs.tariff import NoPrice

Corrections = tuple[PriceCorrection, ...]
"""The corrections of a day's prices, in order. Whatever caches a bill's figures needs them in its key."""


def corrections_of(portal: Portal, bill: BillRecord) -> Corrections:
    """Return the corrections of a bill's day."""
    day = portal.local(bill.slot_start_s).date().toordinal()
    stored = _stored(portal, stamp_of(portal.town.path / CORRECTIONS))
    return tuple(correction for correction in stored if correction.covers(day))


@lru_cache(4)
def _stored(portal: Portal, _stamp: str) -> Corrections:
    with suppress(BillingError):  # that is the clerk's to mend, and must not close a family's pages
        return tuple(read_corrections(portal.town.path))
    return ()


def corrected_prices(portal: Portal, home: str, corrections: Corrections) -> HomePrices:
    """Return a home's own prices with some corrections."""
    own = portal.own_prices(home)
    tariff = own.market_tariff
    for correction in corrections:
        tariff = correction.applied_to(tariff)
    return HomePrices(tariff, own.choices) if corrections else own


def at_corrected_prices(
    portal: Portal, home: str, bill: BillRecord, slots: ItemisedBills, corrections: Corrections
) -> ItemisedBills:
    """Return a bill's figures after its corrections."""
    if corrections:
        starts_s = np.array(portal.slots_of(portal.local(bill.slot_start_s).date()))
        corrected = CorrectedPrices(portal.tariff, corrections)
        with suppress(NoPrice):  # the invoice waits too
            own = corrected_prices(portal, home, corrections)
            return corrected.reprice(own.market_tariff, own.tariff, slots, starts_s)
    return slots
