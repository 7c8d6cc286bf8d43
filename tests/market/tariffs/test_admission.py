"""Only the prices that a home inside has count for the ledger's, and some stay outside by default."""

from datetime import date, timedelta
from decimal import Decimal

import pytest
from msgspec import UNSET

from market.billing.home_tariffs import decide_admission, why_outside
from market.tariffs.admission import Admission, Outside, with_day
from market.tariffs.files import read_tariff
from market.tariffs.history import with_added_tariffs
from market.tariffs.home_choices import TariffChoice
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.narrowing import find_narrowing
from market.tariffs.spot import quarters_of
from tests.market.billing.several_tariffs import BY_DEFAULT, DYNAMIC_INSIDE

DAY = date(2024, 6, 3)
ROOFS = """\
  - {name: Roofs, feed_in: [{cents_per_kwh: 18}]}
  - {name: Noon, feed_in: [{cents_per_kwh: 20, hours: "11:00-14:00"}]}
  - {name: Spot roofs, feed_in: [{cents_per_kwh: 0, spot_factor: 1}]}
  - {name: Low roofs, feed_in: [{cents_per_kwh: 12}]}
"""


@pytest.fixture
def read(tmp_path):
    def read(text=BY_DEFAULT + ROOFS):
        (tmp_path / "tariff.yaml").write_text(text)
        return read_tariff(tmp_path / "tariff.yaml").with_spot(None)

    return read


def home(name="", cents=None, shares=UNSET):
    return [TariffChoice(name=name, feed_in_cents_per_kwh=Decimal(cents) if cents else UNSET, shares=shares)]


def admitted(tariff, *homes, is_peer_to_peer=False):
    return tariff.with_admissions([decide_admission(tariff, homes, DAY, is_peer_to_peer=is_peer_to_peer)])


@pytest.mark.parametrize(
    ("own", "is_peer_to_peer", "reason", "supply_cents", "feed_in_cents"),
    [
        (home(), False, None, 26, 8.03),
        (home("Heat pump"), False, None, 20.5, 8.03),
        (home("heat PUMP"), True, Outside.CHEAPER, 26, 8.03),
        (home("Heat pump", shares=False), False, Outside.CHOICE, 26, 8.03),
        (home("Heat pump", "18"), False, Outside.OWN_FEED_IN, 26, 8.03),
        (home("Dynamic"), False, Outside.SPOT, 26, 8.03),
        (home("Spot roofs"), False, Outside.SPOT, 26, 8.03),
        (home("Roofs"), False, Outside.FEED_IN, 26, 8.03),
        (home("Noon"), False, Outside.FEED_IN, 26, 8.03),
        (home("Low roofs"), True, None, 26, 12),
        (home(cents="17"), False, None, 26, 17),
        (home(cents="18"), False, Outside.OWN_FEED_IN, 26, 8.03),
        (home(cents="18", shares=True), False, None, 26, 18),
        (home(cents="26", shares=True), False, Outside.ENDS_SHARING, 26, 8.03),
    ],
)
def test_one_home_narrows_the_prices_only_if_it_takes_part(
    read, own, is_peer_to_peer, reason, supply_cents, feed_in_cents
):
    tariff = admitted(read(), own, is_peer_to_peer=is_peer_to_peer)
    assert why_outside(tariff, own, DAY) is reason
    noon_s = quarters_of(DAY, tariff.zone)[48]
    prices = narrowest_prices(tariff, [noon_s], tariff.admission_on(DAY).own_feed_in_nano_per_wh)
    assert (prices.utility - prices.neighbours)[0] == round(supply_cents * 10_000)
    assert prices.feed_in[0] == round(feed_in_cents * 10_000)


def test_a_tariff_that_says_it_shares_counts_once_it_has_a_home(read):
    tariff = read(DYNAMIC_INSIDE)
    assert not admitted(tariff).find("Dynamic").narrows(DAY)
    assert why_outside(admitted(tariff), home("Dynamic"), DAY) is None
    assert admitted(tariff, home("Dynamic"), is_peer_to_peer=True).find("Dynamic").narrows(DAY)


def test_a_day_of_the_last_release_keeps_its_homes_inside(read):
    tariff = admitted(read())
    earlier = DAY - timedelta(days=1)
    assert [why_outside(tariff, own, earlier) for own in (home("Dynamic"), home(cents="18"))] == [None, None]
    assert tariff.find("Heat pump").narrows(earlier)


def test_a_tariff_that_is_added_after_a_day_was_opened_follows_the_same_rules(read):
    tariff = with_added_tariffs(admitted(read(BY_DEFAULT)), read(), date.max)
    assert [why_outside(tariff, home(name), DAY) for name in ("Roofs", "Low roofs")] == [
        Outside.FEED_IN,
        None,
    ]


def test_the_check_says_who_stays_outside_why_and_what_admitting_them_would_change(read):
    said = [str(each) for each in find_narrowing(admitted(read()), DAY, {}, 190_000).messages()]
    assert said[0].startswith("Heat pump does not count, because no home inside has it. Once one has, Heat")
    assert said[1].endswith(
        "With shares: true, it narrows the prices whenever a spot price is better than the main tariff's"
    )
    assert said[2] == (
        "the homes of Roofs stay outside, because the tariff's feed-in price is above the middle of the main "
        "tariff's spread. With shares: true, Roofs narrows the prices in 8760 hours, by 9.97 cents per kWh "
        "on average, and leaves nothing to share in 0 of them"
    )
    assert "by 10.97 cents" in said[-2]


def test_equal_days_are_stored_as_one_span_and_one_day_can_be_replaced():
    usual, other = Admission(), Admission(is_peer_to_peer=True)
    stored = []
    for day in (1, 2, 4, 3, 6):
        stored = with_day(stored, usual, date(2024, 6, day))
    assert [(each.valid_from.day, each.valid_until.day) for each in stored] == [(1, 4), (6, 6)]
    stored = with_day(stored, other, date(2024, 6, 2))
    spans = [(each.valid_from.day, each.valid_until.day, each.is_peer_to_peer) for each in stored]
    assert spans == [(1, 1, False), (2, 2, True), (3, 4, False), (6, 6, False)]
