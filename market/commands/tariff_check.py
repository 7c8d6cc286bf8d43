"""`wattloom tariff check --town`: test a tariff against a town, in a dry run of a year of days."""

from datetime import date, timedelta
from typing import Final

from identity.credentials import load_roots
from market.billing.bills.key import make_period
from market.service.duties.opening import AHEAD
from market.tariffs.history import require_clock
from market.tariffs.marketable import needs_rules_2, require_rules
from market.tariffs.tariff import Tariff
from market.town.folder import Town
from network.client import Client

PATIENCE_S: Final = 5


def require_fit(town: Town, tariff: Tariff, *, today: date) -> None:
    """Raise what the town's service would report if it were given a tariff.

    Raises
    ------
    TariffError : another clock, currency or VAT, days of the coming week without prices, or too old rules
    BillingError : the sharing key does not fit the prices
    ClientError : the rules of the town's network matter, and no gateway tells them
    """
    settings, key, kept = town.settings, town.sharing_key(), town.tariffs.newest()
    require_clock(tariff, settings.zone)
    town.tariffs.require_fit(tariff)
    first = today + timedelta(days=1 if kept is None else AHEAD + 1)
    for day in (first + timedelta(days=ahead) for ahead in range(366)):
        if day.toordinal() >= tariff.end and day > today + timedelta(days=AHEAD + 1):
            break
        holding = (tariff if tariff.valid_from <= day else kept or tariff).with_spot(None)
        make_period(
            holding, key, first=day, days=1, slot_s=settings.slot_s, organisation=settings.organisation
        )
    if settings.ledger.gateways and needs_rules_2(tariff):
        roots = load_roots(town.path / settings.ledger.gateway_ca)
        with Client(settings.ledger.gateways, ca_certificate=roots, patience_s=PATIENCE_S) as client:
            require_rules(tariff, client.describe().rules_version)
