"""The benchmark of a home's estimated price, on a few generated days."""

from benchmarks.own_price import BilledTown, accuracy, comparisons
from market.simulation.replay.town import open_town
from tests.market.simulation.replay.days import write_days


def test_most_billed_prices_lie_inside_the_range_that_was_shown_an_hour_before(tmp_path):
    data = write_days(tmp_path / "data", days=11)
    replayed = open_town(tmp_path / "town", data, days=3, tariff=str(data / "tariff.yaml"), most_homes=10)
    town = BilledTown(replayed, has_orders=True)
    town.live()
    found = accuracy(list(comparisons(town, list(range(len(town.homes))))))
    assert found["prices"] > 20
    assert found["inside_percent"] > 70
    assert 0 < found["width_ct"] < 15
