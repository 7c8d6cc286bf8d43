"""A town whose six homes have different tariffs and feed-in prices."""

from datetime import timedelta

from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.office.customers.home_table import read_home_table
from market.office.homes.importing import import_homes, one_row
from tests.market.billing.several_tariffs import SPOT_CENTS, TARIFFS
from tests.market.office.homes.importing import UTILITY
from tests.market.office.invoice_runs.support import with_setting
from tests.market.service.duties.spot_market import publish
from tests.market.service.town import FIRST, OPENS, make_town, start_s

CUSTOMERS = """\
home;name;Tarif;Einspeisevergütung
ann;Ann;;
bob;Bob;Heat pump;
cleo;Cleo;;12,31
dan;Dan;;28,74
eve;Eve;Dynamic;
finn;Finn;;
"""
NOON_KWH = {"ann": 6, "bob": 2, "cleo": -4, "dan": -10, "eve": 5, "finn": 0}
NOON_S = start_s(FIRST) + 12 * 3_600


def local_cents(needed_kwh):
    """Return the community price of Cleo's 4 kWh, which lies between the heat pump's price and her own."""
    halfway = (20.5 + 12.31) / 2
    worth = (halfway * 4 + 20.5 * (needed_kwh - 4)) / needed_kwh
    return (3 * worth + halfway) / 4


HEAT_PUMP_INSIDE = TARIFFS.replace("name: Heat pump\n", "name: Heat pump\n    shares: true\n")


def town_of(folder, kind="sharing", tariffs=HEAT_PUMP_INSIDE, customers=CUSTOMERS, until=FIRST):
    homes = [Household(home=name, meter=name, since=FIRST, until=until) for name in NOON_KWH]
    town = with_setting(make_town(folder / "town", homes), 'kind = "sharing"', f'kind = "{kind}"')
    (town.path / "tariff.yaml").write_text(tariffs)
    (town.path / "customers.yaml").write_text(UTILITY)
    publish(town, *(FIRST + timedelta(days=more) for more in range(200)), prices=SPOT_CENTS * 10)
    (folder / "customers.csv").write_text(customers)
    records = town.records()
    table = read_home_table(folder / "customers.csv")
    assert import_homes(town, records, table, today=OPENS, now_s=start_s(OPENS), apply=True).is_applied
    records.close()
    return town


def put_noon(market, quality=Quality.MEASURED):
    readings = {
        home: Reading(net_wh=[1_000 * kwh * (hour == 12) for hour in range(24)], quality=[quality] * 24)
        for home, kwh in NOON_KWH.items()
    }
    market.records.put_readings(start_s(FIRST), readings, source=Source.METER)


def change(market, home, **cells):
    now_s = int(market.clock.seconds())
    table = one_row(home, cells)
    result = import_homes(
        market.town, market.records, table, today=market.day(now_s), now_s=now_s, apply=True
    )
    assert result.is_applied, result.faults
