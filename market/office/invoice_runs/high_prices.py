"""Hold the invoices of homes whose own feed-in price seems to have lost its decimal mark."""

from datetime import date

from market.billing.customers import Customers
from market.billing.invoicing.months import days_of
from market.pricing.unmeant_prices import confirmed_cents
from market.storage.folder import Town
from market.tariffs.home_choices import choices_between
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import lacks_decimal_mark, unit_message
from wattloom.messages import Message, Remedy, Text


def with_high_prices(town: Town, customers: Customers, tariff: Tariff, month: date) -> dict[str, list[Text]]:
    """Return the reason for each home with such a price, as from `customers.yaml` or an earlier release."""
    days = days_of(month)
    high = {}
    for home, customer in customers.homes.items():
        first = max(days[0], customer.since or date.min)
        last = min(days[-1], customer.until or date.max)
        for choice in (
            choices_between(customer.tariffs, first, last) if customer.tariffs and first <= last else ()
        ):
            if (cents := choice.feed_in_cents_per_kwh) and lacks_decimal_mark(cents, tariff.currency):
                high[home] = cents
    if not high:
        return {}
    # A next tenant has the price that was confirmed for the former one.
    meant = {cents for each in customers.homes.values() for cents in each.confirmed_cents or ()}
    meant |= confirmed_cents(town, tariff)
    held = dict[str, list[Text]]()
    for home, cents in high.items():
        if cents not in meant:
            remedy = Remedy(
                "or correct the home's own price", page="office.customer.show", arguments={"name": home}
            )
            held[home] = [
                Message("%(reason)s", reason=unit_message(town.settings.tariff, [cents]), remedy=remedy)
            ]
    return held
