"""Random communities in NEM12 and Green Button: the same energy comes back, and damage is never silent."""

import random
from collections import Counter
from datetime import timedelta, timezone

import numpy as np
import pytest

from market.meter_files.tables.table import DataError
from tests.market.meter_files.standards.samples import (
    START_S,
    block,
    day,
    feed,
    nem12,
    read,
    series,
    stream,
    totals,
    usage_point,
)
from tests.support import searches

SEEDS = [
    range(30),
    pytest.param(searches.seeds(370, first=30), marks=pytest.mark.long),
]


def watt_hours(chance, count):
    return [chance.randrange(1, 900) for _ in range(count)]


def nem12_community(chance):
    """Return a file's lines, and the Wh of each NMI and direction in each half hour."""
    lines, truth, days = [], {}, chance.randint(2, 4)
    for number in range(chance.randint(1, 3)):
        nmi = f"41000000{number:02d}"
        suffixes = ["E1", *chance.sample(["E2", "B1", "B2", "Q1", "F1"], chance.randint(0, 3))]
        for suffix in suffixes:
            unit, per_unit = chance.choice([("Wh", 1), ("KWH", 1000), ("MWh", 10**6)])
            minutes, whole = None, []
            for at in range(days):
                if minutes is None or chance.random() < 0.2:
                    minutes, named = chance.choice([5, 15, 30]), "kVArh" if suffix == "Q1" else unit
                    lines.append(
                        stream(suffix, nmi=nmi, listed="".join(suffixes), unit=named, minutes=minutes)
                    )
                wh, flag = watt_hours(chance, 1440 // minutes), chance.choice(["A", "A", "S14", "E52", "V"])
                lines.append(day([f"{each / per_unit:.6f}" for each in wh], at, flag=flag))
                if flag == "V":
                    cut = chance.randrange(1, len(wh))
                    lines += [f"400,1,{cut},A,,", f"400,{cut + 1},{len(wh)},F52,,"]
                whole.extend(np.reshape(wh, (48, -1)).sum(axis=1))
            if suffix[0] in "EB":
                key = nmi, "load" if suffix[0] == "E" else "pv"
                truth[key] = truth.get(key, 0) + np.array(whole)
    return nem12(*lines).splitlines(), truth


def green_button_community(chance):
    """Return a feed's lines, and the Wh of each usage point and direction in each hour."""
    entries, truth, days = [], {}, chance.randint(1, 3)
    points = [str(7 + number) for number in range(chance.randint(1, 3))]
    for point in points:
        entries.append(usage_point(point))
        for number, kind in enumerate(["load", *chance.sample(["pv", "reactive"], chance.randint(0, 2))]):
            per_hour, power = chance.choice([1, 2, 4]), chance.choice([0, -1, -3])
            said = {"flowDirection": 19 if kind == "pv" else 1, "uom": 73 if kind == "reactive" else 72}
            entries += series(number, [], point=point, powerOfTenMultiplier=power, **said)[:2]
            wh = np.reshape(watt_hours(chance, days * 24 * per_hour), (days, -1))
            meter = f"UsagePoint/{point}/MeterReading/{number}"
            for at, values in enumerate(wh * 10**-power):
                entries.append(block(meter, values, start_s=START_S + at * 86_400, length_s=3600 // per_hour))
            if kind != "reactive":
                truth[point if len(points) > 1 else "ann", kind] = wh.reshape(-1, per_hour).sum(axis=1)
    chance.shuffle(entries)
    return feed(*entries).splitlines(), truth


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize(
    ("community", "start_s"), [(nem12_community, START_S - 36_000), (green_button_community, START_S)]
)
def test_the_energy_of_each_interval_comes_back(tmp_path, community, start_s, seeds):
    for seed in seeds:
        lines, truth = community(random.Random(seed))
        found = read(tmp_path, "\n".join(lines))
        got = {(home.home_id, kind): getattr(home, kind) for home in found.homes for kind in ("load", "pv")}
        assert {key for key, each in got.items() if each is not None} == set(truth), seed
        assert (found.faults, found.findings.warnings) == ({}, []), seed
        for key, wh in truth.items():
            assert got[key].start_s == start_s, seed
            assert np.allclose(got[key].values.reshape(wh.size, -1).sum(axis=1) * 1000, wh), seed


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_nemreader_reads_the_same_energy_at_the_same_times(tmp_path):
    from nemreader import NEMFile  # loads pandas; it leaves its file open

    kilos, zone = {"wh": 1e-3, "kwh": 1.0, "mwh": 1e3}, timezone(timedelta(hours=10))
    for seed in range(20):
        found = read(tmp_path, "\n".join(nem12_community(random.Random(seed))[0]))
        theirs = NEMFile(str(found.file)).nem_data().readings
        assert set(theirs) == {home.home_id for home in found.homes}
        for home in found.homes:
            for ours in home.series:
                letter, kwh = "E" if ours is home.load else "B", np.zeros(ours.values.size)
                for each in (
                    one for name, many in theirs[home.home_id].items() if name[0] == letter for one in many
                ):
                    place = int(each.t_start.replace(tzinfo=zone).timestamp() - ours.start_s) // ours.step_s
                    kwh[place] += each.read_value * kilos[each.uom.lower()]
                assert np.allclose(ours.values, kwh), seed


def renamed(chance, lines, was, becomes):
    place = chance.choice([at for at, line in enumerate(lines) if was in line])
    return [*lines[:place], lines[place].replace(was, becomes, 1), *lines[place + 1 :]]


def dropped(chance, lines, places):
    place = chance.choice(places)
    return lines[:place] + lines[place + 1 :]


def cut_off(chance, lines):
    text = "\n".join(lines)
    return text[: chance.randrange(len(text))].splitlines()


def repeated(chance, lines):
    place = chance.randrange(len(lines))
    return lines[: place + 1] + lines[place:]


def any_line_dropped(chance, lines):
    return dropped(chance, lines, range(len(lines)))


def entry_dropped(chance, lines):
    """Drop a usage point, a meter reading or a reading type."""
    return dropped(chance, lines, [at for at, line in enumerate(lines) if 'rel="self"' in line])


RENAMES = {
    nem12_community: [
        ("300,", "310,"), ("200,", "20,"), (",E1,E1,", ",E1,X1,"), (",E1,E1,", ",E1,B7,"),
        (",E1,E1,", ",E1,,E1,"),
        ("300,20250616,", "300,20250616,0.5,"), ("300,20250617,", "300,"), (",,,2025", ",0.5,,,2025"),
    ],
    green_button_community: [
        ("uom>72<", "uom>172<"), ("flowDirection>1<", "flowDirection>2<"), ('ReadingType/', 'Type/'),
        ("/MeterReading/0/IntervalBlock", "/Other/0"), ("<espi:value>", "<espi:value>x"),
        ("<espi:start>", "<espi:start>1"),
        ("<espi:duration>", "<espi:duration>1"), ("<espi:value>", "<espi:cost>7</espi:cost><espi:value>"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize("community", [nem12_community, green_button_community])
def test_damage_never_gives_other_figures_without_a_word(tmp_path, community, seeds):
    outcomes = Counter()
    for seed in seeds:
        chance = random.Random(seed)
        lines, _ = community(chance)
        whole = read(tmp_path, "\n".join(lines))
        harms = [
            any_line_dropped,
            cut_off,
            repeated,
            *[entry_dropped] * (community is green_button_community),
        ]
        versions = [harm(chance, lines) for harm in harms] + [
            renamed(chance, lines, *chance.choice(RENAMES[community]))
        ]
        for number, damaged in enumerate(versions):
            try:
                found = read(tmp_path, "\n".join(damaged))
            except DataError:
                outcomes["refused"] += 1
                continue
            if totals(found) == totals(whole):
                outcomes["same"] += 1
            elif found.faults or found.findings.warnings:
                outcomes["told"] += 1
            else:  # a home's first or last day is gone: what remains is a whole file of fewer days
                assert is_shorter(found, whole), (seed, number)
    assert min(outcomes[each] for each in ("refused", "same", "told")) > 0


def is_shorter(found, whole):
    """Tell whether homes have their true energy wherever the file has any, and all of their directions."""
    return totals(found).keys() == totals(whole).keys() and all(
        len(ours.series) == len(true.series)
        and all(
            np.isclose(part.values.sum(), full.between(part.start_s, part.end_s).values.sum())
            for part, full in zip(ours.series, true.series, strict=True)
        )
        for ours, true in zip(found.homes, whole.homes, strict=True)
    )
