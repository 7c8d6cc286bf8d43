"""The terms by which trades were billed at a slot's time of day on the last peer-to-peer days."""

from chaincode.metering.billing import Billing
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import Period, is_peer_to_peer
from chaincode.metering.slot_bill import SlotTerms
from chaincode.metering.stand_ins import Pools, PoolTerms
from market.portal.context import Portal
from market.portal.trading.expected_price import same_time_books


def recent_terms(portal: Portal, party_id: str, start_s: int) -> list[SlotTerms]:
    """Return the terms of the billed slots that had trades and a coming slot's rule, at that slot's prices.

    They come from the sums that the home's own bills name.
    """
    calendar = portal.town.settings.calendar
    period = portal.views.period(calendar.place(start_s)[0])
    if period is None or not is_peer_to_peer(period):
        return []
    prices = prices_of(period)[calendar.place(start_s)[1]]
    found = []
    for book in same_time_books(portal, start_s):
        midnight_s, place = calendar.place(book.slot_start_s)
        earlier = portal.views.period(midnight_s) if book.volume_wh else None
        if earlier is None or _rule_of(earlier) != _rule_of(period):
            continue
        versions = portal.views.own_versions(party_id, midnight_s, midnight_s + 1)
        if (
            sums := portal.views.sums_for_home(versions, midnight_s, midnight_s + 1).get(midnight_s)
        ) is not None:
            found.append(_at_prices(Billing(earlier, sums).terms[place], prices))
    return found


def _rule_of(period: Period) -> tuple[bool, bool, bool]:
    return is_peer_to_peer(period), bool(period.stand_ins), bool(period.at_usual_price)


def _at_prices(terms: SlotTerms, prices: Prices) -> SlotTerms:
    """Return terms for other prices. A pool's rates are parts of the spread, so they change with it."""
    if terms.pools is None:
        return terms._replace(price=prices)
    factor = prices.spread / max(terms.price.spread, 1)

    def scaled(pool: PoolTerms) -> PoolTerms:
        return pool._replace(
            gain_nano_per_kwh=round(factor * pool.gain_nano_per_kwh),
            charge_nano_per_kwh=round(factor * pool.charge_nano_per_kwh),
            bonus_nano_per_kwh=round(factor * pool.bonus_nano_per_kwh),
            usual_margin=round(factor * pool.usual_margin),
        )

    buyers, sellers = map(scaled, terms.pools.both)
    return terms._replace(price=prices, pools=Pools(buyers, sellers, terms.pools.at_usual_price))
