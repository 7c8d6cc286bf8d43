"""A clerk's change of prices is checked and logged, however it is spelled."""

from contextlib import closing
from datetime import date
from decimal import Decimal

import pytest
import yaml
from msgspec import structs

from market.meter_files.splits.points import PointDirection
from market.office.changes.change_log import author_of
from market.office.homes.members import point_changes
from market.office.prices.editing import plan_text, save_plan
from market.storage.records.points import MeteringPoint
from market.tariffs.tariff import TariffError
from tests.market.office.official import import_members, make_community, point_id
from tests.market.portal.changes.conftest import OLD, PAGE, edit, logged, with_setting
from tests.market.portal.customer_forms import confirm
from tests.releases.shell import ask


@pytest.mark.long
def test_a_tariff_is_logged_line_by_line_and_a_file_with_a_mistake_waits(staff, town):
    carl = staff("carl")
    edit(town, "tariff.yaml", "name: Test", "name: By hand")
    text = (town.path / "tariff.yaml").read_text().replace("cents_per_kwh: 35", "cents_per_kwh: 36")
    assert (
        "The tariff is entered"
        in confirm(carl, carl.post("/office/tariff", data={"text": text}), text=text).text
    )
    edit(town, "tariff.yaml", "cents_per_kwh: 36", "cents: [")
    edit(town, "customers.yaml", OLD, "DE00")
    found = carl.get(f"{PAGE}.json").json
    by_hand, by_carl = logged(found)
    assert by_hand == ("file", "tariff.yaml", "tariff", "", [("name", "Test", "By hand")])
    [(line, before, after)] = by_carl[-1]
    assert by_carl[:3] == ("portal", "carl", "tariff")
    assert line == "charges Energy 16:00-21:00"
    assert before.replace("35", "36") == after
    assert "DE00" in found["problem"]


def test_a_line_whose_name_imitates_its_hours_is_previewed_and_logged(staff, town):
    carl, tariff = staff("carl"), yaml.safe_load((town.path / "tariff.yaml").read_text())
    [peak] = (each for each in tariff["charges"] if each.get("hours") == "16:00-21:00")
    peak["name"] += " " + peak.pop("hours")  # it now adds to the other lines, all day
    text = yaml.safe_dump(tariff)
    preview = carl.post("/office/tariff", data={"text": text})
    assert "It changes no price" not in preview.text
    confirm(carl, preview, text=text)
    [(*_, fields)] = logged(carl.get(f"{PAGE}.json").json)
    assert [each[0] for each in fields] == ["charges Energy 16:00-21:00", 'charges "Energy 16:00-21:00"']


def test_a_fee_whose_name_imitates_another_fee_is_logged(tmp_path):
    town, both = make_community(tmp_path / "split"), "{name: A, amount: 9}, {name: B, amount: 1}"
    (file := town.path / "tariff.yaml").write_text(f"{file.read_text()}joining_fees: [{both}]\n")
    earlier = logged(ask("market changes", town.path))
    edit(town, "tariff.yaml", both, '{name: "A, amount: 9), (name: B", amount: 1}')
    assert len(logged(ask("market changes", town.path))) == len(earlier) + 1


def test_a_point_whose_tariff_imitates_its_price_is_logged():
    priced = MeteringPoint(
        point="AT1", direction=PointDirection.GENERATION, since=date(2025, 1, 1), cents_per_kwh=Decimal(9)
    )
    assert list(point_changes([priced], [structs.replace(priced, cents_per_kwh=None, tariff="9 ct/kWh")]))


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"meter_fees": [{"name": "Meter", "per_month": 5}]}, "only the official split"),
        pytest.param({"source": "\t" * 600_000}, "too large to be kept", marks=pytest.mark.long),
    ],
)
def test_a_tariff_that_the_market_could_not_use_is_not_entered(staff, town, fields, words):
    before = (town.path / "tariff.yaml").read_text()
    text = yaml.safe_dump(yaml.safe_load(before) | fields, width=10**7).replace("\\t", "\t")
    answer = staff("carl").post("/office/tariff", data={"text": text})
    assert answer.status_code == 422
    assert words in answer.text


@pytest.mark.long
@pytest.mark.parametrize("page", ["tariff", "prices"])
def test_a_tariff_that_takes_too_long_to_read_is_refused(staff, town, tmp_path, monkeypatch, page):
    monkeypatch.setattr("market.office.prices.tariff_text.READING_S", 1)
    tariff = yaml.safe_load((town.path / "tariff.yaml").read_text())
    line = {"name": "N", "part": "energy", "energy_from": "any", "cents_per_kwh": 1, "days": "mon"}
    tariff["charges"] += [line] * 400
    text = yaml.safe_dump(tariff | {"tariffs": [{"name": f"t{n}"} for n in range(100)]})
    if page == "tariff":
        assert "too much memory or time" in staff("carl").post("/office/tariff", data={"text": text}).text
    else:
        split = make_community(tmp_path / "split")
        with closing(split.records()) as records, pytest.raises(TariffError, match="too much memory or time"):
            save_plan(split, records, plan_text(split, records, text), author_of("carl"))


def test_an_edit_of_the_sharing_key_is_logged(town):
    (town.path / "key.yaml").write_text(
        "rounds: [fixed]\nparts: {ann: 1, bob: 1}\ninside_cents_per_kwh: 15\n"
    )
    town = with_setting(town, 'sharing = "key.yaml"')
    assert [each[3] for each in logged(ask("market changes", town.path))] == ["", "ann", "bob"]
    edit(town, "key.yaml", "bob: 1}\ninside_cents_per_kwh: 15", "bob: 9}\ninside_cents_per_kwh: 20")
    assert logged(ask("market changes", town.path))[3:] == [
        ("file", "key.yaml", "tariff", "", [("inside_cents_per_kwh", "15", "20")]),
        ("file", "key.yaml", "tariff", "bob", [("sharing_part", "1", "9")]),
    ]


def test_a_metering_points_new_price_is_logged_and_erased_with_its_member(tmp_path):
    town, point = make_community(tmp_path / "eeg"), point_id(2)
    bernd = import_members(town).new[1].home
    for _ in range(2):  # the second changes nothing
        import_members(
            town, f"home;meter;direction;since;cents_per_kwh\n{bernd};{point};consumption;2025-01-01;5\n"
        )
    old, new = (f"{point} consumption 2025-01-01.. {each} ct/kWh" for each in ("9.99", "5"))
    found = logged(ask("market changes", town.path, "--home", bernd))
    assert [(each[0], each[4]) for each in found if each[2] == "points"] == [
        ("command", [("metering_point", "", old)]),
        ("command", [("metering_point", old, new)]),
    ]
    with closing(town.records()) as records:
        records.erase(bernd)
    assert point not in str(ask("market changes", town.path))
