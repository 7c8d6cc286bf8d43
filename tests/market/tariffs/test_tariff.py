"""Tariffs: prices by date and hour, and files that a clerk has written wrongly."""

from datetime import date, datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.tariffs.files import PUBLISHED, published_names, read_tariff
from market.tariffs.tariff import NoPrice, TariffError
from tests.market.tariffs.samples import ENERGY, tariff


def at(text, zone="UTC"):
    return int(datetime.fromisoformat(text).replace(tzinfo=ZoneInfo(zone)).timestamp())


def cents(found):
    return (found / 10_000).tolist()


def test_a_neighbours_energy_pays_its_own_grid_fee():
    prices = read_tariff("at-upper-austria-2025").prices([at("2025-06-01T12:00")])
    assert cents(prices.utility) == [24.08]
    assert cents(prices.neighbours) == [5.0396]


def test_a_duty_changes_on_its_day_by_the_local_clock():
    duty = {"name": "Duty", "part": "duty", "energy_from": "any"}
    charges = [
        duty | {"cents_per_kwh": 1.5, "valid_until": "2025-12-31"},
        duty | {"cents_per_kwh": 0.1, "valid_from": "2026-01-01"},
    ]
    found = tariff(charges=charges, time_zone="Europe/Vienna")
    prices = found.prices([at("2025-12-31T22:45"), at("2025-12-31T23:00")])
    assert cents(prices.utility) == [21.5, 20.1]


def test_a_price_with_hours_goes_before_the_one_for_all_the_time():
    cheap = ENERGY | {"cents_per_kwh": -5, "months": "oct-mar", "days": "weekend", "hours": "22:00-06:00"}
    found = tariff(charges=[cheap])
    times = [
        "2026-01-03T05:45",
        "2026-01-03T06:00",
        "2026-01-03T22:00",
        "2026-01-05T05:45",
        "2026-07-04T05:45",
    ]
    assert cents(found.prices([at(each) for each in times]).utility) == [-5, 20, -5, 20, 20]


@pytest.mark.parametrize(("day", "quarters"), [("2026-03-29", 92), ("2026-10-25", 100)])
def test_days_on_which_the_clock_changes_have_all_their_prices(day, quarters):
    night = ENERGY | {"cents_per_kwh": 10, "hours": "00:00-03:00"}
    midnight = at(f"{day}T00:00", "Europe/Vienna")
    prices = tariff(charges=[night], time_zone="Europe/Vienna").prices(midnight + 900 * np.arange(quarters))
    assert (prices.utility == 100_000).sum() == quarters - 21 * 4


def test_a_time_without_a_tariff_has_no_price():
    with pytest.raises(NoPrice, match=r"until 2025-12-31, not on 2026-01-01; use the tariff of that day"):
        read_tariff("at-upper-austria-2025").prices([at("2026-01-01T12:00")])


GOOD = (PUBLISHED / "at-upper-austria-2025.yaml").read_text("utf-8")


@pytest.mark.parametrize(
    ("old", "new", "sentence"),
    [
        ("vat_percent: 20", "vat: 20", r"vat: is unknown; write one of .*vat_percent"),
        ("cents_per_kwh: 15.00", 'cents_per_kwh: "15,00"', r"charges\[0\]\.cents_per_kwh: "),
        ("cents_per_kwh: 15.00", "cents_per_kwh: 15,00", r"charges\[0\]: .*decimals with a point"),
        ("cents_per_kwh: 15.00", "cents_per_kwh: 15.00001", "write at most 4 decimals"),
        ("cents_per_kwh: 15.00", "cents_per_kwh: 15000", "write a number up to 10000"),
        ("energy_from: any", "energy_from: all", r"charges\[3\]\.energy_from: "),
        (
            "cents_per_kwh: 15.00",
            'cents_per_kwh: 15, hours: "7-22"',
            "write quarter hours such as 14:00-20:00",
        ),
        (
            "cents_per_kwh: 15.00",
            'cents_per_kwh: 15, hours: "07:00-22:00"',
            "without a price at some hours from 2025-01-01",
        ),
        ("cents_per_kwh: 15.00", "cents_per_kwh: 15, months: spring", "write months such as apr-sep"),
        ("name: Grid usage,", "name: Energy,", "two prices for one time from 2025-01-01"),
        ("Europe/Vienna", "CET+1", "write a name such as Europe/Berlin"),
        ("2025-12-31", "2024-12-31", "write the last day on which it holds"),
    ],
)
def test_a_mistake_in_a_file_is_named_with_field_and_remedy(tmp_path, old, new, sentence):
    assert old in GOOD
    file = tmp_path / "new.yaml"
    file.write_text(GOOD.replace(old, new, 1), "utf-8")
    with pytest.raises(TariffError, match=sentence) as refusal:
        read_tariff(file)
    assert str(refusal.value).startswith(f"{file}, ")


def test_an_unknown_name_gets_the_list_of_known_ones():
    with pytest.raises(TariffError, match="at-upper-austria-2025"):
        read_tariff("nowhere")


def test_every_published_tariff_names_its_source():
    assert all(read_tariff(name).source for name in published_names())


def test_a_new_tariff_leaves_the_past_as_it_was():
    until_april = ENERGY | {"valid_until": "2026-04-30"}
    from_may = ENERGY | {"valid_from": "2026-05-01", "cents_per_kwh": 25}
    new, may = tariff(energy=[until_april, from_may]), date(2026, 5, 1)
    new.require_same_past(tariff(), until=may)
    with pytest.raises(TariffError, match="changes what was due on 2026-05-01"):
        new.require_same_past(tariff(), until=date(2026, 5, 2))
    with pytest.raises(TariffError, match="changes what was due on 1970-01-01"):
        tariff(vat_percent=10).require_same_past(tariff(), until=may)
