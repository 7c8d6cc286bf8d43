"""One day's bills of a few homes, computed by the contract's functions without a ledger."""

from datetime import date

from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import costs_of, sums_of
from chaincode.metering.records import HomeBill, Period, Quality, Trades
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import SharingKey, make_period
from market.billing.bills.statement import Statement
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.tariffs.files import read_tariff

NOON, EVENING = 12, 18


def example_tariff():
    return read_tariff(EXAMPLE_TARIFF)


def billed_day(tariff, *homes, price=250_000, private_price=None, day=2, key=None, **changes):
    """Return each home's bill of one day, from its metered, traded and privately traded Wh by hour."""
    opened = make_period(
        tariff, key or SharingKey(), first=date(2026, 3, day), days=1, slot_s=3_600, organisation="t"
    )
    fields = {name: getattr(opened, name) for name in opened.__struct_fields__ if name != "gain_cap"}
    period, told = Period(organisation="t", utility="t.utility", **fields | {"by_meter": True} | changes), []
    for number, hours in enumerate(homes):
        rows = ((*hours.get(hour, ()), 0, 0, 0)[:3] for hour in range(24))
        metered, traded, private = map(Int64Array, zip(*rows, strict=True))
        whose = {"party_id": f"t.h{number}", "slot_start_s": period.slot_start_s}
        statement = Statement(**whose, salt="00" * 16, metered_wh=metered, private_wh=private)
        if private_price is not None:
            statement = replace(statement, private_nano=Int64Array(wh * private_price for wh in private))
        told.append((statement, Trades(energy_wh=traded, paid_nano=Int64Array(wh * price for wh in traded))))
    sums = sums_of(period, [statement.energy(trades) for statement, trades in told])
    return [billed(period, sums, *each) for each in told]


def billed(period, sums, statement, trades):
    bill = HomeBill(
        party_id=statement.party_id,
        utility=period.utility,
        slot_start_s=period.slot_start_s,
        end_s=period.end_s,
        version=1,
        sums=1,
        quality=Quality.STATED,
        digest=statement.digest,
        official_digest=None,
        amount_nano=sum(costs_of(period, sums, statement.energy(trades))),
    )
    return BilledPeriod(statement, period, sums, trades, bill)
