"""Seeded random communities in every known layout: read back whole, and never read wrong in silence."""

import re

import numpy as np
import pytest

from market.meter_files.curves.coverage import coverage_of, coverage_warnings
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.meter_table.layouts import built_in
from market.meter_files.tables.table import DataError
from tests.market.meter_files.layouts import FORMS, community, tables_of, write_community
from tests.support import searches

SEEDS = [
    range(1),
    pytest.param(searches.seeds(39, first=1), marks=pytest.mark.long),
]


def read(file, form):
    return read_meter_file(file, Answers(time_zone=form.zone if form.needs_zone else None))


def chance_for(form, seed):
    return np.random.default_rng([seed, FORMS.index(form)])


def is_same(found, homes):
    """Tell whether a file has just these homes, each with the energy of every interval."""
    return len(found.homes) == len(homes) and all(
        got.home_id.endswith(home.home_id)
        and all(
            series is None
            if kwh is None
            else series is not None
            and (series.start_s, series.values.size) == (home.start_s, kwh.size)
            and np.allclose(series.values, kwh, atol=1e-6)
            for series, kwh in ((got.load, home.load_kwh), (got.pv, home.pv_kwh))
        )
        for got, home in zip(found.homes, homes, strict=True)
    )


def test_every_publisher_of_electricity_has_a_form():
    names = {layout["name"] for _, layout in built_in() if not re.search("weather|gas", layout["name"])}
    assert names == {form.layout for form in FORMS} - {""}


@pytest.mark.parametrize("seeds", SEEDS, ids=str)
@pytest.mark.parametrize("form", FORMS, ids=str)
def test_a_community_reads_back_to_the_interval(tmp_path, form, seeds):
    for seed in seeds:
        homes = community(form, chance_for(form, seed))
        found = read(write_community(tmp_path, form, tables_of(form, homes)), form)
        assert found.findings.layout == form.layout
        assert is_same(found, homes), seed
        assert found.findings.warnings == [], seed
        assert coverage_warnings(list(map(coverage_of, found.homes)), found.zone) == [], seed


def rows_dropped(head, rows, chance):
    if len(rows) < 6:  # each row is a whole series, and nothing shows that a home had one more
        return head + rows
    most = 11 if len(rows) > 18 else 1  # where a row is a day, more would take a whole home without a trace
    first, count = chance.choice([0, len(rows) - 1, chance.integers(len(rows))]), chance.integers(1, most + 1)
    return head + rows[:first] + rows[first + count :]


def column_added(head, rows, chance):
    names = [
        "Foo",
        "Foo (kWh)",
        "Heat pump (kWh)",
        "Verbrauch Garage (kWh)",
        "Consumption (kWh)",
        "Total kWh",
    ]
    names += ["Battery export (kWh)", "Bezug NT (kWh)", "Net kWh", "Price", "Выработка", "", "Zählerstand"]
    sign, name = ";" if ";" in head[-1] else ",", chance.choice(names)
    width = max(line.count(sign) for line in (head[-1], rows[0]))
    cells = [name] * len(head[-1:]) + [
        f"0.{chance.integers(10, 99)}".replace(".", "," if sign == ";" else ".") for _ in rows
    ]
    return head[:-1] + [
        line + sign * (1 + width - line.count(sign)) + cell
        for line, cell in zip(head[-1:] + rows, cells, strict=True)
    ]


def word_renamed(head, rows, chance):
    """Replace a kind of row, a direction or another word by one that nobody knows."""
    lines = head + rows
    words = sorted(
        {
            word
            for line in lines[: len(head) + 3]
            for word in re.findall(r"\b[^\W\d]{2,}\b|\b[12]\.8\.0", line)
        }
    )
    word, new = chance.choice(words), chance.choice(["Zork", "Отдача"])
    return [re.sub(rf"\b{re.escape(word)}\b", new, line) for line in lines]


def kind_renamed_in_places(head, rows, chance):
    first = chance.integers(len(rows))
    return (
        head
        + rows[:first]
        + [
            re.sub(r"(?<=[;,])([A-Za-zé_ ]{2,}|1-1:\d.8.0)(?=[;,(])", "Zork", row, count=1)
            for row in rows[first:]
        ]
    )


@pytest.mark.parametrize("seeds", SEEDS, ids=str)
@pytest.mark.parametrize("form", FORMS, ids=str)
def test_damage_never_gives_other_figures_without_a_warning(tmp_path, form, seeds):
    for seed in seeds:
        chance = chance_for(form, seed)
        homes = community(form, chance)[:2]
        tables = tables_of(form, homes)
        for damage in (rows_dropped, column_added, word_renamed, kind_renamed_in_places):
            file = write_community(
                tmp_path, form, tables, lambda *table, harm=damage, by=chance: harm(*table, by)
            )
            try:
                found = read(file, form)
            except DataError as refusal:
                assert refusal.remedy  # noqa: PT017 - a refusal is one of the right outcomes
                continue
            is_warned = found.findings.warnings or coverage_warnings(
                list(map(coverage_of, found.homes)), found.zone
            )
            read_kwh = sums(found.homes)
            if damage is column_added and all(home.load_kwh is None for home in homes):
                read_kwh = [kwh for kwh in read_kwh if kwh <= 0]  # a first column of use is rightly read
            assert is_warned or read_kwh == pytest.approx(written(homes)), (seed, damage.__name__)


def sums(homes):
    return sorted(
        float(np.nansum(each.values)) * sign
        for home in homes
        for each, sign in ((home.load, 1), (home.pv, -1))
        if each
    )


def written(homes):
    return sorted(
        each.sum() * sign
        for home in homes
        for each, sign in ((home.load_kwh, 1), (home.pv_kwh, -1))
        if each is not None
    )
